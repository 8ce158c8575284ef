package workdir

import "testing"

func TestADiskIsFullOnlyIfNoJobFitsAndUntilItHasAMargin(t *testing.T) {
	h := newHost(t, 100)      // a tenth must stay free
	h.finish(1, "ann", 12, 3) // too large for the cache
	h.running.Store(uint64(1), true)
	full := false
	for _, step := range []struct {
		free float64
		want bool
	}{{11.5, false}, {9, true}, {11.5, true}, {14, false}, {11.5, false}, {9, true}} {
		h.squeeze(step.free)
		if full = h.Full(t.Context(), h.Roots()[0], full); full != step.want {
			t.Errorf("with %v free: full is %v", step.free, full)
		}
	}
	h.running.Delete(uint64(1))
	if h.Full(t.Context(), h.Roots()[0], false) {
		t.Error("full, although deleting the inputs of a finished job would free enough space")
	}
	h.squeeze(9) // takes the inputs
	h.squeeze(9)
	if !h.Full(t.Context(), h.Roots()[0], false) {
		t.Error("not full, although only unfetched results are left")
	}
}
