package container

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/mounttable"
)

func TestAProjectIsMountedInAHomeThatRootCannotSearch(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root mounts the directories: run the tests as root")
	}
	home, files := t.TempDir(), t.TempDir()
	point := filepath.Join(home, "work", "project")
	homeDir, errHome := os.Open(home)
	filesDir, errFiles := os.Open(files)
	if err := errors.Join(errHome, errFiles, os.MkdirAll(point, 0o755), os.WriteFile(filepath.Join(files, "train.py"), nil, 0o644),
		os.Chmod(home, 0o700), os.Chown(home, 4711, 4711)); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = errors.Join(homeDir.Close(), filesDir.Close()) }()
	c := Container{Name: "test-" + filepath.Base(filepath.Dir(home))}
	defer c.Unstage()
	// Simulate root squash by dropping the capabilities that let root bypass file permissions. Only
	// ann can then enter her home.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	header, all := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	errGet := unix.Capget(&header, &all[0])
	squashed := all
	squashed[0].Effective &^= 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_DAC_READ_SEARCH
	if err := errors.Join(errGet, unix.Capset(&header, &squashed[0])); err != nil {
		t.Fatal(err)
	}
	asAnn := func(f func() error) error {
		return errors.Join(unix.Capset(&header, &all[0]), f(), unix.Capset(&header, &squashed[0]))
	}
	_, sources, err := c.stage([]Mount{{Dir: homeDir, Target: home, ReadOnly: true}, {Dir: filesDir, Target: point, Moved: true}}, asAnn)
	err = errors.Join(err, unix.Capset(&header, &all[0]))
	if errors.Is(err, unix.EPERM) {
		t.Skipf("cannot mount: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if names := list(t, filepath.Join(sources[0], "work", "project")); !slices.Equal(names, []string{"train.py"}) {
		t.Errorf("the project contains %q", names)
	}
}

func TestOnlyAMountWithAnAutomounterFollowsTheHost(t *testing.T) {
	table := mounttable.Parse(`1 1 8:1 / / rw shared:1 - ext4 disk rw
2 1 0:40 / /sets rw shared:2 - autofs auto.sets rw
3 1 0:41 / /private rw - autofs auto.private rw
`)
	for source, want := range map[string]bool{"/sets": true, "/private": false, "/plain": false} {
		p := Program{Mounts: withAutomounts(table, []Mount{{Target: "/data"}}, []string{source})}
		if args := strings.Join(Container{}.createArgs(p, "env", []string{source}), " "); strings.Contains(args, "rslave") != want {
			t.Errorf("%s: got %s, want propagation: %v", source, args, want)
		}
	}
}
