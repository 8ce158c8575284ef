package agent

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestARefusalNamesTheLineOfFstab(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	if err := unix.Mount("none", "/etc", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("/etc/fstab", []byte("# disks\nUUID=1 /data ext4 nofail 0 2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := notMounted("the volume", "/data"); !strings.Contains(err.Error(), "line 2 of /etc/fstab") {
		t.Errorf("got %q, want line 2 of /etc/fstab", err)
	}
	if err := notMounted("the volume", "/other"); strings.Contains(err.Error(), "fstab") {
		t.Errorf("got %q for a mount point that fstab does not list", err)
	}
}
