package workdir

import (
	"context"
	"testing"
	"time"

	"rcd/internal/room"
)

// finishAs creates a finished job of user whose directory contains only a result of the given size.
func (h *host) finishAs(job uint64, user string, units int) {
	h.finish(job, "key of "+user, 1, units)
	h.updateOrigin(job, func(o *origin) { o.Submitter = user })
	h.ExpireInputs(h.t.Context(), time.Now())
	_, err := h.cache.Free(h.t.Context(), 1<<40, 0)
	h.must(err)
}

func volumesOf(user string, units int64) VolumeSpace {
	return VolumeSpace{ByUser: map[string]room.Space{user: {Bytes: units * unit}}}
}

func TestOtherUsersVolumesDoNotCostRecentResults(t *testing.T) {
	for name, c := range map[string]struct {
		results []int // sizes of bob's results, oldest first, on a disk of 100 units
		age     time.Duration
		volumes VolumeSpace
		want    string
		atRisk  int
	}{
		"a larger volume":        {results: []int{5}, volumes: volumesOf("ann", 80), want: "j-1"},
		"almost seven days old":  {results: []int{5}, age: oldAfter - time.Hour, volumes: volumesOf("ann", 80), want: "j-1"},
		"an unmeasured volume":   {results: []int{5}, volumes: VolumeSpace{Unmeasured: []string{"ann"}}, want: "j-1"},
		"an incomplete listing":  {results: []int{5}, volumes: VolumeSpace{Incomplete: true}, want: "j-1"},
		"no volumes":             {results: []int{5}, atRisk: 1},
		"a smaller volume":       {results: []int{5}, volumes: volumesOf("ann", 4), atRisk: 1},
		"his own volume":         {results: []int{5}, volumes: volumesOf("bob", 70), atRisk: 1},
		"his own, unmeasured":    {results: []int{5}, volumes: VolumeSpace{Unmeasured: []string{"bob"}}, atRisk: 1},
		"over seven days old":    {results: []int{5}, age: oldAfter + time.Hour, volumes: volumesOf("ann", 80), atRisk: 1},
		"over a tenth":           {results: []int{11}, volumes: volumesOf("ann", 70), atRisk: 1},
		"over a tenth, together": {results: []int{4, 4, 4}, volumes: volumesOf("ann", 70), want: "j-2 j-3", atRisk: 1},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.Volumes = func(context.Context, room.Disk, []string) VolumeSpace { return c.volumes }
			for i, units := range c.results {
				h.finishAs(uint64(i+1), "bob", units)
			}
			if c.age != 0 {
				h.Ended(1, time.Now().Add(-c.age))
			}
			h.squeeze(15)
			atRisk := 0
			if low := h.LowDisk(); low != nil {
				atRisk = low.Jobs
			}
			if atRisk != c.atRisk {
				t.Errorf("the warning counts %d jobs, want %d", atRisk, c.atRisk)
			}
			h.squeeze(7)
			h.want(c.want)
		})
	}
}

func TestTheOwnerOfAVolumeLosesResultsInstead(t *testing.T) {
	h := newHost(t, 100)
	h.Volumes = func(context.Context, room.Disk, []string) VolumeSpace { return volumesOf("ann", 70) }
	h.finishAs(1, "bob", 8)
	h.finishAs(2, "ann", 4)
	h.squeeze(7)
	h.want("j-1")
}

func TestAVolumeThatGrowsDuringCleanupCounts(t *testing.T) {
	h := newHost(t, 100)
	h.finishAs(1, "bob", 5)
	volumes := volumesOf("ann", 1)
	h.Volumes = func(context.Context, room.Disk, []string) VolumeSpace { return volumes }
	// Sync runs after cleanup has selected bob's results for eviction, and before it deletes them.
	h.Sync = func(string) error {
		volumes = volumesOf("ann", 80)
		return nil
	}
	h.squeeze(7)
	h.want("j-1")
}
