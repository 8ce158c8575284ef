package fetch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/local/staging"
	"rcd/filecopy"
	"rcd/wire"
)

var largeText = strings.Repeat("w", 12<<20)

func (v *outputVolume) wantNote(r *Report, part string) {
	v.t.Helper()
	if notes := r.Notes(); len(notes) != 1 || !strings.Contains(notes[0].Line(), part) {
		v.t.Errorf("got %q, want one note with %q", notes, part)
	}
}

func (v *outputVolume) wantText(dir, name, want string) {
	v.t.Helper()
	if got := v.read(dir, name); got != want {
		v.t.Errorf("%s/%s has %d bytes (%.5q), want %d (%.5q)", dir, name, len(got), got, len(want), want)
	}
}

func TestOnlyANamedFetchReplacesABackup(t *testing.T) {
	for name, damaged := range map[string]string{"empty": "", "half written": largeText[:11<<20]} {
		t.Run(name, func(t *testing.T) {
			v := newOutputVolume(t)
			v.set(largeText, "out/best.pt")
			v.fetch("out/best.pt")
			v.set(damaged, "out/best.pt")
			for range 2 {
				r := v.fetch()
				v.wantNote(r, "outdated")
				if len(r.Written) > 0 || !slices.Equal(r.Volumes[0].Outdated, []string{"out/best.pt"}) {
					t.Errorf("wrote %q and reported %+v, want only an outdated file", r.Written, r.Volumes)
				}
			}
			v.wantText("out", "best.pt", largeText)

			r := v.fetch("out/best.pt")
			v.wantText("out", "best.pt", damaged)
			v.wantText(r.Trash, "out/best.pt", largeText)
			v.wantNote(r, staging.TrashDir)
		})
	}
}

func TestABackupFetchedThroughAnotherJobIsReportedUntilItIsCompared(t *testing.T) {
	v := newOutputVolume(t)
	v.job, v.running = &wire.Job{ID: "j-1"}, true
	v.set(largeText, "out/map")
	v.fetch("out/map")
	v.job, v.running = &wire.Job{ID: "j-2", SubmittedAt: time.Unix(1, 0)}, false
	v.texts["out/map"] = "x" + largeText[1:]
	v.wantNote(v.fetch(), "may be outdated")
}

func TestAnUploadedFileIsABackup(t *testing.T) {
	v := newOutputVolume(t)
	v.write("out/best.pt", largeText)
	ledger.PrepareUpload(t.Context(), filepath.Join(v.dir, "out"), v.volume.Dir, filecopy.VolumeTree{"best.pt": {}})()
	v.set("", "out/best.pt")
	v.wantNote(v.fetch(), "outdated")
	v.wantText("out", "best.pt", largeText)
}

func TestABackupThatArrivesDuringAnAutomaticFetchStays(t *testing.T) {
	v := newOutputVolume(t)
	v.set("", "out/best.pt")
	v.meanwhile = func() {
		other := outputVolumeOf(v.project)
		other.set(largeText, "out/best.pt")
		other.fetch("out/best.pt")
	}
	v.wantNote(v.fetch(), "outdated")
	v.wantText("out", "best.pt", largeText)
}

func TestABackupFromARunningJobIsReportedUntilItIsCompared(t *testing.T) {
	v := newOutputVolume(t)
	v.job, v.running = &wire.Job{ID: "j-1"}, true
	v.set(largeText, "out/map")
	v.fetch("out/map")
	v.texts["out/map"], v.running = "x"+largeText[1:], false
	v.wantNote(v.fetch(), "may be outdated")
	v.wantText("out", "map", largeText)
	v.fetch("out/map")
	v.wantText("out", "map", v.texts["out/map"])
	if notes := v.fetch().Notes(); notes != nil {
		t.Errorf("got %q after the comparison", notes)
	}
}

func TestWeightsFromAJobsLastSecondAreNotReportedAsUnverified(t *testing.T) {
	v := newOutputVolume(t)
	v.set(largeText, "out/best.pt")
	f := v.listed["out/best.pt"]
	f.Modified = f.Modified.Add(700 * time.Millisecond)
	v.listed[f.Path] = f
	v.clock-- // the job finishes in the same second in which it wrote best.pt
	v.fetch("out/best.pt")
	if notes := v.fetch().Notes(); notes != nil {
		t.Errorf("got %q, want no notes", notes)
	}
}

func TestTheSuggestedDownloadIsAModelRatherThanItsOptimizer(t *testing.T) {
	v := newOutputVolume(t)
	v.set("large", "out/checkpoint-2/model.safetensors")
	v.set("large", "out/checkpoint-4/model.safetensors")
	v.set("large", "out/checkpoint-4/optimizer.pt")
	v.wantNote(v.fetch(), "rc fetch j-4 out/checkpoint-4/model.safetensors")
}

func TestAnOutdatedCheckpointIsNamedByALocalFile(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/last.ckpt")
	v.fetch("out/last.ckpt")
	v.set("2", "out/epoch-2.ckpt", "out/last.ckpt")
	v.wantNote(v.fetch(), "your copy of out/last.ckpt")
}

// The user restores a checkpoint from elsewhere into out/. Its config.json equals the one that rc
// downloaded, so only the weights reveal that the directory contains the user's own checkpoint.
func TestRestoredWeightsThatWereNeverDownloadedHereProtectTheirDirectory(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/config.json")
	v.set("large", "out/model.pt")
	v.fetch()
	v.write("out/model.pt", largeText)
	v.set("2", "out/config.json")
	v.set("large", "out/model.pt")
	v.fetch()
	v.wantText("out", "config.json", "1")
}

func TestRestoredWeightsProtectTheirDirectoryIfTheVolumeHasOthers(t *testing.T) {
	for name, restored := range map[string]string{"large": largeText, "small": "w"} {
		t.Run(name, func(t *testing.T) {
			v := newOutputVolume(t)
			v.set("1", "out/final/config.json")
			v.fetch()
			v.write("out/final/model.pt", restored)
			v.set("2", "out/final/config.json", "out/final/model.safetensors")
			v.fetch()
			v.wantText("out/final", "config.json", "1")
		})
	}
}

func TestASuggestedCopyOverwritesNothing(t *testing.T) {
	f := &Fetcher{Options: Options{Here: t.TempDir()}, id: "j-1", job: &wire.Job{Cwd: "work"}}
	for _, dir := range []string{"data", "copy.j-1"} {
		must(t, os.Mkdir(filepath.Join(f.Here, dir), 0o755))
	}
	for name, want := range map[string]string{"data/new": ".", "data": "copy.j-1.2/", "data/*": "copy.j-1.2/", "work": "copy.j-1.2/"} {
		if got := f.copyDestination(name); got != want {
			t.Errorf("%s is copied to %q, want %q", name, got, want)
		}
	}
}
