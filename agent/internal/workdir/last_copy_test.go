package workdir

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"rcd/internal/room"
	"rcd/model"
	"rcd/wire"
)

const gibUnits = 1 << 30 / unit

// start runs an attempt of a job of which all that it writes is kept. It has one unit of input.
func (h *host) start(job, lease uint64, paths ...string) {
	h.t.Helper()
	b := h.bundle(job, "input", 1)
	b.Lease, b.KeepsAll = lease, true
	b.Ref = model.JobRef{Job: job, Lease: lease}
	h.must(h.Unpack(h.t.Context(), b))
	h.Describe(b.Job, "ann", paths, "")
}

// train leaves jobs from 1 on that have succeeded with only a model of that many units, and no cache.
func (h *host) train(jobs uint64, units int) {
	h.t.Helper()
	for job := uint64(1); job <= jobs; job++ {
		h.start(job, job)
		h.write(job, "model", units)
		h.Succeeded(job)
	}
	h.ExpireInputs(h.t.Context(), time.Now())
	_, err := h.cache.Free(h.t.Context(), 1<<40, 0)
	h.must(err)
}

func (h *host) storePart(job uint64, part model.Part, paths ...string) {
	v, err := h.versionOf(h.t.Context(), h.dir(job), Selection{Paths: paths, Part: part})
	h.must(errors.Join(err, h.markStored(h.dir(job), v)))
}

func TestFilesOutsideOfThePathsStayAsLongAsTheOthers(t *testing.T) {
	for how, remove := range map[string]func(*host){
		"pressure": func(h *host) { h.squeeze(5 * gibUnits) },
		"expiry":   func(h *host) { h.ExpireInputs(h.t.Context(), time.Now()) },
	} {
		t.Run(how, func(t *testing.T) {
			h := newHost(t, 100*gibUnits)
			h.start(1, 1, "out")
			h.write(1, "out/log", 0)
			h.write(1, "run/model", 1)
			h.Succeeded(1)
			h.storePart(1, model.PartPaths, "out")
			remove(h)
			h.wantFiles("j-1/out/log j-1/run/model")
		})
	}
}

func TestStoredResultsGoOnlyWhenTheClusterHasConfirmed(t *testing.T) {
	h := newHost(t, 100*gibUnits)
	h.train(4, 3)
	responses := map[uint64]error{1: ErrNotStored, 3: context.DeadlineExceeded}
	h.Release = func(_ context.Context, job uint64, r wire.ResultsRelease) error {
		if len(h.removing) != 0 || r.Lease != job || job == 4 {
			t.Errorf("a request under the lock, of another lease or during an outage: job %d, %+v", job, r)
		}
		return responses[job]
	}
	for job := range uint64(4) {
		h.store(job + 1)
	}
	h.squeeze(5 * gibUnits)
	h.want("j-1 j-3 j-4")
	if low := h.LowDisk(); low == nil || low.Jobs != 3 {
		t.Errorf("the warning is %+v", low)
	}
	h.expire()
	h.want("j-3 j-4")
}

func TestAReleaseNamesTheLastRunAndTheRest(t *testing.T) {
	h := newHost(t, 100*gibUnits)
	for lease := range uint64(3) {
		h.start(1, lease+1, "out")
	}
	h.NotRun(1, 3)
	h.write(1, "ckpt", 1)
	h.storePart(1, model.PartPaths, "out")
	h.storePart(1, model.PartRest, "out")
	var got wire.ResultsRelease
	h.Release = func(_ context.Context, _ uint64, r wire.ResultsRelease) error { got = r; return nil }
	h.squeeze(5 * gibUnits)
	h.want("")
	if got != (wire.ResultsRelease{Lease: 2, Rest: true}) {
		t.Errorf("the request is %+v", got)
	}
}

func TestOnlyAJobWithoutAnotherHostTakesTheRoomOfAnOldLastCopy(t *testing.T) {
	for _, c := range []struct {
		claim Claim
		age   time.Duration
		fits  bool
	}{
		{ClaimNone, oldAfter + time.Hour, false},
		{ClaimOld, oldAfter - time.Hour, false},
		{ClaimLegacy, oldAfter - time.Hour, false},
		{ClaimOld, oldAfter + time.Hour, true},
	} {
		// On the large disk, the inputs would fit if they could use the reserve.
		for size, free := range map[int64]float64{100: 15, 100 * gibUnits: 2*gibUnits + 5} {
			h := newHost(t, size)
			h.train(2, 10)
			h.Ended(1, time.Now().Add(-c.age))
			h.squeeze(free)
			b := h.bundle(3, "inputs", 10)
			b.Claim = c.claim
			h.running.Store(b.Number, true)
			if err := h.Unpack(t.Context(), b); errors.As(err, new(*room.FullError)) == c.fits {
				t.Errorf("%+v on %d: %v", c, size, err)
			}
			h.Relieve(t.Context())
			h.want(map[bool]string{false: "j-1 j-2", true: "j-2 j-3"}[c.fits])
		}
	}
}

