package fetch

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/wire"
)

func TestWhatAFetchDoesWithAListedFile(t *testing.T) {
	for _, c := range []struct {
		state fileState
		want  verdict
	}{
		{fileState{}, download},
		{fileState{current: true, named: true}, skip},
		{fileState{large: true}, omit},
		{fileState{protected: true}, omit},
		{fileState{named: true, large: true, protected: true, growingLog: true}, download},
		{fileState{growingLog: true, large: true, unverified: true}, follow},
		{fileState{unverified: true}, download},
		{fileState{unverified: true, named: true, protected: true}, download},
		{fileState{unverified: true, large: true}, trust},
		{fileState{unverified: true, protected: true}, trust},
		{fileState{changedLocally: true}, skip},
		{fileState{changedLocally: true, mayDifferUnseen: true}, download},
		{fileState{changedLocally: true, mayDifferUnseen: true, protected: true}, skip},
	} {
		if got := decide(c.state); got != c.want {
			t.Errorf("%+v: got %s, want %s", c.state, got, c.want)
		}
	}
}

// train simulates a training run that writes the named files below out/ in the volume, with run as
// their contents. Files whose names contain "big" are large.
func (v *outputVolume) train(run string, names ...string) {
	for _, name := range names {
		text := run
		if strings.Contains(name, "big") {
			text = strings.Repeat(run, smallFile+1)
		}
		v.set(text, "out/"+name)
	}
}

// paste checks that a report suggests exactly one rc fetch command, with the paths in want, and
// runs that command.
func (v *outputVolume) paste(r *Report, want string) *Report {
	v.t.Helper()
	_, command, _ := strings.Cut(linesOf(r.Notes()), "rc fetch "+r.ID+" ")
	if command != want {
		v.t.Fatalf("got %q, want a command that names %s", r.Notes(), want)
	}
	return v.fetch(strings.Fields(command)...)
}

func TestALaterRunNeverChangesADownloadedCheckpoint(t *testing.T) {
	for title, o := range map[string]Options{"automatic": {Limit: AutomaticLimit}, "force": {Force: true}, "watch": {Repeats: true}} {
		t.Run(title, func(t *testing.T) {
			v := newOutputVolume(t)
			all := []string{"final/index.json", "final/loss.csv", "final/steps/config.json", "final/unet/model.pt", "other.txt"}
			v.train("1", all...)
			v.train("1", "final/extra.json")
			v.fetch()
			v.fetch("out/final")
			v.options = o
			v.train("11", "final/index.json", "final/steps/config.json", "final/new/vocab.txt") // no new weights yet
			v.remove("out/final/extra.json")
			v.fetch()
			v.train("12", all...)
			v.fetch()
			v.wantIn("out", "final/extra.json=1 final/index.json=1 final/loss.csv=12 final/steps/config.json=1 final/unet/model.pt=1 other.txt=12")
			v.options = Options{Limit: AutomaticLimit}
			r := v.paste(v.fetch(), "out/final")
			v.wantIn("out", "final/index.json=12 final/loss.csv=12 final/new/vocab.txt=11 final/steps/config.json=12 final/unet/model.pt=12 other.txt=12")
			v.wantIn(r.Trash, "out/final/extra.json=1 out/final/index.json=1 out/final/steps/config.json=1 out/final/unet/model.pt=1")
			v.wantNoNote(v.fetch())
		})
	}
}

