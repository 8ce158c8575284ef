//go:build unix

package config

import (
	"syscall"

	"rcd/model"
)

// Umask is the umask with which rc was started. Reading it changes it for a moment, so it is read
// before any goroutine can create a file.
var Umask = func() model.Umask {
	bits := syscall.Umask(0o077)
	syscall.Umask(bits)
	return model.UmaskOf(bits)
}()
