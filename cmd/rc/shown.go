package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// markShown records that the user has seen a message about a topic, and reports whether this is the first
// time. The record is in the user's cache, where a cloned project cannot supply it. Without a writable
// cache, every time is the first.
func markShown(topic []string) (first bool) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return true
	}
	dir := filepath.Join(cache, "rc", "shown")
	if os.MkdirAll(dir, 0o700) != nil {
		return true
	}
	name := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", topic)))
	marker, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		_ = marker.Close()
	}
	return !errors.Is(err, fs.ErrExist)
}
