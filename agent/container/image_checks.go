package container

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/internal/disk/filelock"
	"rcd/model"
)

const (
	// keepChecks is how long an unused record stays: longer than the members of an array usually wait.
	keepChecks = 7 * 24 * time.Hour
	// lockPause is the pause between attempts to lock a record. A blocking flock cannot be canceled.
	lockPause = 50 * time.Millisecond
)

// Checks is what the jobs of a host share about their checks for newer images. Each job has its own
// shim, so the records are files. A record that is lost or cannot be written costs another check.
type Checks struct {
	Dir   string // "": nothing is shared
	Array string // identifies the array of the job; "": none

	timeout time.Duration // for tests; 0: registryTimeout
}

// path returns the file of a record.
func (c Checks) path(key string) string {
	return filepath.Join(c.Dir, fmt.Sprintf("%x", sha256.Sum256([]byte(key))))
}

// open creates or renews a record, and removes the expired ones. It returns nil if it cannot.
func (c Checks) open(key string) *os.File {
	if c.Dir == "" || os.MkdirAll(c.Dir, 0o700) != nil {
		return nil
	}
	entries, _ := os.ReadDir(c.Dir)
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > keepChecks {
			_ = os.Remove(filepath.Join(c.Dir, entry.Name()))
		}
	}
	_ = os.Chtimes(c.path(key), time.Time{}, time.Now())
	file, _ := os.OpenFile(c.path(key), os.O_RDWR|os.O_CREATE, 0o600)
	return file
}

// note records a fact.
func (c Checks) note(fact string) {
	if file := c.open(fact); file != nil {
		_ = file.Close()
	}
}

// noted reports whether a fact was recorded within a period.
func (c Checks) noted(fact string, period time.Duration) bool {
	info, err := os.Stat(c.path(fact))
	return c.Dir != "" && err == nil && time.Since(info.ModTime()).Abs() < period
}

// obtainForArray returns the image that the first member of the job's array has obtained on this
// host, wherever its tag points by now. Members that start together wait for the first.
func (c Container) obtainForArray(ctx context.Context, name string, progress io.Writer) (Image, error) {
	record := c.Checks.open("array " + c.Checks.Array + " " + name)
	if record == nil {
		return c.obtain(ctx, name, "", progress)
	}
	defer func() { _ = record.Close() }()
	for !filelock.Try(record) {
		select {
		case <-ctx.Done():
			return Image{}, fmt.Errorf("wait for another job of the array to download image %s: %w", name, ctx.Err())
		case <-time.After(lockPause):
		}
	}
	text, _ := io.ReadAll(record)
	if fields := strings.SplitN(string(text), "\n", 3); len(fields) == 3 {
		if image, err := c.obtain(ctx, fields[0], model.PullNever, progress); err == nil { // unless it was pruned
			image.Digest = fields[1]
			_, _ = io.WriteString(progress, fields[2])
			return image, nil
		}
	}
	image, err := c.obtain(ctx, name, "", progress)
	if err == nil && record.Truncate(0) == nil {
		_, _ = record.WriteAt([]byte(image.ID+"\n"+image.Digest+"\n"+image.notice), 0)
	}
	return image, err
}
