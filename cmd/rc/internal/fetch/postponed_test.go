package fetch

import (
	"slices"
	"testing"
	"time"

	"rcd/cmd/rc/internal/local/mirror"
)

func TestPostponedResultsAreNotForgottenForThoseOfAParallelJob(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}} {
		p := newMirror(t)
		runs := []*run{p.start(1), p.start(2)}
		runs[0].wrote["out/runs/a"], runs[1].wrote["out/runs/a"] = "the older one", "the newer version"
		for _, i := range order {
			runs[i].fetch(tooLarge)
		}
		runs[1].fetch()
		if got := p.start(3).unfetched; !slices.Equal(got, []string{"j-1"}) {
			t.Errorf("postponed in the order %v: reminded of %v, want j-1", order, got)
		}
		changed := map[string]time.Time{"out/runs/a": time.Unix(1, 0)}
		must(t, mirror.View(p.dir, func(record *mirror.Record) error {
			record.DropFetched(mirror.JobOf(&runs[0].job), changed)
			return nil
		}))
		if len(changed) == 0 {
			t.Error("the file of j-2 counts as that of j-1")
		}
		runs[0].fetch()
		if slices.Contains(p.start(4).unfetched, "j-1") {
			t.Error("the reminder remains after j-1 was fetched")
		}
	}
}

func TestForceDownloadsWhatARepeatedFetchLeftOut(t *testing.T) {
	for name, partly := range map[string]func(*transfer){"postponed": tooLarge, "unrequested": only("out/a")} {
		p := newMirror(t)
		r := p.start(1)
		r.wrote["logs/a"], r.wrote["out/a"], r.wrote["out/b"] = "log", "config", "the weights"
		p.write("logs/a", "a conflict")
		r.fetch() // sets logs aside, and downloads everything
		p.shell("rm -r out")
		p.start(2) // forgets the deleted outputs, so that a part of out is set aside
		r.fetch(partly)
		r.fetch(forced)
		if got := p.contents(); got["out/a"] != "config" || got["out/b"] != "the weights" {
			t.Errorf("with out/b %s, --force left %v", name, got)
		}
	}
}
