package sim

import (
	"cmp"
	"slices"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
)

// turns follows the placements of one entry, and computes the order of fair turns from the rule in
// docs/share/queue.md.
type turns struct {
	*step
	held   map[string]int64 // devices by user, before the next placement
	queued []*model.Job     // before the next placement
}

// beginTurns returns the state before the first placement of the entry, which follow its commands.
func (s *step) beginTurns() *turns {
	t := &turns{step: s, held: map[string]int64{}}
	if s.w.newCluster() && s.now.LastJob() > 0 && !s.now.Settings().FairTurns {
		s.fail("a new cluster has no fair turns")
	}
	if !s.now.Settings().FairTurns || s.changed == 0 {
		return t
	}
	t.queued = slices.Collect(s.now.Queued())
	for _, l := range s.now.Leases() {
		if s.old.Lease(l.Number) != nil {
			t.held[l.Holder] += int64(len(l.Devices))
		} else if j := s.now.Job(l.Jobs[0]); len(l.Devices) > 0 && j.Rank == 0 {
			t.queued = append(t.queued, j)
		}
	}
	for _, e := range s.events {
		if j := s.now.Job(e.Job); e.Kind == command.EventJobQueued && j != nil && !present(s.old, j.Submitter) {
			s.since[j.Submitter] = s.now.UptimeMS()
		}
	}
	return t
}

// present reports whether a user has queued jobs or devices.
func present(v *fsm.View, user string) bool {
	return len(v.Jobs(fsm.JobFilter{Submitter: user, State: new(model.JobQueued)})) > 0 ||
		slices.ContainsFunc(v.Leases(), func(l *model.Lease) bool { return l.Holder == user && len(l.Devices) > 0 })
}

// placed records that a job has got its devices on one host.
func (t *turns) placed(j *model.Job) {
	if j.Hold == 0 && len(j.Devices) > 0 {
		t.held[j.Submitter] += int64(len(j.Devices))
		t.since[j.Submitter] = t.now.UptimeMS()
		t.queued = slices.DeleteFunc(t.queued, func(other *model.Job) bool { return other == j })
	}
}

// ahead reports whether a has its turn before b.
func (t *turns) ahead(a, b *model.Job) bool {
	if !t.now.Settings().FairTurns || a.Submitter == b.Submitter {
		return t.before(a, b)
	}
	levelsA, timeA := t.turn(a)
	levelsB, timeB := t.turn(b)
	order := cmp.Or(cmp.Compare(levelsA, levelsB), cmp.Compare(timeA, timeB))
	if order < 0 != t.before(a, b) && order != 0 {
		t.w.count("order changed by turns")
	}
	return order < 0 || order == 0 && t.before(a, b)
}

// turn returns the place of a job among those of all users. Levels count only without aging.
func (t *turns) turn(j *model.Job) (levels, timeMS int64) {
	priority := j.Priority // a job does not pass an earlier one of its owner
	for _, other := range t.queued {
		if other.Submitter == j.Submitter && t.before(other, j) {
			priority = min(priority, other.Priority)
		}
	}
	held, since := t.held[j.Submitter], t.since[j.Submitter]
	if t.aging == 0 {
		return held - int64(priority), since
	}
	return 0, max(j.QueuedUptimeMS-int64(j.Priority)*t.aging, since-int64(priority)*t.aging) + held*t.aging
}
