package durable

import (
	"errors"
	"os"
)

// SyncDir does nothing, because Windows cannot write a directory to disk on request. After a power failure, a
// file can have the old content.
func SyncDir(string) error { return nil }

func syncPath(path string) error {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
