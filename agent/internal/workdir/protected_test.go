package workdir

import (
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

// fail leaves a job that has not succeeded, with a checkpoint of that many units outside of its paths.
func (h *host) fail(job uint64, units int) {
	h.t.Helper()
	h.start(job, job, "out")
	h.write(job, "ckpt", units)
}

func TestAJobThatHasNotSucceededKeepsItsResultsForADayBelowTheReserve(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 10)
	h.fail(2, 20)
	h.fail(3, 30)
	h.squeeze(5)
	h.wantFiles("j-2/ckpt j-3/ckpt")
	h.squeeze(0)
	h.restart("boot 2")
	h.squeeze(0)
	h.wantFiles("j-2/ckpt j-3/ckpt")
	if !h.Full(t.Context(), h.Roots()[0], false) {
		t.Error("the host takes jobs without room")
	}
	low := h.LowDisk()
	if low == nil || low.Jobs != 0 || low.Protected == nil {
		t.Fatalf("the warning is %+v", low)
	}
	if p := low.Protected; p.Jobs != 2 || p.Bytes/unit != 50 || p.Largest[0].Job != 3 || p.Largest[0].Bytes/unit != 30 {
		t.Errorf("the warning names %+v", p)
	}
	if size := h.Count(t.Context(), 2); size.Files != 0 || size.Protected == nil || size.Protected.Bytes/unit != 20 {
		t.Errorf("the size is %+v, of which %+v is protected", size, size.Protected)
	}

	h.Ended(2, time.Now().Add(-model.ProtectedFor-time.Minute))
	h.squeeze(0)
	h.wantFiles("j-3/ckpt")
}

func TestProtectedResultsGoIfTheControllersHaveThem(t *testing.T) {
	h := newHost(t, 100)
	h.fail(1, 20)
	h.storePart(1, model.PartPaths, "out")
	h.storePart(1, model.PartRest, "out")
	h.squeeze(0)
	h.want("")
}

func TestAJobMayUseTheReserveBesideProtectedResults(t *testing.T) {
	h := newHost(t, 100*gibUnits)
	h.fail(1, 20)
	h.squeeze(2*gibUnits - 5)
	b := h.bundle(2, "a", 10)
	b.Claim = ClaimNone
	h.run(b, "a", 10)
	h.wantFiles("j-1/ckpt j-2/data")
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