func TestTheRulesOfDownloadedCheckpoints(t *testing.T) {
	for title, run := range map[string]func(*outputVolume){
		"the root protects only the directories with weights": func(v *outputVolume) {
			all := []string{"config.json", "metrics.json", "model.pt", "notes/a.txt"}
			v.train("1", all...)
			v.fetch("out")
			v.train("2", all...)
			r := v.fetch()
			v.wantIn("out", "config.json=1 metrics.json=2 model.pt=1 notes/a.txt=2")
			v.wantIn(r.Trash, "out/metrics.json=1 out/notes/a.txt=1")
			v.train("3", all...)
			v.paste(v.fetch(), "out/model.pt")
			v.wantIn("out", "config.json=3 metrics.json=3 model.pt=3 notes/a.txt=3")
		},
		"a small file that is named alone follows the volume": func(v *outputVolume) {
			all := []string{"acc.txt", "config.json", "last.ckpt", "metrics.csv"}
			v.train("1", all...)
			v.fetch("out/config.json") // there is no checkpoint yet
			v.fetch("out/last.ckpt", "out/config.json")
			v.train("2", all...)
			v.fetch()
			v.wantIn("out", "acc.txt=1 config.json=1 last.ckpt=1 metrics.csv=2")
			if notes := v.fetch("out/acc.txt").Notes(); !strings.Contains(linesOf(notes), "out/acc.txt now follows") {
				v.t.Errorf("got %q, want a note about out/acc.txt", notes)
			}
			v.fetch("out/last.ckpt")
			v.train("3", all...)
			v.fetch()
			v.wantIn("out", "acc.txt=3 config.json=2 last.ckpt=2 metrics.csv=3")
			must(v.t, os.Remove(filepath.Join(v.dir, "out/acc.txt")))
			v.fetch("out/last.ckpt")
			v.train("4", all...)
			v.fetch()
			v.wantIn("out", "acc.txt=3 config.json=3 last.ckpt=3 metrics.csv=4")
		},
		"checkpoints rotate": func(v *outputVolume) {
			v.train("1", "run/c-1/config.json", "run/c-1/model.pt")
			v.fetch("out/run")
			v.remove("out/run/c-1/config.json", "out/run/c-1/model.pt")
			v.train("2", "run/c-2/config.json", "run/c-2/big.pt")
			v.fetch()
			v.wantIn("out/run", "c-1/config.json=1 c-1/model.pt=1 c-2/config.json=2")
			v.fetch("out/run")
			v.wantIn("out/run", "c-1/config.json=1 c-1/model.pt=1 c-2/big.pt=22222 c-2/config.json=2")
		},
		"a small model with an unknown extension is replaced as a whole": func(v *outputVolume) {
			v.train("1", "m/config.json", "m/params")
			v.fetch("out/m")
			v.train("2", "m/config.json", "m/params")
			v.lost = "out/m/params"
			v.fetch()
			v.wantIn("out/m", "config.json=1 params=1")
			v.lost = ""
			v.wantIn(v.fetch().Trash, "out/m/config.json=1 out/m/params=1")
			v.wantIn("out/m", "config.json=2 params=2")
		},
		"naming large weights fetches the small files beside them": func(v *outputVolume) {
			v.train("1", "m/big", "m/big.pt", "m/config.json", "m/rng.pth", "m/deeper/a")
			v.fetch("out/m/big")
			v.wantIn("out/m", "big=11111 config.json=1 rng.pth=1")
		},
		"other shards": func(v *outputVolume) {
			v.train("1", "m/1-of-2.bin", "m/2-of-2.bin", "m/edited.bin", "m/alone.pt")
			v.fetch("out/m")
			v.fetch("out/m/alone.pt")
			v.write("out/m/edited.bin", "own")
			clear(v.listed)
			v.train("2", "m/1-of-1.bin")
			v.wantIn(v.fetch("out/m").Trash, "out/m/1-of-2.bin=1 out/m/2-of-2.bin=1")
			v.wantIn("out/m", "1-of-1.bin=2 alone.pt=1 edited.bin=own")
		},
		"naming one shard replaces the others": func(v *outputVolume) {
			v.train("1", "m/a.bin", "m/big.bin")
			v.fetch("out/m")
			v.train("2", "m/a.bin", "m/big.bin")
			v.fetch("out/m/a.bin")
			v.wantIn("out/m", "a.bin=2 big.bin=22222")
		},
		"a shard stands for its model, even in the root": func(v *outputVolume) {
			all := []string{"big-00001-of-00002.bin", "big-00002-of-00002.bin", "big-ema-00001-of-00001.bin", "config.json"}
			v.train("1", all...)
			v.fetch("out/big-00002-of-00002.bin")
			v.wantIn("out", "big-00001-of-00002.bin=11111 big-00002-of-00002.bin=11111 config.json=1")
			v.train("2", all...)
			v.fetch("out/big-00001-of-00002.bin")
			v.wantIn("out", "big-00001-of-00002.bin=22222 big-00002-of-00002.bin=22222 config.json=2")
			clear(v.listed)
			v.train("3", "big-00001-of-00001.bin", "config.json")
			r := v.fetch("out/big-00001-of-00001.bin")
			v.wantIn("out", "big-00001-of-00001.bin=33333 config.json=3")
			v.wantIn(r.Trash, "out/big-00001-of-00002.bin=22222 out/big-00002-of-00002.bin=22222 out/config.json=2")
		},
		"shards that rc 0.9 downloaded leave with their checkpoint": func(v *outputVolume) {
			old := []string{"m/00001-of-00002.bin", "m/00002-of-00002.bin", "m/config.json"}
			v.train("1", old...)
			v.fetch("out/m")
			l := ledger.New()
			for _, name := range old {
				r := l.Get(filepath.Join(v.dir, "out", name))
				r.Source.Part, r.Source.Depth = false, 0
				l.Put(filepath.Join(v.dir, "out", name), r)
			}
			l.Save()
			clear(v.listed)
			v.train("2", "m/model.pt", "m/config.json")
			v.paste(v.fetch(), "out/m")
			v.wantIn("out/m", "config.json=2 model.pt=2")
		},
		"numbered epochs and tables are not shards": func(v *outputVolume) {
			tables := []string{"big-00000-of-00002.parquet", "big-00001-of-00002.parquet"}
			v.train("1", "epoch-1-of-9.pt")
			v.fetch("out/epoch-1-of-9.pt")
			clear(v.listed)
			v.train("2", append(tables, "epoch-2-of-9.pt")...)
			v.fetch("out/epoch-2-of-9.pt", "out/"+tables[0])
			v.wantIn("out", tables[0]+"=22222 epoch-1-of-9.pt=1 epoch-2-of-9.pt=2")
		},
		"naming weights keeps those that were named separately": func(v *outputVolume) {
			v.train("1", "best.pt", "best.json")
			v.fetch("out/best.pt")
			v.remove("out/best.json")
			v.train("2", "best.pt", "last.pt")
			v.fetch("out/last.pt")
			v.wantIn("out", "best.json=1 best.pt=1 last.pt=2")
		},
		"a configuration without weights replaces nothing": func(v *outputVolume) {
			v.train("1", "m/config.json", "m/model.pt")
			v.fetch("out/m")
			v.remove("out/m/model.pt")
			v.train("2", "m/config.json")
			v.fetch("out/m")
			v.wantIn("out/m", "config.json=1 model.pt=1")
		},
		"that also holds if the weights were in a subdirectory": func(v *outputVolume) {
			v.train("1", "m/index.json", "m/steps/config.json", "m/unet/model.pt")
			v.fetch("out/m")
			v.remove("out/m/unet/model.pt")
			v.train("2", "m/index.json", "m/steps/config.json")
			v.fetch("out/m")
			v.wantIn("out/m", "index.json=1 steps/config.json=1 unet/model.pt=1")
		},
		"uploaded large weights count as downloaded": func(v *outputVolume) {
			v.write("out/big", largeText)
			v.write("out/config.json", "1")
			ledger.PrepareUpload(v.t.Context(), filepath.Join(v.dir, "out"), v.volume.Dir, filecopy.VolumeTree{"big": {}, "config.json": {}})()
			v.train("2", "big", "config.json")
			r := v.fetch()
			v.wantIn("out", "big=wwwww config.json=1")
			v.wantIn(v.paste(r, "out/big").Trash, "out/big=wwwww out/config.json=1")
		},
		"without its weights, a directory follows the volume": func(v *outputVolume) {
			v.train("1", "m/config.json", "m/big.pt")
			v.fetch("out/m")
			must(v.t, os.Remove(filepath.Join(v.dir, "out/m/big.pt")))
			v.train("2", "m/config.json", "m/big.pt")
			v.fetch()
			v.wantIn("out/m", "config.json=2")
		},
		"an edit is kept": func(v *outputVolume) {
			v.train("1", "m/config.json", "m/model.pt")
			v.fetch("out/m")
			v.write("out/m/config.json", "own")
			v.train("2", "m/config.json", "m/model.pt")
			v.fetch("out/m")
			v.wantIn("out/m", "config.json=own config.volume.json=2 model.pt=2")
		},
		"the user's own weights keep their configuration": func(v *outputVolume) {
			v.train("1", "m/config.json", "m/extra.json", "m/model.pt")
			v.fetch("out/m")
			v.write("out/m/model.pt", "own")
			v.remove("out/m/extra.json")
			v.train("2", "m/config.json", "m/model.pt")
			v.fetch("out/m")
			v.wantIn("out/m", "config.json=1 config.volume.json=2 extra.json=1 model.pt=own model.volume.pt=2")
			v.options = Options{Force: true}
			v.fetch("out/m")
			v.wantText("out/m", "config.json", "2")
			v.wantText("out/m", "model.pt", "2")
		},
		"small weights that were never named follow the volume while they can": func(v *outputVolume) {
			for _, run := range []string{"1", "2"} {
				v.train(run, "config.json", "model.pt")
				v.wantNoNote(v.fetch())
			}
			v.train("3", "config.json")
			v.set("large", "out/model.pt")
			v.fetch()
			v.wantIn("out", "config.json=2 model.pt=2")
		},
		"an array member's directory is a root": func(v *outputVolume) {
			v.job = &wire.Job{ID: "j-2", VolumeSubdir: "a-1/j-2"}
			all := []string{"a-1/j-2/config.json", "a-1/j-2/model.pt", "a-1/j-2/notes/a"}
			v.train("1", all...)
			v.fetch("out")
			v.train("2", all...)
			v.fetch()
			v.wantIn("out/a-1/j-2", "config.json=1 model.pt=1 notes/a=2")
		},
		"a file that has only grown does not go to the trash": func(v *outputVolume) {
			for _, text := range []string{"1", "12"} {
				v.set("w", "out/m/model.pt")
				v.set(text, "out/m/train.log", "out/m/stdout")
				v.wantNoNote(v.fetch("out/m"))
			}
			v.wantIn("out/m", "model.pt=w stdout=12 train.log=12")
		},
		"a checkpoint arrives during an automatic fetch": func(v *outputVolume) {
			v.train("1", "config.json")
			v.meanwhile = func() {
				other := outputVolumeOf(v.project)
				other.train("2", "config.json", "big.pt")
				other.fetch("out/big.pt")
			}
			v.fetch()
			v.wantIn("out", "big.pt=22222 config.json=2")
		},
	} {
		t.Run(title, func(t *testing.T) { run(newOutputVolume(t)) })
	}
}

