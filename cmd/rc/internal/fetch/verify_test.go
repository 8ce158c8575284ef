package fetch

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/wire"
)

// In these tests, all files of a job have the same modification time. A change that keeps a file's
// length can therefore be detected only by comparing contents.

func running(t *transfer) { t.ended = false }

func watching(t *transfer) { t.Repeats = true }

// counting returns a hook that adds the number of requested downloads to *n.
func counting(n *int) func(*transfer) {
	return func(t *transfer) {
		download := t.copy
		t.copy = func(ctx context.Context, wanted []*result) {
			*n += len(wanted)
			download(ctx, wanted)
		}
	}
}

func TestOnlyACopyFromTheFinishedJobIsTrusted(t *testing.T) {
	for name, c := range map[string]struct{ first, last []func(*transfer) }{
		"running, then finished": {first: []func(*transfer){running}},
		"running twice":          {[]func(*transfer){running}, []func(*transfer){running}},
		"watched":                {[]func(*transfer){running, watching}, []func(*transfer){watching}},
		"beyond the size limit":  {[]func(*transfer){running}, []func(*transfer){func(t *transfer) { t.Limit = 1 }}},
		"saved":                  {first: []func(*transfer){func(t *transfer) { t.Saved = true }}},
		"lost":                   {first: []func(*transfer){func(t *transfer) { t.lost = true }}},
		"from another job":       {first: []func(*transfer){func(t *transfer) { t.to.Submit = "j-0" }}, last: []func(*transfer){func(t *transfer) { t.to.submitted = time.Now() }}},
	} {
		for _, plain := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				p := newMirror(t)
				r := p.start(1, "out/map", "old", "out/same", "same")
				r.plain = plain
				r.fetch(c.first...)
				r.wrote["out/map"] = "new"
				if report := r.fetch(c.last...); !slices.Equal(report.Written, []string{"out/map"}) || report.Unchanged != 1 {
					t.Errorf("wrote %q and found %d unchanged files, want out/map and 1", report.Written, report.Unchanged)
				}
				p.has("out/map:new out/same:same")
			})
		}
	}
}

func TestCopiesAreComparedOnceAfterAWatchedJobFinishes(t *testing.T) {
	p := newMirror(t)
	r, downloads := p.start(1, "out/log", "1"), 0
	r.fetch(running, watching)
	r.fetch(running, watching, counting(&downloads))
	if downloads != 0 {
		t.Errorf("a round of --watch downloaded %d unchanged files", downloads)
	}
	r.fetch(watching, counting(&downloads))
	r.fetch(counting(&downloads))
	if downloads != 1 {
		t.Errorf("got %d downloads after the job finished, want 1", downloads)
	}
}

func TestSetAsideCopiesAreComparedToo(t *testing.T) {
	for plain, want := range map[bool]string{false: "j-1/out/map:new out/map:mine", true: "out/map:mine out/map.j-1:new"} {
		p := newMirror(t)
		r := p.start(1, "out/map", "old")
		r.plain = plain
		p.write("out/map", "mine")
		r.fetch(running)
		r.wrote["out/map"] = "new"
		r.fetch()
		p.has(want)
	}
}

func TestAnArrayMemberIsFinalBeforeItsArray(t *testing.T) {
	p := newProject(t)
	r, downloads := p.start(1, "score", "1"), 0
	r.plain = true
	memberEnded := func(t *transfer) { t.endedMembers = map[string]bool{"j-1": true} }
	r.fetch(running, memberEnded)
	r.fetch(running, memberEnded, counting(&downloads))
	if downloads != 0 {
		t.Errorf("downloaded %d files of a finished member again", downloads)
	}
}

func TestAnInterruptedFetchResumesOnlyWithFinalVersions(t *testing.T) {
	for _, ended := range []bool{false, true} {
		p := newMirror(t)
		r := p.start(1, "out/map", "old")
		r.fetch(func(t *transfer) {
			download := t.copy
			t.ended, t.copy = ended, func(ctx context.Context, wanted []*result) {
				download(ctx, wanted)
				t.failed = errors.New("cut off")
			}
		})
		// The interrupted fetch has left out/map in the staging directory, where a download would
		// skip it because its size and time match. The file may be reused only if the job had
		// ended.
		r.fetch(func(next *transfer) {
			download := next.copy
			next.copy = func(ctx context.Context, wanted []*result) {
				if staged := next.to.Exists(next.stage.Of("j-1", "out/map")); staged != ended {
					t.Errorf("job ended before the first fetch: %v; its download is reused: %v", ended, staged)
				}
				download(ctx, wanted)
			}
		})
		p.has("out/map:old")
	}
}

func TestASubmissionIsRemindedOfCopiesFromARunningJob(t *testing.T) {
	p := newMirror(t)
	r := p.start(1, "out/map", "old")
	lacking := func() int {
		changed := map[string]time.Time{"out/map": r.job.SubmittedAt}
		must(t, mirror.View(p.dir, func(record *mirror.Record) error {
			record.DropFetched(mirror.JobOf(&r.job), changed)
			return nil
		}))
		return len(changed)
	}
	r.fetch(running)
	if lacking() != 1 {
		t.Error("a copy from the running job counts as its final result")
	}
	r.fetch(only("out"))
	if lacking() != 0 {
		t.Error("the reminder remains after the copy was compared")
	}
}

func TestALedgerWithoutTheFinalFieldStillPermitsReplacement(t *testing.T) {
	p := newProject(t)
	r := p.start(1, "map", "old")
	r.plain = true
	r.fetch()
	file := cachedRecords(t, p.dir)
	data, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, []byte(strings.ReplaceAll(string(data), `,"final":true`, "")), 0o600))
	r.wrote["map"] = "new"
	r.fetch()
	p.has("map:new")
}

func TestVolumeCopiesFromARunningJobAreCompared(t *testing.T) {
	v := newOutputVolume(t)
	v.job, v.running = &wire.Job{ID: "j-1"}, true
	v.set("old", "out/edited", "out/map", "out/only-edited", "out/same")
	v.fetch()
	v.write("out/edited", "mine")
	v.write("out/only-edited", "mine")
	v.texts["out/edited"], v.texts["out/map"], v.running = "new", "new", false
	v.fetch()
	v.want("out/edited=mine out/edited.volume=new out/map=new out/only-edited=mine out/same=old")
	v.fetch()
	if v.downloaded != nil {
		t.Errorf("downloaded %q again", v.downloaded)
	}
}

func TestAVolumeIsComparedOnlyWhereTheJobMayHaveWritten(t *testing.T) {
	v := newOutputVolume(t)
	v.set("old", "out/earlier")
	first := &wire.Job{ID: "j-1"}
	v.clock += 3600
	parallel := &wire.Job{ID: "j-2", SubmittedAt: time.Unix(v.clock, 0)}
	v.set("old", "out/map")
	v.job = first
	v.fetch()
	v.job, v.texts["out/map"] = parallel, "new"
	v.fetch()
	if !slices.Equal(v.downloaded, []string{"out/map"}) {
		t.Errorf("downloaded %q, want out/map", v.downloaded)
	}
	v.want("out/earlier=old out/map=new")
}
