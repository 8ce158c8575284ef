package fetch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/local/staging"
)

func TestTheDeletionsOfAFailedJobGoToTheTrash(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/at-900/w", "1").fetch()
	r := p.start(2, "out/at-100/w", "2")
	r.failed, r.deleted = true, []string{"out/at-900", "out/at-900/w"}
	report := r.fetch()
	if p.read(report.Trash, "out/at-900/w") != "1" || report.TrashBytes != 1 {
		t.Errorf("the old checkpoint is not in the trash: %+v", report.Fetched)
	}
	if given := fmt.Sprint(p.start(3).given); given != "map[out/at-100/w:2]" {
		t.Errorf("the next job gets %s, want only the new checkpoint", given)
	}
	report.TrashBytes = largeTrash + 1
	if notes := report.Notes(); !strings.HasSuffix(notes[len(notes)-1].Line(), "rm -rf "+staging.TrashDir) {
		t.Errorf("the notes for a large trash are %q, want the command that empties it", notes)
	}
}

func binOf(age time.Duration) string {
	return "/" + time.Now().Add(-age).UTC().Format(binTime) + "-j-1"
}

func TestOnlyOldTrashExpires(t *testing.T) {
	const week = 7 * 24 * time.Hour
	bins := map[string]string{
		staging.TrashDir + binOf(week+time.Hour): "",
		staging.TrashDir + binOf(week-time.Hour): "1",
		staging.TrashDir + "/mine":               "1",
		staging.DisplacedDir + binOf(100*week):   "1",
	}
	p := newMirror(t)
	r := p.start(2)
	for bin := range bins {
		p.write(bin+"/file", "1")
	}
	r.fetch()
	for bin, want := range bins {
		if got := p.read(bin, "file"); got != want {
			t.Errorf("%s contains %q, want %q", bin, got, want)
		}
	}
}

func TestNothingIsRemovedWithoutARealBin(t *testing.T) {
	p := newMirror(t)
	p.start(1, "out/a", "1").fetch()
	const mine = "data/20200101T000000Z-x/a"
	p.write(mine, "mine")
	p.write(staging.TrashDir, "->../data")
	p.write(staging.DisplacedDir, "->../data")
	r := p.start(2, "plot", "2")
	r.deleted = []string{"out/a"}
	p.write("plot", "mine")
	var done *transfer
	r.fetch(forced, func(fetch *transfer) { done = fetch })
	p.has(mine + ":mine out/a:1 plot:mine")
	if done.err() == nil {
		t.Error("the fetch reports no error")
	}
}
