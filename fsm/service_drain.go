package fsm

import (
	"slices"

	"rcd/model"
)

// From feature level 5, a service on a drained host keeps serving until it can move or only
// services remain there. It moves before the scheduler runs, because a busy cluster has no free
// devices afterward.

// beginLeaving marks j's service as Leaving, so that moveLeaving tries to move it.
func (t *txn) beginLeaving(j *model.Job) {
	if s := t.servedBy(j); s != nil && !s.Leaving {
		row := *s
		row.Leaving = true
		t.services.put(row)
	}
}

// moveLeaving replaces the jobs of Leaving services that can or must move now, and reports whether
// any moved. The caller must run the scheduler if one moved or a pass was already pending.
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

// leave replaces one service's job if devices are free elsewhere, or if only services remain on the
// drained host.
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

// isOtherWork reports whether j is neither a service job nor running inside one.
func (v *View) isOtherWork(j *model.Job) bool {
	if outer := v.jobs.get(j.Hold); outer != nil {
		j = outer
	}
	return j.Serves == nil
}