func TestReplacingPartOfACheckpointWarnsOfAMixture(t *testing.T) {
	pipeline := []string{"m/index.json", "m/unet/model.pt", "m/vae/model.pt"}
	for title, c := range map[string]struct {
		files         []string
		first, second string // the paths that the first and the second fetch request
		dropped       string // a file that the second run deletes
		want          string // the end of the warning, or "" for none
	}{
		"a subdirectory":              {pipeline, "out/m", "out/m/unet", "", " out/m"},
		"weights in a subdirectory":   {pipeline, "out/m", "out/m/vae/model.pt", "", " out/m"},
		"weights above subdirectory":  {[]string{"m/a.pt", "m/pool/config.json"}, "out/m", "out/m/a.pt", "", " out/m"},
		"unnumbered shards in a root": {[]string{"big-a.pt", "big-b.pt"}, "out", "out/big-a.pt", "", " out/big-b.pt"},
		"a shared configuration":      {[]string{"a.pt", "b.pt", "config.json"}, "out/a.pt", "out/b.pt", "", " out/a.pt"},
		"weights without a successor": {[]string{"a.pt", "b.pt", "config.json"}, "out/a.pt", "out/b.pt", "out/a.pt", "to keep using it"},
		"a subdirectory of settings":  {[]string{"m/unet/a.pt", "m/steps/config.json"}, "out/m", "out/m/steps", "", " out/m"},
		"a directory without weights": {[]string{"m/a/notes.md", "m/b/notes.md"}, "out/m", "out/m/a", "", ""},
		"the whole checkpoint":        {pipeline, "out/m", "out/m", "", ""},
		"the only weights":            {[]string{"m/a.pt", "m/config.json", "m/logs/a.csv"}, "out/m", "out/m/a.pt", "", ""},
		"independent weights":         {[]string{"a.ckpt", "b.ckpt", "a.csv"}, "out/a.ckpt", "out/b.ckpt", "", ""},
	} {
		t.Run(title, func(t *testing.T) {
			v := newOutputVolume(t)
			v.train("1", c.files...)
			v.fetch(c.first)
			v.train("2", c.files...)
			v.remove(c.dropped)
			got := linesOf(v.fetch(c.second).Warnings)
			if !strings.HasSuffix(got, c.want) || (c.want == "" && got != "") {
				t.Errorf("got the warning %q, want one that ends in %q", got, c.want)
			}
		})
	}
}

