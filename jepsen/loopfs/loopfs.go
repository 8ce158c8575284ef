package loopfs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// FS is an ext4 file system in a file.
type FS struct {
	t     testing.TB
	dir   string
	image string

	repairs int
	// stopFilling ends the goroutine of Fill and waits for it.
	stopFilling func()
}

// Mount mounts a new file system of a size in MiB over dir, until the test ends. Processes that use it must have ended
// then. It skips the test where that is not possible; it needs root and loop devices.
func Mount(t testing.TB, dir string, size int64) *FS {
	t.Helper()
	f := &FS{t: t, dir: dir, image: NewImage(t, size), stopFilling: func() {}}
	f.watch()
	if out, err := f.mount(); err != nil {
		t.Skipf("file systems cannot be mounted here: %v\n%s", err, out)
	}
	t.Cleanup(func() {
		f.Thaw()
		f.stopFilling()
		f.run("umount", dir)
	})
	return f
}

// NewImage returns a file with a new file system of a size in MiB. It skips the test without root or
// the programs for file systems.
func NewImage(t testing.TB, size int64) string {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root can mount file systems")
	}
	for _, program := range []string{"mkfs.ext4", "e2fsck", "fsfreeze", "mount", "umount"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("file systems cannot be created here: %v", err)
		}
	}
	image := filepath.Join(t.TempDir(), "image")
	file, err := os.Create(image)
	if err == nil {
		err = errors.Join(file.Truncate(size<<20), file.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", "-m", "0", image).CombinedOutput(); err != nil {
		t.Skipf("file systems cannot be created here: %v\n%s", err, out)
	}
	return image
}

// watch starts a process that thaws and unmounts the file system when this one has ended, however it ends. Otherwise
// the processes that use a frozen file system could not be killed.
func (f *FS) watch() {
	f.t.Helper()
	cmd := exec.Command("sh", "-c", `cat; fsfreeze -u "$1"; umount -l "$1"`, "sh", f.dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pipe, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() {
		pipe.Close()
		_ = cmd.Wait() // fails, because nothing is mounted any more
	})
}

func (f *FS) mount() ([]byte, error) {
	return exec.Command("mount", "-o", "loop,errors=remount-ro", f.image, f.dir).CombinedOutput()
}

func (f *FS) run(program string, args ...string) {
	f.t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		f.t.Errorf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
}

// Freeze makes all writes hang until Thaw.
func (f *FS) Freeze() {
	f.t.Helper()
	f.run("fsfreeze", "-f", f.dir)
}

// Thaw ends Freeze. It does nothing if the file system is not frozen.
func (f *FS) Thaw() { _ = exec.Command("fsfreeze", "-u", f.dir).Run() }

// Break makes the file system read-only, as the kernel does after an error of the disk. It lasts until Repair.
func (f *FS) Break() {
	f.t.Helper()
	var info unix.Stat_t
	if err := unix.Stat(f.dir, &info); err != nil {
		f.t.Fatal(err)
	}
	name, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(info.Dev), unix.Minor(info.Dev)))
	if err == nil {
		err = os.WriteFile(filepath.Join("/sys/fs/ext4", filepath.Base(name), "trigger_fs_error"), []byte("test"), 0)
	}
	if err != nil {
		f.t.Skipf("this kernel cannot simulate an error of ext4: %v", err)
	}
}

// Repair checks the file system and mounts it again, as an operator does. No process can use it.
func (f *FS) Repair() {
	f.t.Helper()
	f.run("umount", f.dir)
	// Another mount namespace may still use the old file system, for example that of a container that started in the
	// meantime. So the repaired one is a copy.
	f.repairs++
	repaired := filepath.Join(filepath.Dir(f.image), fmt.Sprint("image-", f.repairs))
	f.run("cp", "--sparse=always", f.image, repaired)
	if err := os.Remove(f.image); err != nil {
		f.t.Error(err)
	}
	f.image = repaired
	if out, err := exec.Command("e2fsck", "-f", "-y", f.image).CombinedOutput(); err != nil && !corrected(err) {
		f.t.Fatalf("e2fsck: %v\n%s", err, out)
	}
	if out, err := f.mount(); err != nil {
		f.t.Fatalf("mount: %v\n%s", err, out)
	}
}

// corrected reports whether e2fsck has found errors and corrected them.
func corrected(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.ExitCode() == 1
}
