package filecopy

import (
	"strings"
	"testing"
)

func TestNoClobberKeepsEveryLocalFile(t *testing.T) {
	src := t.TempDir()
	write(t, src+"/data/labels", "the job's", 0o644)
	write(t, src+"/data/equal", "same", 0o644)
	write(t, src+"/data/new", "new", 0o644)
	for _, c := range []struct{ from, to, local string }{
		{"/data", ".", "mine"},
		{"/data", ".", "same size"},
		{"/data/labels", "data", "mine"},
		{"/data/labels", "data/labels", "same size"},
		{"/data/l*", "data", "mine"},
	} {
		t.Chdir(t.TempDir())
		write(t, "data/labels", c.local, 0o600)
		write(t, "data/equal", "same", 0o600)
		var notes []string
		o := noting(&notes)
		o.NoClobber = true
		r := mustCopy(t, "pull", src+c.from, c.to, o)
		wantText(t, "data/labels", c.local)
		if c.from == "/data" {
			wantText(t, "data/new", "new")
		}
		if r.Kept != 1 || len(notes) != 1 || !strings.Contains(notes[0], "data/labels,") {
			t.Errorf("%+v: got %+v and %q, want only data/labels to be reported", c, r, notes)
		}
	}
}
