package fetch

import (
	"context"
	"testing"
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