// retrained returns a volume whose checkpoint out/m was downloaded from run 1, and rewritten by run 2.
func retrained(t *testing.T) *outputVolume {
	v := newOutputVolume(t)
	all := []string{"m/config.json", "m/loss.csv", "m/model.pt", "m/vae/model.pt"}
	v.train("1", all...)
	v.fetch("out/m")
	v.train("2", all...)
	return v
}

func TestAnIncompleteDownloadLeavesACheckpointUnchanged(t *testing.T) {
	for title, disturb := range map[string]func(*outputVolume){
		"disconnected": func(v *outputVolume) { v.lost, v.failure = "out/m/vae/model.pt", errors.New("disconnected") },
		"vanished":     func(v *outputVolume) { v.lost = "out/m/config.json" },
		"unlisted":     func(v *outputVolume) { v.incomplete = true; v.remove("out/m/vae/model.pt") },
		"rewritten":    func(v *outputVolume) { v.meanwhile = func() { v.train("3", "m/model.pt") } },
	} {
		t.Run(title, func(t *testing.T) {
			v := retrained(t)
			disturb(v)
			if notes := v.fetch("out/m").Notes(); !strings.Contains(linesOf(notes), "out/m unchanged") {
				t.Errorf("got %q, want a note about the checkpoint", notes)
			}
			v.wantIn("out/m", "config.json=1 loss.csv=2 model.pt=1 vae/model.pt=1")
		})
	}
}

