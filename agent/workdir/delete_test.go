package workdir

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"

	"rcd/wire"
)

// fail leaves a job that has not succeeded, with a checkpoint of that many units outside of its paths.
func (h *host) fail(job uint64, units int) {
	h.t.Helper()
	h.start(job, job, "out")
	h.write(job, "ckpt", units)
}

// Delete carries out a single order.
func (h *host) Delete(ctx context.Context, order wire.DeleteOrder) (state string, freed int64) {
	h.DeleteAll(ctx, []wire.DeleteOrder{order}, h.Release, func(s string, n int64) { state, freed = s, n })
	return state, freed
}

func TestAPageDeletesEachDirectoryOnlyAfterItsNotice(t *testing.T) {
	const jobs, foreign, needed, neededLater = 2*deleteGroup + 1, 2, 3, deleteGroup + 1
	h := newHost(t, 1000)
	var orders []wire.DeleteOrder
	for job := uint64(1); job <= jobs; job++ {
		h.fail(job, 1)
		orders = append(orders, wire.DeleteOrder{Directory: job, Owner: readOrigin(h.dir(job)).Owner})
	}
	orders[foreign-1].Owner = "another"
	h.Keep(wire.Directories{Index: 1, Keep: []uint64{needed}})
	var noticed [jobs + 1]bool
	release := func(_ context.Context, job uint64, _ wire.ResultsRelease) error {
		noticed[job] = isDir(h.dir(job))
		if job == neededLater {
			h.Keep(wire.Directories{Index: 2, Keep: []uint64{needed, neededLater}})
		}
		return errors.New("no quorum")
	}
	var job uint64
	h.DeleteAll(t.Context(), orders, release, func(state string, _ int64) {
		job++
		want := cmp.Or(map[uint64]string{foreign: wire.DeletionNothing, needed: wire.DeletionInUse, neededLater: wire.DeletionInUse}[job], wire.DeletionDone)
		if exists := isDir(h.dir(job)); state != want || exists == (want == wire.DeletionDone) {
			t.Errorf("job %d: %s, and exists is %v; want %s", job, state, exists, want)
		}
		if want := job != foreign && job != needed; noticed[job] != want {
			t.Errorf("job %d: a notice before the deletion is %v, want %v", job, noticed[job], want)
		}
	})
	if job != jobs {
		t.Errorf("got %d outcomes, want %d", job, jobs)
	}
}

func TestADeletionRemovesAllAttemptsOfOneJobUnlessTheyAreNeeded(t *testing.T) {
	h := newHost(t, 100)
	h.fail(1, 5)
	h.must(h.setAside(h.dir(1)))
	h.fail(1, 10)
	h.fail(2, 1)
	order := wire.DeleteOrder{Directory: 1, Owner: readOrigin(h.dir(1)).Owner, Admin: true}
	deletes := func(order wire.DeleteOrder, want string, units int64, left string) {
		t.Helper()
		if state, freed := h.Delete(t.Context(), order); state != want || freed/unit != units {
			t.Errorf("%+v: %s with %d units, want %s with %d", order, state, freed/unit, want, units)
		}
		h.want(left)
	}
	deletes(wire.DeleteOrder{Directory: 1, Owner: "another"}, wire.DeletionNothing, 0, "j-1 j-2 old")
	h.Keep(wire.Directories{Index: 1, Keep: []uint64{1}})
	deletes(order, wire.DeletionInUse, 0, "j-1 j-2 old")
	h.Keep(wire.Directories{Index: 2})
	deletes(order, wire.DeletionDone, 17, "j-2")
	deletes(order, wire.DeletionNothing, 0, "j-2")
	if gone, ok := h.Deleted(Job{Cluster: "c", Number: 1}, "box", true); !ok || !strings.Contains(gone.Message, causeAdmin.text()) {
		t.Errorf("a copy gets %+v, %v", gone, ok)
	}
}
