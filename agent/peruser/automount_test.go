//go:build linux

package peruser

import (
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAnAutomountedHomeIsNeverGivenUp(t *testing.T) {
	const home = "/proc/rc-ann" // like an automounter, /proc lets nobody create a directory
	ann := account{name: "rc-ann", id: FirstID}
	if err := ann.ensureHome(home); !isAbsent(home) || err == nil || !strings.Contains(err.Error(), "useradd -D -b") {
		t.Errorf("without an automounter: got %v, want an absent home and useradd", err)
	}
	t.Cleanup(func() { statfs = syscall.Statfs })
	statfs = func(_ string, s *syscall.Statfs_t) error {
		s.Type = unix.AUTOFS_SUPER_MAGIC
		return nil
	}
	if isAbsent(home) {
		t.Error("the account would move to an empty home while its server is down")
	}
	if err := ann.ensureHome(home); err == nil || strings.Contains(err.Error(), "useradd") || !strings.Contains(err.Error(), "file server") {
		t.Errorf("got %v, want advice about the file server, without useradd", err)
	}
}