func TestAJobUsesTheReserveIfThatCostsNoLastCopy(t *testing.T) {
	h := newHost(t, 100*gibUnits)
	h.squeeze(2*gibUnits + 5)
	h.run(h.bundle(1, "a", 10), "a", 10)
	h.write(1, "model", 1)
	h.squeeze(gibUnits)
	b := h.bundle(2, "a", 10)
	b.Claim = ClaimNone
	h.run(b, "a", 10)
	h.wantFiles("j-1/model j-2/data")
}

func TestAnEarlierJobTakesTheRoomOfEarlierResults(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "ann", 1, 50)
	b := h.bundle(2, "a", 50)
	b.Claim = ClaimLegacy
	h.run(b, "a", 50)
	h.want("j-2")
}

func TestAHostWithAnOldLastCopyIsNotFull(t *testing.T) {
	h := newHost(t, 100)
	h.train(1, 10)
	h.squeeze(10.5)
	if !h.Full(t.Context(), h.Roots()[0], false) {
		t.Error("not full, although no job may delete the results")
	}
	h.Ended(1, time.Now().Add(-oldAfter-time.Hour))
	if h.Full(t.Context(), h.Roots()[0], true) {
		t.Error("full, so that no job comes as a last resort")
	}
}

func TestDeletionStopsUntilItsRoomHasCome(t *testing.T) {
	h := newHost(t, 100)
	h.train(4, 4)
	snapshot := func(dir string) (room.Disk, error) {
		disk, err := h.stat(dir)
		disk.Free.Bytes = 4 * unit
		return disk, err
	}
	for range 2 {
		h.Stat = snapshot
		h.squeeze(4)
		h.squeeze(4)
		h.want("j-2 j-3 j-4")
		if low := h.LowDisk(); low == nil || !low.Stalled {
			t.Errorf("the warning is %+v", low)
		}
		h.restart("boot 2")
	}
	h.squeeze(8)
	h.want("j-3 j-4")
}

func TestRoomThatComesWithASyncCounts(t *testing.T) {
	h := newHost(t, 100)
	h.train(4, 4)
	committed := room.Disk{Size: room.Space{Bytes: 100 * unit}, Free: room.Space{Bytes: 4 * unit}}
	h.Stat = func(string) (room.Disk, error) { return committed, nil }
	h.Sync = func(dir string) (err error) { committed, err = h.stat(dir); return err }
	h.squeeze(4)
	h.want("j-3 j-4")
}

func TestAFallbackIsSpareWhileItIsListedAndTheLeaderIsInContact(t *testing.T) {
	h := newHost(t, 100*gibUnits)
	h.train(3, 1)
	fallbacks := []model.OldDirectory{{Number: 1, Lease: 1}, {Number: 2, Lease: 2}}
	h.Keep(wire.Directories{Index: 1, Fallbacks: fallbacks})
	h.LeaderSilence = func() time.Duration { return time.Hour }
	h.squeeze(2*gibUnits - 1)
	h.LeaderSilence = func() time.Duration { return 0 }
	h.expire()
	h.want("j-1 j-2 j-3")
	h.Keep(wire.Directories{Index: 2, Fallbacks: fallbacks[1:]})
	h.squeeze(5 * gibUnits)
	h.want("j-1 j-3")
}

func TestExactlyTheSupersededDirectoriesGoAtOnce(t *testing.T) {
	h := newHost(t, 1000)
	for lease := range uint64(3) {
		h.must(h.setAside(h.dir(1)))
		h.start(1, lease+1)
	}
	h.start(2, 4)
	list := wire.Directories{Index: 1, Keep: []uint64{1}, Superseded: []model.OldDirectory{{Number: 1, Lease: 2}, {Number: 2, Lease: 4}}}
	sweep := func(generation uint64, want string) {
		t.Helper()
		list.Generation = generation
		h.generation.Store(generation)
		h.Keep(list)
		h.Sweep(t.Context(), time.Time{})
		h.want(want)
	}
	sweep(1, "j-1 j-2 old old")
	unpin := h.pin(h.dir(2))
	sweep(0, "j-1 j-2 old")
	unpin()
	sweep(0, "j-1 old")
	h.expire()
	if old, _ := filepath.Glob(h.Roots()[0] + "/old-*"); len(old) != 1 || readOrigin(old[0]).Lease != 1 {
		t.Errorf("left are %q, want the first attempt", old)
	}
}
