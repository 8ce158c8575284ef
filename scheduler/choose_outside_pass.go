package scheduler

import (
	"math"

	"rcd/model"
)

// Among returns the sorted devices that j would choose from ids, which must be on one host, or nil
// if too few match. It ignores device states, pauses and the queue. The job's selector must be
// valid.
func (s *Scheduler) Among(j *model.Job, ids []string) []string {
	t, ok := s.targetOf(j)
	if !ok {
		t = s.newTarget(j)
	}
	var slots []int
	for _, id := range ids {
		if slot, ok := s.fleet.slot(id); ok && t.matched.has(slot) {
			slots = append(slots, slot)
		}
	}
	if len(slots) < j.PerHost() {
		return nil
	}
	var chosen []string
	for _, slot := range s.fleet.byRank(s.pick(slots, j.PerHost())) {
		chosen = append(chosen, s.fleet.slots[slot].device.ID)
	}
	return chosen
}

// Choose returns the sorted free devices on which an unqueued job could start at uptime nowMS
// without delaying the reservation, or nil. A pending pass remains pending. The job's selector must
// be valid.
func (s *Scheduler) Choose(j *model.Job, nowMS int64) (chosen []string) {
	if s.fleet.free.empty() {
		return nil
	}
	s.nowMS = nowMS
	if s.PendingAt(nowMS) {
		s.updateReservation()
		s.reserve.reordered = true // the pass must still settle the promise
	}
	c := newClass(s.newTarget(j), s.classNeeds(j), s.users.of(j.Submitter))
	last := Turn{Key: math.MaxInt64}
	for _, slot := range s.choose(c, &band{edge: s.bandEdge(Runtime(j)), own: s.ownNeeded(c, OrderOf(j))}, last) {
		chosen = append(chosen, s.fleet.slots[slot].device.ID)
	}
	return chosen
}
