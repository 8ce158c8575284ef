// Package exe writes executable files for tests to run.
package exe

import (
	"errors"
	"os"
	"syscall"
)

// Write writes a program that every user can run. It replaces an older one as a package manager does:
// running processes keep the old file.
func Write(path, content string) error {
	next := path + ".new"
	return errors.Join(write(next, content), os.Chmod(next, 0o755), os.Rename(next, path))
}

// write writes a file while no other goroutine starts a process. That process would inherit the open
// file, and the kernel does not run a program that is open for writing ("text file busy").
func write(path, content string) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, []byte(content), 0o600)
}

// Copy copies a program. See Write.
func Copy(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return Write(to, string(content))
}
