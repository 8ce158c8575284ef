package fetch

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func backedUp(t *transfer) { t.Backup = true }

func (p *project) wantDisplaced(report *Report, name, want string) {
	p.t.Helper()
	if got := p.read(report.DisplacedTo, name); got != want || report.DisplacedTo == "" {
		p.t.Errorf("%q has %q in %s, want %q", report.DisplacedTo, got, name, want)
	}
}

func TestBackupKeepsWhatAJobReplacesOrDeletes(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/last.pt", "1", "out/step-1.pt", "1").fetch()
	r := p.start(2, "out/last.pt", "2")
	r.deleted = []string{"out/step-1.pt"}
	report := r.fetch(backedUp)
	p.has("out/last.pt:2")
	p.wantDisplaced(report, "out/last.pt", "1")
	p.wantDisplaced(report, "out/step-1.pt", "1")
}

func TestBackupGivesTheSameFilesInAnyOrder(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		p := newMirror(t)
		runs := []*run{
			p.start(1, "out/a.pt", "1", "out/last.pt", "1", "out/latest", "->a.pt"),
			p.start(2, "out/b.pt", "2", "out/last.pt", "2", "out/latest", "->b.pt"),
		}
		runs[order[0]].fetch()
		runs[order[1]].fetch() // into j-1/ or j-2/
		report := runs[order[1]].fetch(backedUp)
		p.has("out/a.pt:1 out/b.pt:2 out/last.pt:2 out/latest:->b.pt")
		p.wantDisplaced(report, "out/last.pt", "1")
		if warnings := p.start(3).warnings; warnings != "" {
			t.Errorf("the next job warns: %s", warnings)
		}
	}
}

func TestBackupKeepsALaterEditAndItsDatabaseWhole(t *testing.T) {
	p := newMirror(t)
	r := p.start(1, "model.pt", "job", "study.db", "job", "study.db-wal", "job")
	p.write("study.db", "mine")
	must(t, os.Chtimes(filepath.Join(p.dir, "study.db"), time.Time{}, r.job.SubmittedAt.Add(time.Second)))
	report := r.fetch(backedUp)
	p.has("model.pt:job study.db:mine")
	p.wantDisplaced(report, "study.db", "job")
	p.wantDisplaced(report, "study.db-wal", "job")
}

func TestBackupKeepsTheFilesOfACheckpointTogether(t *testing.T) {
	p := newMirror(t)
	r := p.start(1, "out/config.json", "job", "out/model.pt", "job")
	for name, age := range map[string]time.Duration{"out/config.json": -time.Minute, "out/model.pt": time.Minute} {
		p.write(name, "mine")
		must(t, os.Chtimes(filepath.Join(p.dir, name), time.Time{}, r.job.SubmittedAt.Add(age)))
	}
	p.wantDisplaced(r.fetch(backedUp), "out/config.json", "job")
	p.has("out/config.json:mine out/model.pt:mine")
}

func TestBackupPrefersTheRunWithTheNewestModel(t *testing.T) {
	p := newMirror(t)
	long, quick := p.start(100, "out/best.pt", "real", "out/last.pt", "real"), p.start(50, "out/best.pt", "toy", "out/last.pt", "toy")
	quick.fetch()
	earlyBest := func(t *transfer) { t.results[1].Modified = quick.job.SubmittedAt.Add(-time.Second) }
	p.wantDisplaced(long.fetch(backedUp, earlyBest), "out/last.pt", "toy")
	p.has("out/best.pt:real out/last.pt:real")
}

func TestResultsThatALaterJobSupersedesCauseNoWarning(t *testing.T) {
	p := newMirror(t)
	first, second := p.start(1, "out/last.pt", "1"), p.start(2, "out/last.pt", "2")
	second.fetch()
	first.fetch()
	if warnings := p.start(3).warnings; warnings != "" {
		t.Errorf("rc suggests the older model: %s", warnings)
	}
}
