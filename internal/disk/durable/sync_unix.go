//go:build unix

package durable

import (
	"errors"
	"os"
	"syscall"
)

// SyncDir writes the entries of a directory to disk.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// syncPath does not call os.File.Sync, which takes several milliseconds per file on macOS.
func syncPath(path string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	return errors.Join(syscall.Fsync(int(f.Fd())), f.Close())
}