// interruptAt arranges for stop to be called just after a fetch has put the named file in place.
func (v *outputVolume) interruptAt(name string, stop func(*volumeTransfer)) {
	v.prepare = func(t *volumeTransfer) {
		t.sourceOf = func(r *result) ledger.Source {
			if r.name == name {
				v.prepare = nil
				stop(t)
			}
			return t.newSource(r)
		}
	}
}

func TestAFailedRenameRestoresTheCheckpoint(t *testing.T) {
	v := retrained(t)
	v.interruptAt("out/m/model.pt", func(t *volumeTransfer) {
		must(v.t, t.to.root.Remove(t.stage.Of(staging.VolumeMark, "out/m/vae/model.pt")))
		v.failure = os.ErrNotExist
	})
	if r := v.fetch("out/m"); !slices.Equal(r.Written, []string{"out/m/loss.csv"}) {
		t.Errorf("%q are reported as written, want only the table", r.Written)
	}
	if found := v.changes(); len(found.Replaced) > 0 {
		t.Errorf("%q are reported as local changes", pathsOf(found.Replaced))
	}
	v.wantIn("out/m", "config.json=1 loss.csv=2 model.pt=1 vae/model.pt=1")
	v.failure = nil
	v.fetch("out/m")
	v.wantIn("out/m", "config.json=2 loss.csv=2 model.pt=2 vae/model.pt=2")
}

