package fetch

import (
	"context"
	"testing"
	"time"

	"rcd/cmd/rc/internal/local/fetchplan"
)

func TestOnlyFinalLocalCopiesCountForAReceipt(t *testing.T) {
	lose := func(t *transfer) { t.copy = func(context.Context, []*result) {} }
	for name, c := range map[string]struct {
		change func(*transfer)
		want   bool
	}{
		"downloaded": {func(*transfer) {}, true},
		"running":    {running, false},
		"postponed":  {func(t *transfer) { t.Limit = 1 }, false},
		"missing":    {lose, false},
	} {
		var run *transfer
		newMirror(t).start(1, "out/model", "weights").fetch(c.change, func(t *transfer) { run = t })
		for _, r := range run.results {
			if got := run.localCopies()(r.File) != ""; !r.Mode.IsDir() && got != c.want {
				t.Errorf("%s: %s counts: %t, want %t", name, r.Path, got, c.want)
			}
		}
	}
}

func TestAStagedFileOrAnotherVersionDoesNotCountForAReceipt(t *testing.T) {
	var run *transfer
	newMirror(t).start(1, "model", "weights").fetch(func(t *transfer) { run = t })
	r := run.results[0]
	longer, newer := r.File, r.File
	longer.Bytes++
	newer.Modified = r.Modified.Add(time.Second)
	localCopy := run.localCopies()
	if same, longer, newer := localCopy(r.File), localCopy(longer), localCopy(newer); same == "" || longer != "" || newer != "" {
		t.Errorf("the local copies are %q, %q and %q, want only the first", same, longer, newer)
	}
	r.state = fetchplan.Staged // its move has failed
	if at := localCopy(r.File); at != "" {
		t.Errorf("the staged file %q counts", at)
	}
}
