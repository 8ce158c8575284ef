package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/cmd/rc/internal/stored"
	"rcd/filecopy"
	"rcd/internal/text/slashpath"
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
	downloaded []string // the files that the last fetch downloaded
	meanwhile  func()   // if set, runs during the download

	volume     model.Volume
	at         stored.VolumeLocation
	inode      uint64
	options    Options
	incomplete bool   // part of the volume cannot be listed
	failure    error  // the error that the download returns
	lost       string // if set, the only file that does not arrive

	afterListing func()                // if set, runs between the listing and the update
	prepare      func(*volumeTransfer) // if set, can modify the transfer before it runs
}

func newOutputVolume(t *testing.T) *outputVolume {
	p := newProject(t)
	var err error
	p.dir, err = filepath.EvalSymlinks(p.dir)
	must(t, err)
	return outputVolumeOf(p)
}

func outputVolumeOf(p *project) *outputVolume {
	return &outputVolume{
		project: p, listed: map[string]files.File{}, texts: map[string]string{}, inode: 1, options: Options{Limit: AutomaticLimit},
		volume: model.Volume{Path: "out", Dir: "rc-volumes/ann/yolo/out", Mode: model.VolumeOutputs},
		at:     stored.VolumeLocation{Host: "box", Hosts: []string{"box"}},
	}
}

// list returns what a host would list for a scope.
func (v *outputVolume) list(scope volumeScope) []files.File {
	var parts []string
	request := scope.requestsWith(scope.findNamedWeights(indexOf(slices.Collect(maps.Values(v.listed)))))[v.at.Host]
	for _, part := range slices.Concat(request.Named, request.Scanned) {
		parts = append(parts, path.Join("out", string(part)))
	}
	all := map[string]files.File{}
	for name, f := range v.listed {
		if !slashpath.WithinAny(name, parts) {
			continue
		}
		f.Host = v.at.Host
		all[name] = f
		for dir := path.Dir(name); dir != "out"; dir = path.Dir(dir) {
			all[dir] = files.File{Path: dir, Mode: fs.ModeDir | 0o755}
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b files.File) int { return strings.Compare(a.Path, b.Path) })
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
	report, err := v.tryFetch(named...)
	if !errors.Is(err, v.failure) {
		v.t.Fatalf("got the error %v, want %v", err, v.failure)
	}
	return report
}

// tryFetch is like fetch, but returns the error instead of comparing it with v.failure.
func (v *outputVolume) tryFetch(named ...string) (*Report, error) {
	v.t.Helper()
	root, err := os.OpenRoot(v.dir)
	must(v.t, err)
	defer func() { must(v.t, root.Close()) }()
	v.clock++
	j := wire.Job{ID: fmt.Sprint("j-", v.clock), SubmittedAt: time.Unix(v.clock, 0)}
	if v.job != nil {
		j = *v.job
	}
	f := &Fetcher{Options: v.options, id: j.ID, job: &j, origin: job.Place{Dir: v.dir, Mirror: true}, ledger: ledger.New()}
	f.Here, f.forcesVolumes, f.Note = v.dir, v.options.Force, func(string) {}
	s := selection{named: named}
	if len(named) == 0 {
		s.scanned = []string{"."}
	}
	locate := func(context.Context, *wire.Job, model.Volume) (stored.VolumeLocation, error) { return v.at, nil }
	scope, err := s.scopeOf(v.t.Context(), v.volume, []wire.Job{j}, locate)
	must(v.t, err)
	t := f.newVolumeTransfer(v.t.Context(), root, scope, v.used)
	t.inodes, t.complete = map[string]uint64{v.at.Host: v.inode}, !v.incomplete
	if v.prepare != nil {
		v.prepare(t)
	}
	listed := v.list(scope)
	if v.afterListing != nil {
		v.afterListing()
	}
	t.ended, t.finishedAt, v.downloaded = !v.running, time.Unix(v.clock, 0), nil
	t.copy = func(_ context.Context, wanted []*result) {
		if v.meanwhile != nil {
			v.meanwhile()
		}
		t.failed = v.failure
		for _, r := range wanted {
			if r.name == v.lost || (v.failure != nil && v.lost == "") {
				continue
			}
			v.downloaded = append(v.downloaded, r.name)
			staged := t.stage.Of(r.JobID, r.Path)
			v.write(staged, v.texts[r.Path])
			must(v.t, root.Chtimes(staged, time.Time{}, v.listed[r.Path].Modified))
		}
	}
	err = t.update(v.t.Context(), listed)
	return t.report, err
}

func TestAVolumeReplacesOnlyWhatRcTransferred(t *testing.T) {
	v := newOutputVolume(t)
	v.write("out/uploaded", "old")
	v.write("out/edited", "old")
	v.write("out/mine", "own")
	tree := filecopy.VolumeTree{"uploaded": {}, "edited": {}, "mine": {HostPath: "/job/out/mine"}}
	commit := ledger.PrepareUpload(t.Context(), filepath.Join(v.dir, "out"), v.volume.Dir, tree)
	v.write("out/edited", "own")
	commit()
	v.submit("j-100")("out/fetched", "old")
	for _, text := range []string{"1", "12", "3"} {
		v.set(text, "out/uploaded", "out/edited", "out/mine", "out/fetched")
		v.fetch()
	}
	v.write("out/fetched", "own")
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
	if notes := v.fetch().Notes(); len(notes) != 2 || !strings.HasSuffix(notes[0].Line(), "rc fetch j-4 out/best.pt") {
		t.Errorf("got %q, want a command for the outdated file", notes)
	}
	v.want("out/best.pt=old")
	v.fetch("out/best.pt")
	v.used = AutomaticLimit
	v.set("small", "out/log")
	if r := v.fetch(); r.Postponed != 1 {
		t.Errorf("%d files were postponed after the results used up the limit, want 1", r.Postponed)
	}
	v.wantIn("out", "best.pt=large")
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
	v.fetch()
	v.fetch("out/named")
	v.want("out/changed=2 out/named=1")
}
