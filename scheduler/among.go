package scheduler

import "rcd/model"

// Among returns the devices of one host that a job would use if it had to choose from ids, sorted; nil if too
// few of them match. It ignores their state, the queue and pauses. The selector of the job must be valid.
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
