package workdir

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"rcd/internal/room"
	"rcd/wire"
)

// fill simulates another program that fills the disk until only free units of space remain.
func (h *host) fill(free int64) {
	path := filepath.Join(h.base, "other")
	h.must(os.WriteFile(path, nil, 0o600))
	d, _ := h.stat("")
	h.must(os.Truncate(path, d.Free.Bytes-free*unit))
}

// denyRelease simulates controllers that have evicted one job's results: they answer a release
// request for that job with ErrNotStored.
func (h *host) denyRelease(evicted uint64) {
	h.Release = func(_ context.Context, job uint64, _ wire.ResultsRelease) error {
		if job == evicted {
			return ErrNotStored
		}
		return nil
	}
}

func TestADeniedReleaseSelectsAnotherVictim(t *testing.T) {
	for name, evict := range map[string]func(*relief, room.Space){
		"whole step": func(r *relief, goal room.Space) { r.freeLastCopies(t.Context(), goal, claimAll) },
		"selection": func(r *relief, goal room.Space) {
			if !r.evictVictims(t.Context(), goal, claimAll) || r.evictVictims(t.Context(), goal, claimAll) {
				t.Error("want exactly the first selection to be denied")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.train(2, 4)
			h.store(1)
			h.store(2)
			h.denyRelease(1)
			disk, _ := h.stat(h.Roots()[0])
			unlock, err := h.lockRemoval(t.Context())
			h.must(err)
			defer unlock()
			r := h.newRelief(t.Context(), disk)
			r.freeReclaimable(t.Context(), disk.HostReserve())
			h.fill(8)
			evict(r, disk.HostReserve())
			h.want("j-1")
		})
	}
}

// Each iteration fills the disk at a different point of an eviction pass: just before the pass
// first measures free space, then just before its second measurement, and so on.
func TestReplaceableDataGoesFirstWheneverTheDiskFillsUp(t *testing.T) {
	for moment, filled := 0, true; filled; moment++ {
		h := newHost(t, 100)
		h.train(3, 4)
		// Job 4 provides the replaceable data: its input is in both the cache and its directory.
		h.finish(4, "ann", 2, 0)
		h.store(2)
		h.store(3)
		h.denyRelease(2)
		h.fill(15)
		measurements := 0
		filled = false
		h.Stat = func(dir string) (room.Disk, error) {
			if measurements == moment {
				h.fill(3)
				filled = true
			}
			measurements++
			return h.stat(dir)
		}
		h.Relieve(t.Context())
		if !isDir(h.dir(1)) || !isDir(h.dir(2)) {
			t.Fatalf("a last copy was evicted when the disk filled up before measurement %d", moment)
		}
	}
}

func TestADeniedLastCopyStillGoesIfNothingElseCan(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 4)
	h.store(1)
	h.denyRelease(1)
	h.squeeze(8)
	h.want("")
}
