package devlock

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func devices(t *testing.T, names ...string) Devices {
	return Devices{Dir: filepath.Join(t.TempDir(), "locks"), Names: names}
}

func take(t *testing.T, d Devices, lease uint64, job string) *Lock {
	t.Helper()
	l, err := d.Take(lease, job)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Release)
	return l
}

func wantInUse(t *testing.T, d Devices, lease uint64, job, by string) {
	t.Helper()
	if _, err := d.Take(lease, job); !errors.As(err, new(*InUseError)) || !strings.Contains(err.Error(), by) {
		t.Errorf("job %s of lease %d: error %v, want %q in it", job, lease, err, by)
	}
}

func wantNoFiles(t *testing.T, d Devices) {
	t.Helper()
	if left, err := filepath.Glob(filepath.Join(d.Dir, "*", "*")); err != nil || len(left) > 0 {
		t.Errorf("files left: %v, %v", left, err)
	}
}

func TestOneLeaseAfterTheOther(t *testing.T) {
	d := devices(t, "gpu0", "gpu1")
	for lease := uint64(1); lease <= 3; lease++ {
		take(t, d, lease, "j-1").Release()
	}
	wantNoFiles(t, d)
}

func TestASecondLeaseIsRefused(t *testing.T) {
	d := devices(t, "gpu0", "gpu1")
	first := take(t, Devices{Dir: d.Dir, Names: []string{"gpu1"}}, 4, "j-4")
	wantInUse(t, d, 5, "j-5", "lock device gpu1: the device is in use by job j-4 under lease 4")
	take(t, Devices{Dir: d.Dir, Names: []string{"gpu0"}}, 6, "j-6").Release() // the refused job kept nothing
	first.Release()
	take(t, d, 7, "j-7").Release()
	wantNoFiles(t, d)
}

func TestAJobThatRunsDoesNotStartAgain(t *testing.T) {
	d := devices(t, "gpu0")
	take(t, d, 4, "j-4")
	wantInUse(t, d, 4, "j-4", "running already")
}

// The process keeps the device, not its parent. Scripts close low
// descriptors.
func TestAProcessKeepsTheDeviceAfterItsParentHasReleasedIt(t *testing.T) {
	d := devices(t, "gpu0")
	hold := take(t, d, 4, "j-4")
	inside := take(t, d, 4, "j-9")
	cmd := exec.Command("sh", "-c", "exec 3>&- 4>&- 9>&-; read x")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	hold.Release()
	inside.Release()
	wantInUse(t, d, 5, "j-5", "under lease 4")
	stdin.Close()
	_ = cmd.Wait() // read fails at the end of its input
	take(t, d, 5, "j-5").Release()
	wantNoFiles(t, d)
}

func TestJobsOfOneLeaseUseADeviceTogether(t *testing.T) {
	d := devices(t, "gpu0", "gpu1")
	hold := take(t, d, 4, "j-4")
	first := take(t, d, 4, "j-8")
	hold.Release()
	second := take(t, d, 4, "j-9")
	first.Release()
	wantInUse(t, d, 5, "j-5", "by job j-9 under lease 4")
	second.Release()
	take(t, d, 5, "j-5")
	wantInUse(t, d, 4, "j-10", "by job j-5 under lease 5")
}

func TestJobsCannotWriteToTheLocksThatTheyInherit(t *testing.T) {
	for _, fd := range take(t, devices(t, "gpu0"), 1, "j-1").fds {
		if _, err := unix.Write(fd, []byte("x")); !errors.Is(err, unix.EBADF) {
			t.Errorf("write: %v", err)
		}
	}
}

func TestNamesThatCannotBeFilesAreRefused(t *testing.T) {
	for _, d := range []Devices{{Dir: "locks", Names: []string{"gpu0"}}, {Dir: "/w", Names: []string{"a/b"}}, {Dir: "/w", Names: []string{""}}, {Dir: "/w", Names: []string{".."}}} {
		if d.Check() == nil {
			t.Errorf("%+v was accepted", d)
		}
	}
}

func TestALowLimitOfOpenFilesKeepsNoLeaseOut(t *testing.T) {
	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	low := before
	low.Cur = 100
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &low); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Setrlimit(unix.RLIMIT_NOFILE, &before) }()
	d := devices(t, "gpu0", "gpu1")
	take(t, d, 1, "j-1")
	wantInUse(t, d, 2, "j-2", "j-1")
}

// A job that was killed leaves its lock files. The next lease removes them.
func TestFilesOfAKilledJobAreRemoved(t *testing.T) {
	d := devices(t, "gpu0")
	dir := filepath.Join(d.Dir, "gpu0")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "3.j-3"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	take(t, d, 4, "j-4").Release()
	wantNoFiles(t, d)
}

func TestOnlyPartsOfOneDivisionShareAGPU(t *testing.T) {
	whole := devices(t, "gpu0")
	part := func(name string) Devices { return Devices{Dir: whole.Dir, Names: []string{PartName(name)}} }
	first, second := take(t, part("gpu0-1of2"), 1, "j-1"), take(t, part("gpu0-2of2"), 2, "j-2")
	wantInUse(t, part("gpu0-1of2"), 3, "j-3", "j-1 under lease 1")
	first.Release()
	wantInUse(t, part("gpu0-1of4"), 3, "j-3", "j-2 under lease 2")
	wantInUse(t, whole, 3, "j-3", "j-2 under lease 2")
	second.Release()
	last := take(t, whole, 4, "j-4")
	wantInUse(t, part("gpu0-1of2"), 5, "j-5", "j-4 under lease 4")
	last.Release()
	wantNoFiles(t, whole)
}

func TestLocksAreAboveTheDescriptorsOfScriptsAndFitTheInitialTable(t *testing.T) {
	const lastOfScripts, initialTable = 9, 64
	for _, fd := range take(t, devices(t, "gpu0", "gpu1", "gpu2", "gpu3", "gpu4", "gpu5", "gpu6", "gpu7"), 1, "j-1").fds {
		if fd <= lastOfScripts || fd >= initialTable {
			t.Errorf("a lock has the descriptor %d", fd)
		}
	}
}
