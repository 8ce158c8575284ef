package fsm

import (
	"slices"

	"rcd/model"
)

// applyAtOnce opens or closes GateAtOnce so that the number of unblocked members matches the
// array's concurrency limit. After the limit is lowered, excess running members continue, but are
// blocked if they return to the queue.
func (t *txn) applyAtOnce(s *model.ArraySummary) {
	room := s.AtOnce - (s.Queued + s.Running - s.Limited)
	if s.AtOnce == 0 {
		room = s.Limited
	}
	if room < 0 && s.Queued > s.Limited && s.AtOnceChanged {
		t.holdBack(s.Number, -room)
	}
	for range min(s.Limited, room) {
		t.openGate(t.nextLimited(s), model.GateAtOnce)
		s.Limited--
	}
}

// holdBack blocks up to n queued array members at GateAtOnce, highest number first.
func (t *txn) holdBack(array uint64, n int) {
	for _, j := range slices.Backward(t.ArrayMembers(array)) {
		if j.State != model.JobQueued || j.Gates&model.GateAtOnce != 0 {
			continue
		}
		if len(j.Claim) > 0 {
			t.dropClaim(j)
		}
		row := *t.mustJob(j.Number)
		row.Gates |= model.GateAtOnce
		t.putJob(row)
		if n--; n == 0 {
			return
		}
	}
}
