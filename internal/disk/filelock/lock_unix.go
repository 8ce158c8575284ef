//go:build unix

package filelock

import (
	"errors"
	"os"
	"syscall"
)

// Try locks a file until it is closed, and returns false if another process has the lock. On a file
// system without locks, it returns true.
func Try(f *os.File) bool {
	return !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// TryReadable is Try for a file that other processes read while it is locked. On Windows, it takes a
// different lock than Try and Wait, so all users of a file must choose the same.
func TryReadable(f *os.File) bool { return Try(f) }

// Wait locks a file until it is closed, and waits while another process has the lock. On a file
// system without locks, it returns an error.
func Wait(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX) }

// ShareDir takes a shared lock on a directory until it is closed, so that Try fails for others. It
// waits while another process has the exclusive lock, and ignores a file system without locks.
func ShareDir(dir *os.File) { _ = syscall.Flock(int(dir.Fd()), syscall.LOCK_SH) }
