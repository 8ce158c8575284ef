package fetch

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/filecopy"
)

func listNothing([]string) ([]filecopy.OfferedFile, error) { return nil, nil }

// changes returns the local changes for which a submission would be refused.
func (v *outputVolume) changes() localchanges.Outputs {
	v.t.Helper()
	found := ledger.CheckOutputs(v.t.Context(), v.dir, filepath.Join(v.dir, "out"), v.volume.Dir, listNothing)
	must(v.t, found.Err)
	return found
}

// edit runs a script in out. It sleeps first, because file timestamps have a coarse resolution.
func (v *outputVolume) edit(script string) {
	v.t.Helper()
	cmd := exec.Command("sh", "-ec", "sleep 0.02; "+script)
	cmd.Dir = filepath.Join(v.dir, "out")
	must(v.t, cmd.Run())
}

func pathsOf(outputs []localchanges.Output) string {
	var paths []string
	for _, o := range outputs {
		paths = append(paths, o.Paths...)
	}
	return strings.Join(paths, " ")
}

func TestOnlyReplacedFilesAndDeletedRunsCount(t *testing.T) {
	for script, want := range map[string]string{ // what to sync, and what to clear
		"true": "|",
		"rm loss.csv final/model.pt; mkdir empty": "|",
		"rm -r plots":                                  "|",
		"touch loss.csv final/config.json":             "|",
		"chmod -R go-r,a-w final/*":                    "|",
		"echo mine | tee loss.csv final/loss.png":      "|",
		"mkdir debug; touch debug/model.pt final/note": "|",
		"ln -s final latest":                           "|",

		"echo mine >final/config.json":                  "final|",
		"cp -a final/model.pt ..; mv ../model.pt final": "final|",
		"mkdir run2/ck; echo toy >run2/ck/big.pt":       "run2/ck/big.pt|",

		"cd final; touch -r config.json t; printf 2 >config.json; touch -r t config.json": "final|",

		"rm -r final":  "|final",
		"rm final/*":   "|final",
		"mv run2 old":  "|run2",
		"rm -r *":      "|final run2",
		"rm -r ../out": "|. .",
	} {
		t.Run(script, func(t *testing.T) {
			v := newOutputVolume(t)
			v.set("1", "out/loss.csv", "out/final/config.json", "out/final/model.pt", "out/plots/a.png", "out/run2/logs/a.log")
			v.set("large", "out/run2/ck/big.pt")
			v.fetch()
			v.edit(script)
			if found := v.changes(); pathsOf(found.Replaced)+"|"+pathsOf(found.Deleted) != want {
				t.Errorf("got %+v, want %q", found, want)
			}
		})
	}
}

func TestOnlyTheNextChangeToAnOutputHasANewKey(t *testing.T) {
	v := newOutputVolume(t)
	seen := map[string]bool{}
	wantNew := func(want int) {
		t.Helper()
		found, before := v.changes(), len(seen)
		all := slices.Concat(found.Replaced, found.Deleted)
		for _, o := range all {
			seen[o.Key] = true
		}
		if len(all) != 2 || len(seen)-before != want {
			t.Fatalf("got %+v, want two changes, %d of them new", found, want)
		}
	}
	v.set("1", "out/a/model.pt", "out/b/model.pt")
	v.fetch()
	v.edit("rm -r a; echo toy >b/model.pt")
	wantNew(2)
	v.set("2", "out/c/model.pt", "out/b/model.pt")
	v.fetch()
	wantNew(0)
	v.edit("echo toy >b/model.pt")
	wantNew(1)
	v.set("3", "out/a/model.pt")
	v.fetch()
	v.edit("rm -r a")
	wantNew(1)
}

