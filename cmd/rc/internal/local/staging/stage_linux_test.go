package staging

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// withMode calls f while the file or directory at name has the given permissions. They apply to the
// calling goroutine even if the test runs as root.
func withMode(t *testing.T, name string, mode fs.FileMode, f func()) {
	t.Helper()
	before, err := os.Stat(name)
	must(t, err)
	must(t, os.Chmod(name, mode))
	defer func() { _ = os.Chmod(name, before.Mode()) }() // the caller notices if f has deleted it

	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	header, all := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	must(t, unix.Capget(&header, &all[0]))
	ordinary := all
	ordinary[0].Effective &^= 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_DAC_READ_SEARCH
	must(t, unix.Capset(&header, &ordinary[0]))
	defer func() { must(t, unix.Capset(&header, &all[0])) }()
	f()
}

func newStage(t *testing.T) *Stage {
	t.Helper()
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	t.Cleanup(func() { _ = root.Close() })
	s, err := Open(t.Context(), root, "j-1", func() { t.Fatal("the stage is locked") })
	must(t, err)
	return s
}

func TestAnEmptyStageIsDeletedEvenIfANameIsNotUTF8(t *testing.T) {
	s := newStage(t)
	must(t, s.root.MkdirAll(s.Of("j-1", "caf\xe9"), 0o700))
	s.Close(true)
	if _, err := s.root.Lstat(s.Name); err == nil {
		t.Error("the stage was left behind")
	}
}

func TestAStageThatCannotBeReadIsKept(t *testing.T) {
	s := newStage(t)
	must(t, s.root.Mkdir(s.Of("j-1", ""), 0o700))
	must(t, s.root.WriteFile(s.Of("j-1", "model.pt"), []byte("weights"), 0o600))
	for _, mode := range []fs.FileMode{0, 0o400} {
		withMode(t, filepath.Join(s.root.Name(), s.Of("j-1", "")), mode, func() {
			if !s.mayHaveFiles() {
				t.Errorf("with mode %#o, the stage counts as empty", mode)
			}
		})
	}
}
