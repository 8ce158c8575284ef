package proc

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Other devices replace GPUs in this test: a process in the cgroup, or in one below it, can open
// neither a closed node nor a copy of it that it creates itself.
func TestClosedDevicesCannotBeOpenedInCgroup(t *testing.T) {
	cgroup, dir := newCgroup(t), t.TempDir()
	for name, minor := range map[string]uint32{"null": 3, "zero": 5, "random": 8} {
		if err := unix.Mknod(filepath.Join(dir, name), unix.S_IFCHR|0o666, int(unix.Mkdev(1, minor))); err != nil {
			t.Skip("cannot create device nodes: ", err)
		}
	}
	if _, err := os.Open(filepath.Join(dir, "zero")); err != nil {
		t.Skip("cannot open device nodes: ", err)
	}
	if err := CloseDevices(cgroup, []DeviceNode{{1, 5}, {1, 8}, {195, 0}}); errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSYS) {
		t.Skip("cannot close devices with this kernel or user: ", err)
	} else if err != nil {
		t.Fatal(err)
	}
	below := filepath.Join(cgroup, "below")
	if err := os.Mkdir(below, 0o755); err != nil {
		t.Fatal(err)
	}
	for place, want := range map[string]string{cgroup: "null", below: "null", "": "null random zero own"} {
		cmd := exec.Command("sh", "-c", `cd "$0"; for f in null random zero; do (exec < $f) && echo $f; done; rm -f own; mknod own c 1 5; (exec < own) && echo own`, dir)
		if place != "" {
			in, err := os.Open(place)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = in.Close() }()
			cmd.SysProcAttr = &unix.SysProcAttr{UseCgroupFD: true, CgroupFD: int(in.Fd())}
		}
		out, _ := cmd.Output() // the last command may fail
		if got := strings.Join(strings.Fields(string(out)), " "); got != want {
			t.Errorf("in %q: opened %s, want %s", place, got, want)
		}
	}
}
