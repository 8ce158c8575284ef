//go:build linux

package dev

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestATemporaryClusterAvoidsMemory(t *testing.T) {
	if suitsEnvironments("/dev/shm") {
		t.Error("/dev/shm counts as a disk")
	}
	memory, disk := t.TempDir(), t.TempDir()
	missing := filepath.Join(disk, "missing")
	for want, parents := range map[string][]string{disk: {memory, missing, disk}, memory: {memory, missing}} {
		dir, err := makeTemporary(parents, func(dir string) bool { return dir != memory })
		if err != nil || filepath.Dir(dir) != want {
			t.Errorf("%v: created %q, %v; want it in %s", parents, dir, err, want)
		}
	}
}

func TestReadOnlyEnvironmentsAreRemoved(t *testing.T) {
	// Root could delete them anyway, so this thread drops its capabilities. It ends with the test.
	runtime.LockOSThread()
	var none [2]unix.CapUserData
	if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "cluster")
	if err := os.MkdirAll(filepath.Join(dir, "env", "lib"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(dir, "env"), 0o500); err != nil {
		t.Fatal(err)
	}
	if err := removeTemporary(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the directory remains")
	}
}
