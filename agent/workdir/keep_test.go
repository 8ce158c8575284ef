package workdir

import (
	"testing"
	"time"

	"rcd/wire"
)

// expire removes all directories that are neither needed nor unfetched.
func (h *host) expire() { h.Sweep(h.t.Context(), time.Now().Add(time.Hour)) }

// retried makes the directories of jobs that look as if a retry followed.
func (h *host) retried(jobs ...uint64) {
	h.t.Helper()
	for _, job := range jobs {
		b := h.bundle(job, "a", 1)
		b.Retries = true
		h.run(b, "a", 1)
	}
}

func newHostOnTmpfs(t *testing.T, units int64) *host {
	h := &host{t: t, base: onTmpfs(t), units: units}
	h.restart("boot 1")
	return h
}

func TestTheListReplacesTheGuesses(t *testing.T) {
	h := newHostOnTmpfs(t, 1000)
	h.retried(1, 2, 3, 4)
	h.expire()
	h.want("j-1 j-2 j-3 j-4")

	h.Ended(1, time.Now().Add(-30*24*time.Hour))
	h.Keep(wire.Directories{Index: 5, Keep: []uint64{1}, Uploads: []wire.Upload{{Directory: 2}, {Directory: 3, Failed: true}}})
	h.Keep(wire.Directories{Index: 4})
	h.expire()
	h.want("j-1 j-2")
}

func TestAnEndedAttemptStaysUntilAListKnowsOfItsEnd(t *testing.T) {
	h := newHostOnTmpfs(t, 1000)
	h.retried(1, 2, 3)
	h.Keep(wire.Directories{Index: 5})
	h.unacked.Store(uint64(1), true)
	h.Acked(2, 7)
	h.Acked(3, 5) // the list has overtaken the ack
	h.Keep(wire.Directories{Index: 6})
	h.expire()
	h.want("j-1 j-2")
	h.Keep(wire.Directories{Index: 7})
	h.expire()
	h.want("j-1")
}

func TestTheListOutlivesTheAgent(t *testing.T) {
	h := newHostOnTmpfs(t, 1000)
	h.retried(1, 2, 3, 4)
	h.Keep(wire.Directories{Index: 5, Keep: []uint64{1}})
	h.Acked(2, 6)
	h.must(h.SaveList())
	h.Ended(3, time.Now())
	h.Acked(3, 7)
	h.restart("boot 1")
	h.expire()
	h.want("j-1 j-2 j-3 j-4") // a job may have come to need it
	h.squeeze(0)
	h.wantFiles("j-1/data j-2/data j-3/data")
	h.Keep(wire.Directories{Index: 7, Keep: []uint64{2}})
	h.expire()
	h.want("j-2")
}

func TestAListIsValidForOneGeneration(t *testing.T) {
	h := newHostOnTmpfs(t, 1000)
	h.retried(1, 2, 3)
	h.Finished(1)
	h.Keep(wire.Directories{Index: 500, Keep: []uint64{1}})
	h.Acked(3, 501)
	h.generation.Store(1)
	h.expire()
	h.want("j-1 j-2 j-3") // its leader may be too old to send a list
	h.Keep(wire.Directories{Generation: 1, Index: 5, Keep: []uint64{2}})
	h.expire()
	h.want("j-2")
}
