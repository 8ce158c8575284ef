package fetch

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/filecopy"
	"rcd/model"
	"rcd/wire"
)

// outputVolume is the volume out of a project with --mirror. Each fetch is that of a new job.
type outputVolume struct {
	*project
	listed      map[string]files.File
	texts       map[string]string
	clock, used int64

	job        *wire.Job // if set, every fetch is from this job
	running    bool
	downloaded []string // by the last fetch
	meanwhile  func()   // if set, runs during the download
}

func newOutputVolume(t *testing.T) *outputVolume {
	p := newProject(t)
	var err error
	p.dir, err = filepath.EvalSymlinks(p.dir)
	must(t, err)
	return &outputVolume{project: p, listed: map[string]files.File{}, texts: map[string]string{}}
}

// set writes files in the volume. The text "large" is listed as a large file.
func (v *outputVolume) set(text string, names ...string) {
	v.clock++
	for _, name := range names {
		f := files.File{Path: name, Bytes: int64(len(text)), Modified: time.Unix(v.clock, 0)}
		if text == "large" {
			f.Bytes = smallFile + 1
		}
		v.listed[name], v.texts[name] = f, text
	}
}

func (v *outputVolume) fetch(named ...string) *Report {
	v.t.Helper()
	root, err := os.OpenRoot(v.dir)
	must(v.t, err)
	defer func() { must(v.t, root.Close()) }()
	v.clock++
	j := wire.Job{ID: fmt.Sprint("j-", v.clock), SubmittedAt: time.Unix(v.clock, 0)}
	if v.job != nil {
		j = *v.job
	}
	f := &Fetcher{Options: Options{Limit: AutomaticLimit, Here: v.dir}, id: j.ID, job: &j, origin: job.Place{Dir: v.dir, Mirror: true}, ledger: newLedger()}
	scope := selection{named: named}.scopeOf(model.Volume{Path: "out", Mode: model.VolumeOutputs}, []wire.Job{j})
	t := f.newVolumeTransfer(v.t.Context(), root, scope, v.used)
	t.ended, t.finishedAt, v.downloaded = !v.running, time.Unix(v.clock, 0), nil
	t.copy = func(_ context.Context, wanted []*result) {
		if v.meanwhile != nil {
			v.meanwhile()
		}
		for _, r := range wanted {
			v.downloaded = append(v.downloaded, r.name)
			staged := t.stage.of(r.JobID, r.Path)
			v.write(staged, v.texts[r.Path])
			must(v.t, root.Chtimes(staged, time.Time{}, r.Modified))
		}
	}
	must(v.t, t.update(v.t.Context(), slices.Collect(maps.Values(v.listed))))
	return t.report
}

func TestAVolumeReplacesOnlyWhatRcTransferred(t *testing.T) {
	v := newOutputVolume(t)
	v.write("out/uploaded", "old")
	v.write("out/edited", "old")
	v.write("out/mine", "own")
	tree := filecopy.VolumeTree{"uploaded": {}, "edited": {}, "mine": {HostPath: "/job/out/mine"}}
	commit := PrepareUpload(t.Context(), filepath.Join(v.dir, "out"), tree)
	v.write("out/edited", "own")
	commit()
	v.submit("j-100")("out/fetched", "old")
	for _, text := range []string{"1", "12", "3"} {
		v.set(text, "out/uploaded", "out/edited", "out/mine", "out/fetched")
		v.fetch()
	}
	v.write("out/fetched", "own")
	delete(v.listed, "out/uploaded")
	if r := v.fetch(); len(r.Written) > 0 {
		t.Errorf("unchanged files were fetched: %q", r.Written)
	}
	v.want("out/edited=own out/edited.volume=3 out/fetched=own out/mine=own out/mine.volume=3 out/uploaded=3")
}

func TestLargeFilesStayInAVolumeUnlessNamed(t *testing.T) {
	v := newOutputVolume(t)
	v.set("old", "out/best.pt")
	v.fetch()
	v.set("large", "out/best.pt", "out/last.pt")
	if notes := v.fetch().Notes(); len(notes) != 1 || !strings.HasSuffix(notes[0], "rc fetch j-4 out/best.pt") {
		t.Errorf("got %q, want a command for the outdated file", notes)
	}
	v.want("out/best.pt=old")
	v.fetch("out/best.pt")
	v.used = AutomaticLimit
	v.set("small", "out/log")
	if r := v.fetch(); r.Postponed != 1 {
		t.Errorf("%d files were postponed after the results used up the limit, want 1", r.Postponed)
	}
	v.want("out/best.pt=large")
}

func TestAVolumeFollowsNoLocalLinkAndChangesNoRules(t *testing.T) {
	v := newOutputVolume(t)
	v.write("src/a", "own")
	v.write("out", "->src")
	v.set("!x", "out/link/b", "out/.gitignore", "out/.rcignore", "out/.git/config")
	if r := v.fetch(); len(r.Warnings) != 1 {
		t.Errorf("got %q, want a warning about the link", r.Warnings)
	}
	v.want("out->src src/a=own")
	must(t, os.Remove(filepath.Join(v.dir, "out")))
	v.write("out/link", "->../src")
	v.fetch()
	v.want("out/.gitignore.volume=!x out/.rcignore.volume=!x out/link->../src out/link.volume/b=!x src/a=own")
}

func TestAJobNeverDeletesTheLocalCopyOfAVolume(t *testing.T) {
	p := newProject(t)
	p.start(1, "out/log", "1").fetch()
	second := p.start(2)
	second.job.Volumes = model.Volumes{{Path: "out"}}
	second.deleted = []string{"out/log", "out"}
	second.fetch()
	p.has("out/log:1")
}

func TestADeletedCopyReturnsOnlyIfItChangesOrIsRequested(t *testing.T) {
	v := newOutputVolume(t)
	v.set("1", "out/changed", "out/named", "out/old")
	v.fetch()
	must(t, os.RemoveAll(filepath.Join(v.dir, "out")))
	v.set("2", "out/changed")
	v.fetch("out/named")
	v.want("out/changed=2 out/named=1")
}
