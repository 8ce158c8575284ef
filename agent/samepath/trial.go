package samepath

import (
	"errors"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Try returns why an agent with the privileges of this process could not mount volumes, or nil.
func Try() error {
	if _, err := unix.OpenTree(-1, "", 0); errors.Is(err, unix.ENOSYS) {
		return errors.New("the kernel is older than Linux 5.2")
	}
	// With Unshareflags, the child calls mount in its new namespace. If that succeeds, it fails at a
	// program name that is too long.
	sys := withNamespace(syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS})
	sys.UidMappings, sys.GidMappings = nil, nil // unlike a shim, an agent is not dumpable, so it cannot write them
	_, err := syscall.ForkExec(strings.Repeat("/", unix.PathMax+1), []string{""}, &syscall.ProcAttr{Sys: sys})
	if errors.Is(err, unix.ENAMETOOLONG) {
		return nil
	}
	return errors.New("mount namespaces are not permitted")
}