// crashAt fetches out/m, and simulates a crash just after the named file has been put in place.
func (v *outputVolume) crashAt(name string) {
	// A panic would run deferred calls, unlike a crash. So take a snapshot of the files at that
	// moment, and restore it after the fetch.
	snapshot, cache := v.t.TempDir(), os.Getenv("XDG_CACHE_HOME")
	copyTree := func(from, to string) { must(v.t, exec.Command("cp", "-a", from, to).Run()) }
	v.interruptAt(name, func(*volumeTransfer) {
		copyTree(v.dir, filepath.Join(snapshot, "project"))
		copyTree(cache, filepath.Join(snapshot, "cache"))
	})
	v.fetch("out/m")
	for saved, dir := range map[string]string{"project": v.dir, "cache": cache} {
		must(v.t, os.RemoveAll(dir))
		copyTree(filepath.Join(snapshot, saved), dir)
	}
}

func TestASubmissionUndoesAnInterruptedReplacement(t *testing.T) {
	v := retrained(t)
	v.crashAt("out/m/config.json")
	found := v.changes()
	if found.Warning == "" {
		t.Error("got no warning about the interrupted fetch")
	}
	if len(found.Replaced) > 0 {
		t.Errorf("%q are reported as local changes", pathsOf(found.Replaced))
	}
	v.wantIn("out/m", "config.json=1 loss.csv=1 model.pt=1 vae/model.pt=1")
}

func TestAnOmittedCheckpointIsNoLocalChangeInACopiedProject(t *testing.T) {
	v := newOutputVolume(t)
	v.train("1", "m/big.pt", "m/rng.pth")
	v.fetch()
	out := filepath.Join(v.dir, "out")
	// Simulate copying the project with cp -a: the chmod changes only the file's ctime.
	v.edit("chmod u+r m/rng.pth")
	ledger.OmitIncomplete(out, filecopy.VolumeTree{"m": {Mode: os.ModeDir}, "m/rng.pth": {Size: 1}})
	if found := v.changes(); len(found.Replaced) > 0 {
		t.Errorf("rc suggests uploading %q without its weights", pathsOf(found.Replaced))
	}
}

func TestAFileFromAJobsLastSecondIsFinal(t *testing.T) {
	finished := time.Unix(100, 0) // the API truncates a finish time of 100.9 to this
	f := &transfer{Fetcher: &Fetcher{}, fromVolume: true, ended: true, finishedAt: lastFinish([]wire.Job{{FinishedAt: &finished}})}
	for after, want := range map[time.Duration]bool{800 * time.Millisecond: true, 1100 * time.Millisecond: false} {
		if got := f.isFinal(&result{File: files.File{Modified: finished.Add(after)}}); got != want {
			t.Errorf("written %v after the reported end: got final=%v, want %v", after, got, want)
		}
	}
}

func TestACrashBetweenRenamesNeverMixesRunsAndIsUndone(t *testing.T) {
	for name, atCrash := range map[string]string{
		"out/m/config.json":  "config.json=2 loss.csv=1 vae/",
		"out/m/vae/model.pt": "config.json=2 loss.csv=2 model.pt=2 vae/model.pt=2",
	} {
		t.Run(path.Base(name), func(t *testing.T) {
			v := retrained(t)
			v.crashAt(name)
			v.wantIn("out/m", atCrash)
			if r := v.fetch(); len(r.Warnings) != 1 {
				t.Errorf("got %q, want a warning about the interrupted fetch", r.Warnings)
			}
			v.wantIn("out/m", "config.json=1 loss.csv=2 model.pt=1 vae/model.pt=1")
			v.fetch("out/m")
			v.wantIn("out/m", "config.json=2 loss.csv=2 model.pt=2 vae/model.pt=2")
		})
	}
}

