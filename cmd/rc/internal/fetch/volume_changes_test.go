package fetch

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/localchanges"
)

// takeChanges returns the local changes that a submission would warn about, and marks them as
// reported.
func (v *outputVolume) takeChanges() localchanges.Outputs {
	v.t.Helper()
	found := CheckOutputs(v.t.Context(), v.dir, filepath.Join(v.dir, "out"), v.volume.Dir)
	must(v.t, found.Incomplete)
	found.MarkReported()
	return found
}

func TestLocalChangesAreReportedOnce(t *testing.T) {
	for script, want := range map[string]string{
		"true":                          "",
		"rm loss.csv; mkdir empty":      "",
		"touch loss.csv":                "",
		"cp loss.csv loss.volume.csv":   "",
		"touch .gitkeep .DS_Store":      "",
		"mkdir .ssh; touch .ssh/id_rsa": "",
		"touch .loss.csv.rc-part":       "",
		"echo mine >loss.csv":           "loss.csv",
		"touch brain.volume.nii":        "brain.volume.nii",
		"ln -s final latest":            "latest",
		"echo mine >final/loss.png":     "final/loss.png",
		"echo mine >final/config.json":  "final",

		"cp -a final/model.pt ..; mv ../model.pt final":          "final",
		"mkdir -p new/a; cd new/a; touch 1 2 3 4 5 6 7 8 9 ../b": "new/a new/b",
	} {
		t.Run(script, func(t *testing.T) {
			v := newOutputVolume(t)
			v.set("1", "out/loss.csv", "out/final/config.json", "out/final/model.pt")
			v.fetch()
			// Sleep first, because file timestamps have a coarse resolution.
			cmd := exec.Command("sh", "-ec", "sleep 0.02; "+script)
			cmd.Dir = filepath.Join(v.dir, "out")
			must(t, cmd.Run())
			if got := strings.Join(v.takeChanges().Sync, " "); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
			if again := v.takeChanges(); again.Files > 0 {
				t.Errorf("the second submission reports %q", again.Sync)
			}
		})
	}
}

// The suggested sync must include config.json although the local file is unchanged, because a later
// run may have replaced the config.json in the volume.
func TestRestoredWeightsInTheRootAreSyncedWithTheirSmallFiles(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/loss.csv", "out/config.json", "out/best.pt", "out/last.pt", "out/final/config.json")
	v.fetch()
	must(t, os.WriteFile(filepath.Join(v.dir, "out/last.pt"), []byte("backup"), 0o644))
	if got, want := strings.Join(v.takeChanges().Sync, " "), "config.json last.pt"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDeletingTheLocalDirectoryIsMentionedOnce(t *testing.T) {
	v := newOutputVolume(t)
	deleteAndWant := func(want string) {
		t.Helper()
		must(t, os.RemoveAll(filepath.Join(v.dir, "out")))
		if found := v.takeChanges(); fmt.Sprint(found.DeletedFiles, found.DeletedBytes) != want {
			t.Errorf("got %d files and %d bytes, want %s", found.DeletedFiles, found.DeletedBytes, want)
		}
	}
	v.set("1", "out/log", "out/step")
	v.fetch()
	deleteAndWant("2 2")
	deleteAndWant("0 0")
	v.set("2", "out/step")
	v.fetch()
	must(t, KeepLocalCopies(v.volume.Dir, "."))
	deleteAndWant("0 0")
}
