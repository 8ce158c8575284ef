package worktree

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestVolumesAreNeitherListedNorAllowedToHideTrackedFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	const script = `git init -q; mkdir p; cd p; mkdir data data2 out; ln -s /nfs link; echo out >.gitignore
		touch data/.gitkeep data2/a.yaml; git add .; touch data/x out/y`
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	tree, err := ListExcept(t.Context(), "p", map[string]bool{"out": true}, []string{"data", "out", "link"})
	if err != nil {
		t.Fatal(err)
	}
	if len(tree.Entries) != 3 || tree.Left != nil || tree.Notes != nil {
		t.Errorf("want only .gitignore and data2, got %+v", tree)
	}
	r, err := openRepository(t.Context(), tree.Dir, "p", tree.volumeExcludes(tree.Dir))
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(r.untracked()); strings.Contains(got, "data/x") {
		t.Errorf("git read the volume: %s", got)
	}
	if got := fmt.Sprint(HiddenBy(t.Context(), "p", "data", "data2", "link")); got != "[data2/a.yaml]" {
		t.Errorf("hidden: %s, want only data2/a.yaml", got)
	}
}

func TestCommittedDesktopMetadataIsAPlaceholder(t *testing.T) {
	for name, want := range map[string]bool{
		"data/.DS_Store": true, "data/a/Thumbs.db": true, "data/Desktop.ini": true, "data/._labels.csv": true,
		"data/labels.db": false, "data/_x": false, "data/._x/labels.csv": false,
	} {
		if IsPlaceholder(name) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}
