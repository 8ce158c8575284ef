//go:build unix

package volumestate

import (
	"os/exec"
	"path/filepath"
	"testing"

	"rcd/model"
)

// machine simulates a user's machine. It starts with one checkout, "a", whose volume is also named
// "a".
type machine struct {
	t     *testing.T
	store *Store
	dir   string
}

func newMachine(t *testing.T, setup string) *machine {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	m := &machine{t: t}
	var err error
	m.store, err = Open("cluster", "ann")
	m.must(err)
	m.dir, err = filepath.EvalSymlinks(t.TempDir())
	m.must(err)
	m.sh(setup)
	m.add("a")
	return m
}

func (m *machine) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) sh(script string) {
	m.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = m.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func (m *machine) add(name string) {
	m.t.Helper()
	m.must(m.store.UpdateCheckout(m.t.Context(), filepath.Join(m.dir, name), func(c *Checkout) {
		c.Place(Slot{Path: "out"}, model.Volume{Dir: name}, Created)
	}))
}

func (m *machine) wantVolume(name, want string) {
	m.t.Helper()
	c, err := m.store.Checkout(filepath.Join(m.dir, name))
	m.must(err)
	if l, _ := c.Location(Slot{Path: "out"}); l.Dir != want {
		m.t.Errorf("%s has the volume %q, want %q", name, l.Dir, want)
	}
}

func (m *machine) source(name string) string {
	m.t.Helper()
	id, err := m.store.SourceID(m.t.Context(), filepath.Join(m.dir, name))
	m.must(err)
	return id
}

func TestVolumesFollowARenameButNotACopy(t *testing.T) {
	for _, setup := range []string{"mkdir a", "mkdir -p a/.git"} {
		m := newMachine(t, setup)
		m.sh("cp -a a copy; mv a b")
		m.wantVolume("copy", "")
		m.wantVolume("b", "a")
		m.sh("mv b c; mkdir b")
		m.wantVolume("b", "")
		m.add("b")
		m.wantVolume("c", "a")

		m.sh("cp -a c other-disk; rm -r c; ln -s other-disk c")
		m.wantVolume("other-disk", "a")

		// A backup that is restored at the same path can be renamed later.
		m.sh("cp -a other-disk backup; rm -r other-disk c; mv backup other-disk")
		m.wantVolume("other-disk", "a")
		m.sh("mv other-disk d")
		m.wantVolume("d", "a")
		if n := len(m.store.Checkouts()); n != 2 {
			t.Errorf("got %d records, want those of b and d", n)
		}
	}
}

func TestACheckoutAndItsCopyCanSwapNames(t *testing.T) {
	m := newMachine(t, "mkdir a")
	m.sh("cp -a a b")
	m.add("b")
	m.sh("mv a x; mv b a; mv x b")
	m.wantVolume("a", "b")
	m.wantVolume("b", "a")
	m.wantVolume("a", "b")
}

func TestARecordWithoutAnInodeNumberGetsOneWhenItIsRead(t *testing.T) {
	m := newMachine(t, "mkdir a")
	m.must(m.store.UpdateCheckout(t.Context(), filepath.Join(m.dir, "a"), func(c *Checkout) { c.Inode = 0 }))
	m.sh("cp -a a copy; mv a away")
	m.wantVolume("copy", "")
	m.sh("mv away a")
	m.wantVolume("a", "a")
	m.sh("mv a b")
	m.wantVolume("b", "a")
}

func TestASourceKeepsItsIDAfterARename(t *testing.T) {
	m := newMachine(t, "mkdir -p a/data")
	first := m.source("a/data")
	m.sh("rm -r a; mkdir -p a/data")
	m.add("a")
	if m.source("a/data") != first {
		t.Error("a new clone at the same path is another source")
	}
	m.sh("cp -a a copy; mv a b; ln -s b/data link")
	if m.source("link") != first || m.source("b/data") != first {
		t.Error("the renamed directory is another source")
	}
	m.sh("mkdir -p a/data")
	m.add("a")
	if m.source("copy/data") == first || m.source("a/data") == first {
		t.Error("another directory counts as the renamed source")
	}
	second := m.source("a/data")
	m.sh("mv a c; mv b d")
	if m.source("d/data") != first || m.source("c/data") != second {
		t.Error("further renames have changed the sources")
	}
}
