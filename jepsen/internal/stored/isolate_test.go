package stored

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/jepsen/e2e"
)

// programsVariable is set in the process that isolate starts, to the directory of rc and rcd.
const programsVariable = "STORED_PROGRAMS"

// isolate runs the test binary again in new namespaces. The programs store the paths, names and IDs of their
// machine, which must not get into the repository. All processes in the namespaces end with it.
func isolate(programs string, args ...string) error {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = []string{"PATH=/usr/bin:/bin", programsVariable + "=" + programs}
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWUTS | unix.CLONE_NEWNET | unix.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	return cmd.Run()
}

// enterMachine turns the namespaces of isolate into a machine with its own root directory, name and boot ID. It has
// only a loopback interface, and no machine ID, so that an agent stores one in its data directory.
func enterMachine(t *testing.T, programs string) e2e.Binaries {
	t.Helper()
	if os.Getpid() != 1 {
		t.Fatalf("%s is set outside of the namespaces; unset it", programsVariable)
	}
	must(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	root := "/mnt"
	must(t, unix.Mount("tmpfs", root, "tmpfs", 0, "mode=755"))
	for _, dir := range []string{"etc", "proc", "run", "srv", "tmp"} {
		must(t, os.Mkdir(filepath.Join(root, dir), 0o755))
	}
	for to, from := range map[string]string{"bin": "/bin", "dev": "/dev", "lib": "/lib", "lib64": "/lib64", "usr": "/usr", "opt": programs} {
		if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		must(t, os.Mkdir(filepath.Join(root, to), 0o755))
		must(t, unix.Mount(from, filepath.Join(root, to), "", unix.MS_BIND|unix.MS_REC, ""))
	}
	must(t, unix.Mount("proc", filepath.Join(root, "proc"), "proc", 0, ""))
	must(t, unix.Chroot(root))
	must(t, os.Chdir("/"))
	must(t, os.WriteFile("/etc/passwd", []byte("root:x:0:0::/srv:/bin/sh\n"), 0o644))
	must(t, os.WriteFile("/run/boot_id", []byte("00000000-0000-4000-8000-000000000001\n"), 0o644))
	must(t, unix.Mount("/run/boot_id", "/proc/sys/kernel/random/boot_id", "", unix.MS_BIND, ""))
	must(t, unix.Sethostname([]byte("box")))

	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	must(t, err)
	loopback, err := unix.NewIfreq("lo")
	must(t, err)
	loopback.SetUint16(unix.IFF_UP)
	must(t, errors.Join(unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback), unix.Close(socket)))
	return e2e.Binaries{RC: "/opt/rc", RCD: "/opt/rcd"}
}
