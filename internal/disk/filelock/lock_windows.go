package filelock

import (
	"errors"
	"math"
	"os"

	"golang.org/x/sys/windows"
)

// Try locks a file until it is closed, and returns false if another process has the lock. On a file
// system without locks, it returns true.
func Try(f *os.File) bool { return tryAt(f, windows.Overlapped{}) }

// TryReadable is Try for a file that other processes read while it is locked. They cannot read a
// locked range, so this one is beyond the end of every file.
func TryReadable(f *os.File) bool { return tryAt(f, windows.Overlapped{OffsetHigh: math.MaxInt32}) }

func tryAt(f *os.File, at windows.Overlapped) bool {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &at)
	return !errors.Is(err, windows.ERROR_LOCK_VIOLATION) && !errors.Is(err, windows.ERROR_IO_PENDING)
}

// Wait locks a file until it is closed, and waits while another process has the lock. On a file
// system without locks, it returns an error.
func Wait(f *os.File) error {
	return windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK, 0, 1, 0, &windows.Overlapped{})
}

// ShareDir does nothing, because Windows refuses to rename a directory that another process uses.
func ShareDir(*os.File) {}
