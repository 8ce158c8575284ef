package sim

import (
	"cmp"
	"slices"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
)

// turns follows the placements of one entry, and computes the order of fair turns from the rule in
// docs/reference/queue.md.
type turns struct {
	*step
	held   map[string]int64 // devices by party, before the next placement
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
			t.held[party(l.Holder, l.Preemptible)] += int64(len(l.Devices))
		} else if j := s.now.Job(l.Jobs[0]); len(l.Devices) > 0 && j.Rank == 0 {
			t.queued = append(t.queued, j)
		}
	}
	for j := range s.now.AllQueued() {
		if j.Preempts != nil {
			t.held[partyOf(j)] += int64(len(j.Claim))
		}
	}
	for _, e := range s.events {
		if j := s.now.Job(e.Job); e.Kind == command.EventJobQueued && j != nil && !present(s.old, partyOf(j)) {
			s.since[partyOf(j)] = s.now.UptimeMS()
		}
	}
	return t
}

// end reads the waiting times from the table after an entry whose turns the checker cannot follow, because claims
// have no events. The oracle of package scheduler checks their order.
func (t *turns) end() {
	if !t.reordered {
		return
	}
	for _, j := range live(t.now) {
		if standing, ok := t.now.Standing(j.Submitter); ok {
			t.since[j.Submitter] = standing.SinceMS
		}
	}
}

// party returns who takes a turn: the preemptible jobs of a user take their own.
func party(user string, preemptible bool) string {
	if preemptible {
		return user + ", preemptible"
	}
	return user
}

func partyOf(j *model.Job) string { return party(j.Submitter, j.Preemptible) }

// present reports whether a party has queued jobs or devices.
func present(v *fsm.View, name string) bool {
	return slices.ContainsFunc(slices.Collect(v.AllQueued()), func(j *model.Job) bool { return partyOf(j) == name }) ||
		slices.ContainsFunc(v.Leases(), func(l *model.Lease) bool { return party(l.Holder, l.Preemptible) == name && len(l.Devices) > 0 })
}

// placed records that a job has got its devices on one host.
func (t *turns) placed(j *model.Job) {
	if j.Hold == 0 && len(j.Devices) > 0 {
		t.held[partyOf(j)] += int64(len(j.Devices))
		t.since[partyOf(j)] = t.now.UptimeMS()
		t.queued = slices.DeleteFunc(t.queued, func(other *model.Job) bool { return other == j })
	}
}

// ahead reports whether a has its turn before b.
func (t *turns) ahead(a, b *model.Job) bool {
	switch {
	case a.Preemptible != b.Preemptible:
		return b.Preemptible
	case !t.now.Settings().FairTurns || a.Submitter == b.Submitter:
		return t.before(a, b)
	case t.reordered && !a.Preemptible: // see end
		return false
	}
	levelsA, timeA := t.turn(a)
	levelsB, timeB := t.turn(b)
	if b.Large && t.aging != 0 && b.QueuedUptimeMS-int64(b.Priority)*t.aging <= timeA {
		return false // it waits from its submit, and a from its owner's last start
	}
	order := cmp.Or(cmp.Compare(levelsA, levelsB), cmp.Compare(timeA, timeB))
	if order < 0 != t.before(a, b) && order != 0 {
		t.w.count("order changed by turns")
	}
	if order != 0 {
		return order < 0
	}
	return t.before(a, b)
}

// turn returns the place of a job among those of all users. Levels count only without aging.
func (t *turns) turn(j *model.Job) (levels, timeMS int64) {
	priority := j.Priority // a job does not pass an earlier one of its owner
	for _, other := range t.queued {
		if partyOf(other) == partyOf(j) && t.before(other, j) {
			priority = min(priority, other.Priority)
		}
	}
	held, since := t.held[partyOf(j)], t.since[partyOf(j)]
	if t.aging == 0 {
		return held - int64(priority), since
	}
	return 0, max(j.QueuedUptimeMS-int64(j.Priority)*t.aging, since-int64(priority)*t.aging) + held*t.aging
}
