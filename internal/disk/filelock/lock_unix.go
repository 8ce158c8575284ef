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
