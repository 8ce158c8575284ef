package volume

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/cmd/rc/internal/project"
	"rcd/internal/files/worktree"
	"rcd/model"
)

func TestAProjectOwnsOnlyTheVolumesThatItCreates(t *testing.T) {
	base, home := t.TempDir(), t.TempDir()
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME"} {
		t.Setenv(name, home)
	}
	shell := func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = base, []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	store, err := volumestate.Open("cluster", "ann")
	if err != nil {
		t.Fatal(err)
	}
	in := func(dir string) *Session {
		dir = filepath.Join(base, dir)
		return &Session{File: &project.VolumeFile{Root: dir, Checkout: dir}, store: store}
	}
	newEntry := func(dir string) model.Volume {
		name, identity := worktree.Identity(t.Context(), filepath.Join(base, dir))
		return model.Volume{Path: "out", Dir: sharedDir(name, identity, "out")}
	}
	check := func(dir string, v model.Volume, host string, want bool) {
		t.Helper()
		if got := in(dir).owns(t.Context(), v, host); got != want {
			t.Errorf("%s owns %s on %s: got %v, want %v", dir, v, host, got, want)
		}
	}

	shell("git init -q cats; mkdir -p other/cats")
	early := newEntry("cats")
	shell("git -C cats -c user.name=ann -c user.email=ann@example.org commit -q --allow-empty -m start; git clone -q cats dogs")
	out := newEntry("cats")
	check("cats", early, "box", true)
	check("cats", out, "box", true)
	check("cats", model.Volume{Path: "baseline", Dir: out.Dir}, "box", false)
	check("cats", out.ForUser("ann"), "box", false)
	check("other/cats", out, "box", false)
	check("dogs", out, "box", false)

	in("dogs").claim(t.Context(), out, "far")
	check("dogs", out, "far", true)
	check("dogs", out, "box", false)
	shell("git clone -q cats birds")
	check("birds", out, "far", false)
	shell("cp -r dogs foxes")
	check("foxes", out, "far", false)
	shell("mv dogs wolves")
	check("wolves", out, "far", true)
	check("other/cats", out, "far", false)

	// Ownership follows the volume to its new host.
	move := func(c *volumestate.Copies) { c.MoveTo([]string{"far"}, []string{"new"}) }
	if err := store.UpdateCopies(t.Context(), store.Expand(out).Dir, move); err != nil {
		t.Fatal(err)
	}
	check("wolves", out, "new", true)
	check("wolves", out, "box", false)
	check("birds", out, "new", false)
}
