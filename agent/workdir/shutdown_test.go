package workdir

import "testing"

func TestADirectoryIsReusedAfterAShutdownButNotAfterAPowerCut(t *testing.T) {
	for _, orderly := range []bool{true, false} {
		h := newHost(t, 1000)
		b := h.bundle(1, "data", 1)
		_, err := h.Prepare(t.Context(), b)
		h.must(err)
		h.restart("next boot")
		if orderly {
			h.ShutDown(1)
		}
		b.Attempt++
		b.Lease++
		if prepared, err := h.Prepare(t.Context(), b); err != nil || prepared.Reused != orderly {
			t.Errorf("orderly: %v; reused: %v, error %v", orderly, prepared.Reused, err)
		}
	}
}
