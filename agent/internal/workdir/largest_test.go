package workdir

import (
	"testing"
	"time"

	"rcd/wire"
)

func TestTheLargestJobIsSearchedAgainOnceMoreThanItsSizeIsWritten(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "ann", 1, 30)
	disk, err := h.disk(h.Roots()[0])
	h.must(err)
	r := h.newRelief(t.Context(), disk)
	for written, want := range map[int64]uint64{4: 7, 6: 1} {
		last := largest{
			job:  &wire.JobBytes{Job: 7, Bytes: 5 * unit},
			free: r.disk.Free.Bytes + written*unit,
			next: time.Now().Add(time.Hour),
		}
		if got := r.findLargest(t.Context(), last).job; got == nil || got.Job != want {
			t.Errorf("after %d units were written, the largest job is %+v, want j-%d", written, got, want)
		}
	}
}
