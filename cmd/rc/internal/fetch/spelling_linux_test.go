package fetch

import (
	"strings"
	"testing"

	"rcd/internal/testing/exfat"
)

// fetchAndWarn runs a fetch and returns its spellingWarnings, one per line.
func (r *run) fetchAndWarn(disturb ...func(*transfer)) string {
	var done *transfer
	r.fetch(append(disturb, func(t *transfer) { done = t })...)
	done.to = newDestination(r.t.Context(), r.openRoot(), done.ledger)
	done.report.Directory, done.report.here = r.dir, r.dir
	return strings.Join(done.spellingWarnings(), "\n")
}

func TestADiskThatIgnoresCaseCausesAWarningAndLosesNothing(t *testing.T) {
	disk := exfat.Disk(t)
	if disk == "" {
		return
	}
	p := newMirror(t)
	p.dir = disk
	p.write("Results/mine", "mine")
	warnings := p.start(1, "results/a", "1", "results/b", "1").fetchAndWarn()
	if strings.Count(warnings, `wrote "results", which this disk treats as your "Results"`) != 1 {
		t.Errorf("got %q, want one warning about Results", warnings)
	}
	p.has("Results/a:1 Results/b:1 Results/mine:mine")

	p.shell("mv Results other; mv other results")
	next := p.start(2, "results/Mine", "2")
	if next.given["results/a"] != "1" {
		t.Errorf("after the rename, the job received %v", next.given)
	}
	if warnings := next.fetchAndWarn(); !strings.Contains(warnings, `"results/mine"`) {
		t.Errorf("got %q, want a warning about results/mine", warnings)
	}
	p.has("j-2/results/Mine:2 results/a:1 results/b:1 results/mine:mine")

	p.shell("rm -r j-2 results")
	p.start(3, "out/Model", "3").fetch()
	info, err := p.openRoot().Stat("out/Model")
	must(t, err)
	renamed := p.start(4, "out/model", "3")
	renamed.deleted = []string{"out/Model"}
	// A rename keeps the time and mode, so the fetch does not write the file again.
	renamed.fetch(func(t *transfer) { t.results[1].Modified, t.results[1].Mode = info.ModTime(), info.Mode() })
	p.has("out/Model:3")
}

func TestADiskThatDistinguishesCaseCausesNoWarning(t *testing.T) {
	p := newMirror(t)
	p.write("Results/mine", "mine")
	if warnings := p.start(1, "results/a", "1").fetchAndWarn(); warnings != "" {
		t.Error(warnings)
	}
	renamed := p.start(2, "results/A", "1")
	renamed.deleted = []string{"results/a"}
	renamed.fetch()
	p.has("Results/mine:mine results/A:1")
}
