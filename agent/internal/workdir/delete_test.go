package workdir

import (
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