// The suggested sync must include config.json although the local file is unchanged, because a later
// run may have replaced the config.json in the volume.
func TestRestoredWeightsInTheRootAreSyncedWithTheirSmallFiles(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/loss.csv", "out/config.json", "out/best.pt", "out/last.pt", "out/final/config.json")
	v.fetch()
	must(t, os.WriteFile(filepath.Join(v.dir, "out/last.pt"), []byte("backup"), 0o644))
	if got, want := pathsOf(v.changes().Replaced), "config.json last.pt"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestADeletionStopsCountingOnceTheWeightsAreGone(t *testing.T) {
	for name, remove := range map[string]func(*outputVolume){
		"rc volume clear": func(v *outputVolume) { must(v.t, ledger.KeepLocalCopies(v.volume.Dir, "run")) },
		"another volume":  func(v *outputVolume) { v.volume.Dir += "2" },
		"a job":           func(v *outputVolume) { delete(v.listed, "out/run/model.pt"); v.fetch() },
	} {
		v := newOutputVolume(t)
		v.set("1", "out/log", "out/run/model.pt")
		v.fetch()
		v.edit("rm -r run")
		remove(v)
		if found := v.changes(); len(found.Deleted) > 0 {
			t.Errorf("%s: got %+v, want no deletion", name, found)
		}
		v.edit("mkdir run; echo toy >run/model.pt")
		if found := v.changes(); len(found.Replaced) > 0 && name != "a job" {
			t.Errorf("%s: got %+v, want only an addition", name, found)
		}
	}
}

func TestADirectoryThatAFetchRemovesIsNoDeletion(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/log", "out/run/a.log")
	v.set("large", "out/run/model.pt")
	v.fetch()
	delete(v.listed, "out/run/a.log")
	v.fetch()
	if found := v.changes(); len(found.Deleted) > 0 {
		t.Errorf("got %+v, want no deletion", found)
	}
}

func TestARunThatWasOnlyUploadedCountsAsDeleted(t *testing.T) {
	v := newOutputVolume(t)
	out := filepath.Join(v.dir, "out")
	tree := func(name string) filecopy.VolumeTree {
		v.write("out/"+name, "1")
		return filecopy.VolumeTree{name: {Size: 1}}
	}
	ledger.PrepareUpload(t.Context(), out, v.volume.Dir, tree("added/model.pt"))()
	ledger.PrepareSync(t.Context(), out, v.volume.Dir, []string{"synced"}, tree("synced/model.pt"))()
	v.edit("rm -r added synced")
	if got, want := pathsOf(v.changes().Deleted), "added synced"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheHostIsAskedOnceAboutUnknownWeights(t *testing.T) {
	v := newOutputVolume(t)
	v.write("out/notes", "mine")
	for _, step := range []struct {
		script, asked, replaced string
		isDown                  bool
	}{
		{script: "true"},
		{script: "mkdir debug; echo toy >debug/model.pt", asked: "debug/model.pt"},
		{script: "true"},
		{script: "echo next >debug/model.pt", asked: "debug/model.pt"},
		{script: "mkdir final; echo good >final/model.pt", asked: "final/model.pt", isDown: true},
		{script: "true", asked: "final/model.pt", replaced: "final/model.pt"},
		{script: "true", replaced: "final/model.pt"},
	} {
		v.edit(step.script)
		asked := ""
		found := ledger.CheckOutputs(t.Context(), v.dir, filepath.Join(v.dir, "out"), v.volume.Dir, func(names []string) ([]filecopy.OfferedFile, error) {
			asked = strings.Join(names, " ")
			if step.isDown {
				return nil, os.ErrDeadlineExceeded
			}
			return []filecopy.OfferedFile{{Path: "final/model.pt", Size: 3}}, nil
		})
		if asked != step.asked || pathsOf(found.Replaced) != step.replaced || found.Err != nil || (found.Unread != nil) != step.isDown {
			t.Errorf("%+v: asked for %q, and got %+v", step, asked, found)
		}
	}
}

func TestARunThatVersion010FetchedCountsAsDeleted(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/log", "out/run/a.log")
	v.set("large", "out/run/model.pt", "out/remote/model.pt")
	v.fetch()
	l, out := ledger.New(), filepath.Join(v.dir, "out")
	for name, size := range l.ListedWeights(out) {
		l.Put(ledger.WeightsKey(out, name), ledger.Record{Size: size})
	}
	l.Save()
	v.edit("rm -r run")
	if got := pathsOf(v.changes().Deleted); got != "run" {
		t.Errorf("got %q, want run", got)
	}
	must(t, ledger.KeepLocalCopies(v.volume.Dir, "run"))
	if got := pathsOf(v.changes().Deleted); got != "" {
		t.Errorf("after rc volume clear: got %q, want nothing", got)
	}
}
