package fetch

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/mirror"
)

func TestAConflictIsReportedUntilItIsResolved(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/model", "1", "out/old", "1").fetch()
	p.write("out/plot", "mine")
	r := p.start(2, "out/model", "2", "out/plot", "2")
	r.deleted = []string{"out/old"}
	r.job.SubmittedAt = time.Now().AddDate(-1, 0, 0) // older than the record keeps jobs
	r.fetch()
	for number := 3; number < 5; number++ {
		if got := p.start(number).warnings; !strings.HasSuffix(got, "rc fetch j-2 --force") {
			t.Errorf("j-%d has the warnings %q, want the command", number, got)
		}
	}
	r.deleted = nil // the host has evicted the job
	r.fetch()
	r.wrote = nil // so have the controllers
	report := r.fetch(forced)
	p.has("out/model:2 out/plot:2")
	if p.read(report.DisplacedTo, "out/plot") != "mine" || p.read(report.Trash, "out/old") != "1" {
		t.Errorf("a local file was not preserved: %+v", report.Fetched)
	}
	p.shell("test ! -e j-2")
	if next := p.start(5); next.warnings != "" || next.given["out/plot"] != "2" {
		t.Errorf("the next job gets %v with the warnings %q, want the new files and none", next.given, next.warnings)
	}
}

func TestExcludingAnUnfetchedDirectoryEndsTheWarning(t *testing.T) {
	p := newMirror(t)
	p.write("out/plot", "mine")
	p.start(1, "out/plot", "1").fetch()
	p.write(".rcignore", "/out\n")
	if got := p.start(2).warnings; got != "" {
		t.Errorf("got %q, want no warning about files that the job would not receive anyway", got)
	}
}

func TestDeletingTheJobsDirectoryEndsTheWarning(t *testing.T) {
	for _, olderRC := range []bool{false, true} {
		p := newMirror(t)
		p.write("out/plot", "mine")
		r := p.start(1, "out/plot", "1")
		r.fetch()
		if olderRC {
			must(t, mirror.Update(t.Context(), p.dir, nil, func(record *mirror.Record) error {
				clear(record.Aside)
				record.Jobs[mirror.JobOf(&r.job)] = mirror.Progress{Tried: true}
				return nil
			}))
		}
		before := p.start(2).warnings
		p.shell("rm -r j-1")
		if after := p.start(3).warnings; before == "" || after != "" {
			t.Errorf("older rc = %v: the warnings are %q and then %q, want only the first", olderRC, before, after)
		}
	}
}

func TestForceDisplacesEveryJobOfACompetingRun(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/vocabulary", "1").fetch()
	r := p.start(2, "out/at-1/w", "2", "out/model", "2")
	parallel := p.start(6, "out/unrelated", "5")
	p.start(3, "out/at-8/w", "3", "out/model", "3").fetch()
	p.start(4, "out/at-9/w", "4", "out/model", "4").fetch()
	p.start(5, "out/at-10/w", "5").fetch()
	parallel.fetch()
	r.fetch()
	if notes := fmt.Sprint(r.fetch(forced).Notes()); !strings.Contains(notes, "out/unrelated") {
		t.Errorf("the notes %s do not mention the output that stayed", notes)
	}
	p.has("out/at-1/w:2 out/model:2 out/unrelated:5 out/vocabulary:1")
	p.shell("test ! -e out/at-9; cat .rc/displaced/*/out/at-8/w")
}

func TestForceRepeatsNoDeletionOutsideTheFoldersThatItPutsInPlace(t *testing.T) {
	p := newMirror(t)
	first := p.start(1, "out/shard", "1", "out/weights", "1")
	first.fetch()
	second := p.start(2, "logs/loss", "2", "out/weights", "2")
	second.deleted = []string{"out/shard"}
	p.write("logs/loss", "mine")
	second.fetch()
	p.has("j-2/logs/loss:2 logs/loss:mine out/weights:2")
	first.fetch(forced)
	second.fetch(forced)
	p.has("logs/loss:2 out/shard:1 out/weights:1")
	second.fetch(forced) // j-2/ has no files left to move, so this downloads all results
	p.has("logs/loss:2 out/weights:2")
}

