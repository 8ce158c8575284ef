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

func TestTheLargestJobIsReportedWithTheLocationOfItsFiles(t *testing.T) {
	for name, c := range map[string]struct {
		inVolumes, elsewhere       int64
		wantOutside, wantInVolumes bool
	}{
		"job directory": {inVolumes: 10, elsewhere: 20},
		"volumes":       {inVolumes: 50, elsewhere: 40, wantOutside: true, wantInVolumes: true},
		"elsewhere":     {inVolumes: 40, elsewhere: 50, wantOutside: true},
	} {
		h := newHost(t, 100)
		h.finish(1, "ann", 1, 30)
		h.WrittenOutside = func(uint64) (inVolumes, elsewhere map[uint64]int64) {
			return map[uint64]int64{2: c.inVolumes * unit}, map[uint64]int64{2: c.elsewhere * unit}
		}
		disk, err := h.disk(h.Roots()[0])
		h.must(err)
		w := &watch{low: &wire.LowDisk{}}
		h.newRelief(t.Context(), disk).nameLargest(t.Context(), w)
		if w.low.Largest == nil || w.low.Outside != c.wantOutside || w.low.InVolumes != c.wantInVolumes {
			t.Errorf("%s: got %+v, want Outside %v and InVolumes %v", name, w.low, c.wantOutside, c.wantInVolumes)
		}
	}
}