func TestACrashDuringAMoveToAnotherFileSystemIsUndone(t *testing.T) {
	v := retrained(t)
	v.crashAt("out/m/config.json")
	// Such a move copies the file, and then deletes the original.
	v.write(path.Join("."+staging.VolumeMark+staging.PartSuffix, staging.VolumeMark, "out/m/config.json"), v.read("out/m", "config.json"))
	v.changes()
	v.wantIn("out/m", "config.json=1 loss.csv=1 model.pt=1 vae/model.pt=1")
}

func TestUndoingAReplacementFollowsNoLink(t *testing.T) {
	v := retrained(t)
	v.crashAt("out/m/config.json")
	must(t, os.Rename(filepath.Join(v.dir, "out/m"), filepath.Join(v.dir, "out/mine")))
	must(t, os.Symlink("mine", filepath.Join(v.dir, "out/m")))
	if found := ledger.CheckOutputs(t.Context(), v.dir, filepath.Join(v.dir, "out"), v.volume.Dir, listNothing); found.Err == nil {
		t.Error("got no error, although the checkpoint was not restored")
	}
	if got := v.read("out/mine", "config.json"); got != "2" {
		t.Errorf("the link's target has the version %q, want 2", got)
	}
}

func TestACrashAndALostLedgerLeaveAWarningAboutTheOldFiles(t *testing.T) {
	v := retrained(t)
	v.crashAt("out/m/config.json")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	want := `did not restore that file from "` + staging.TrashDir
	if got := v.changes().Warning; !strings.Contains(got, want) {
		t.Errorf("got the warning %q, want one with %q", got, want)
	}
}

func TestAJournalFromARepositoryWritesNothing(t *testing.T) {
	v := newOutputVolume(t)
	v.write("out/script", "x")
	root, err := os.OpenRoot(v.dir)
	must(t, err)
	defer func() { must(t, root.Close()) }()
	contents, err := mirror.ContentsOf(root, "out/script", smallFile)
	must(t, err)
	var journal []ledger.Rename
	for _, from := range []string{"hooks/run", "." + staging.VolumeMark + staging.PartSuffix + "/../hooks/run"} {
		journal = append(journal, ledger.Rename{From: []byte(from), To: []byte("out/script"), Contents: contents})
	}
	data, err := json.Marshal(journal)
	must(t, err)
	v.write(journalFile, string(data))
	v.fetch()
	v.wantIn("out", "script=x")
}

func TestTheTrashKeepsTwoVersionsOfAPath(t *testing.T) {
	for watch, want := range map[bool][]string{false: {"c", "d"}, true: {"a", "d"}} {
		v := newOutputVolume(t)
		for i, run := range strings.Split("abcde", "") {
			v.train(run, "model.pt")
			v.job = &wire.Job{ID: fmt.Sprint("j-", 7+i), SubmittedAt: time.Unix(v.clock, 0)}
			if watch && i > 0 {
				v.job.ID, v.options = "j-8", Options{Repeats: true}
			}
			v.fetch("out/model.pt")
		}
		bins, err := os.ReadDir(filepath.Join(v.dir, staging.TrashDir))
		must(t, err)
		var got []string
		for _, bin := range bins {
			got = append(got, v.read(path.Join(staging.TrashDir, bin.Name()), "out/model.pt"))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("with watch=%v, the trash has the versions %q, want %q", watch, got, want)
		}
	}
}

// A fetch asks this for every file that has left the volume.
func TestFindingAnotherSpellingDoesNotReadTheWholeListing(t *testing.T) {
	var listed []files.File
	for i := range 1000 {
		listed = append(listed, files.File{Path: fmt.Sprintf("out/Step-%d.pt", i)})
	}
	v := &volumeTransfer{listed: indexOf(listed)}
	for name, want := range map[string]bool{"out/step-7.pt": true, "Out/step-7.pt": false, "out/step.pt": false} {
		if got := v.hasOtherSpelling(name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	if n := testing.AllocsPerRun(1, func() { v.hasOtherSpelling("out/step.pt") }); n > 100 {
		t.Errorf("one lookup makes %v allocations, want fewer than 100 for 1000 files", n)
	}
}

// journalFile is where a killed fetch of any release leaves its journal.
const journalFile = ".volume-install.rc-part/journal/renames"