func TestADeletionThatForceOmitsIsLeftForTheNextFetch(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/at-1/w", "1").fetch()
	r := p.start(2, "logs/loss", "2", "out/at-2/w", "2")
	r.deleted = []string{"out/at-1", "out/at-1/w"}
	p.write("logs/loss", "mine")
	p.write("out/at-2/w", "mine")
	r.fetch()
	p.shell("rm out/at-2/w")
	r.fetch(only("out/at-2"))
	r.fetch(forced)
	r.fetch()
	p.has("logs/loss:2 out/at-2/w:2")
}

func TestAWatchedDirectoryKeepsUpdatingBesideACheckpoint(t *testing.T) {
	p := newMirror(t)
	r := p.start(1, "out/runs/events", "1")
	running := func(t *transfer) { t.ended = false }
	r.fetch(only("out/runs"), running)
	r.wrote = map[string]string{"out/runs/events": "12", "out/runs/more": "2", "out/weights": "2"}
	r.fetch(only("out/runs"), running)
	p.has("out/runs/events:12 out/runs/more:2")
}

func TestAFileThatIsSavedAfterThePlanIsPreserved(t *testing.T) {
	p := newMirror(t)
	p.start(1, "edited", "1", "logs/deleted", "1").fetch()
	r := p.start(2, "a", "2", "created", "2", "edited", "2", "out/a", "2", "z/last", "2")
	r.deleted = []string{"logs/deleted"}
	r.fetch(func(fetch *transfer) {
		save := sync.OnceFunc(func() { p.shell("for f in created edited logs/deleted; do printf mine >$f; done; ln -s logs out") })
		fetch.to.isLogin = func(name string) bool { // called when a path is observed
			if filepath.Base(name) == "last" {
				save()
			}
			return false
		}
	})
	p.has("a:2 created:mine created.j-2:2 edited:mine edited.j-2:2 j-2/out/a:2 logs/deleted:mine out:->logs z/last:2")
}

func TestForceDownloadsWhatIsMissingOrElseWarns(t *testing.T) {
	for want, listError := range map[string]error{"out/model:1 out/plot:1": nil, "out/model:1 out/plot:mine": failure.NotFound("evicted")} {
		p := newMirror(t)
		p.write("out/plot", "mine")
		r := p.start(1, "out/model", "1", "out/plot", "1")
		r.fetch()
		p.shell("rm j-1/out/plot")
		r.listError = listError
		if warnings := r.fetch(forced).Warnings; (warnings != nil) != (listError != nil) {
			t.Errorf("after the error %v, the warnings are %q", listError, warnings)
		}
		p.has(want)
	}
}

func TestAnEditInTheJobsDirectorySurvivesLaterFetches(t *testing.T) {
	p := newMirror(t)
	p.write("out/config", "mine")
	r := p.start(1, "out/config", "1")
	r.fetch()
	p.write("j-1/out/config", "merged")
	r.fetch(forced)
	r.fetch()
	p.has("j-1/out/config:1 out/config:merged")
}

func TestAPartlyUpdatedFolderCausesAWarning(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/encoder/w", "1", "out/unet/w", "1").fetch()
	r := p.start(2, "out/encoder/w", "2", "out/unet/w", "2")
	running := func(t *transfer) { t.ended = false }
	r.fetch(running, only("out/unet"))
	before := p.start(3).warnings
	r.fetch(running)
	if after := p.start(4).warnings; !strings.HasSuffix(before, "rc fetch j-2") || after != "" {
		t.Errorf("the warnings are %q and then %q, want only the first", before, after)
	}
}
