package fsm

import (
	"slices"

	"rcd/model"
)

// From feature level 5 on, a service on a drained host serves until it can move, or is the last
// work there. It moves before a pass, because on a busy cluster no device is free after one.

// beginLeaving makes moveLeaving consider the service of a job.
func (t *txn) beginLeaving(j *model.Job) {
	if s := t.servedBy(j); s != nil && !s.Leaving {
		row := *s
		row.Leaving = true
		t.services.put(row)
	}
}

// moveLeaving replaces the jobs of services on drained hosts whose time has come, and reports whether
// there was one. A pass must follow then, and also if one was pending.
func (t *txn) moveLeaving() (moved bool) {
	var leaving []string
	for name, s := range t.eachService {
		if s.Leaving {
			leaving = append(leaving, name)
		}
	}
	for _, name := range leaving {
		t.settleClaims()
		if t.leave(*t.services.get(name)) {
			moved = true
			t.settleEnds()
			t.settleKept()
		}
	}
	return moved
}

// leave is moveLeaving for one service.
func (t *txn) leave(s model.Service) (replaced bool) {
	j := t.jobs.get(s.Job)
	if t.servedBy(j) == nil || !j.State.Active() || t.agents.get(j.Host).Drain == nil {
		s.Leaving = false
		t.services.put(s)
		return false
	}
	free := t.freeElsewhere(&s)
	if free == nil && slices.ContainsFunc(t.LiveJobsOn(j.Host), t.isOtherWork) {
		return false
	}
	t.stopForDrain(j)
	t.startServiceWith(s, j.ID()+": "+t.mustJob(j.Number).KillBy, inheritance{from: j.Number, devices: free, matched: &s.Spec})
	return true
}

// freeElsewhere returns the devices on which the next job of a service could start now without
// delaying the reservation, or nil.
func (t *txn) freeElsewhere(s *model.Service) []string {
	next := t.newJob(&s.Spec, s.Identity)
	next.Number = t.meta.LastJob + 1
	n := t.needOf(&next, &needCache{})
	if n.gone != "" || n.gated() {
		return nil
	}
	next.Work = new(t.waiting(model.Work{}, n))
	free := t.sched.Choose(&next, t.UptimeMS())
	if slices.ContainsFunc(free, func(id string) bool { return !t.mayKeep(&next, id) }) {
		return nil
	}
	return free
}

// isOtherWork reports whether a job neither belongs to a service nor runs inside the job of one.
func (v *View) isOtherWork(j *model.Job) bool {
	if outer := v.jobs.get(j.Hold); outer != nil {
		j = outer
	}
	return j.Serves == nil
}
