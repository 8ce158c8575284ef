package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// This file stores the state for fair_turns; package scheduler implements the ordering. A party
// (see scheduler.PartyOf) has a row in View.turns while it has queued jobs or devices. Deleting the
// row afterward loses nothing, because any new job's submission is later than the recorded start.
// metaRow stores which job holds the reservation.

// Standing returns the usage that determines a party's turn. The boolean reports whether fair_turns
// is on and the party has queued jobs or devices.
func (v *View) Standing(party string) (scheduler.Standing, bool) {
	row := v.turns.get(party)
	if row == nil {
		return scheduler.Standing{SinceMS: v.UptimeMS()}, false
	}
	return scheduler.Standing{SinceMS: row.SinceMS, Devices: row.Devices}, true
}

func (v *View) kept() scheduler.Kept {
	return scheduler.Kept{Job: v.meta.KeptJob, Standing: scheduler.Standing{SinceMS: v.meta.KeptSinceMS, Devices: v.meta.KeptDevices}}
}

// loadTurns loads the stored fair_turns state into a new scheduler.
func (v *View) loadTurns(s *scheduler.Scheduler) {
	if !v.settings.FairTurns {
		return
	}
	s.TakeTurns(v.settings.AgingMS, v.kept())
	for party, row := range v.turns.scan {
		s.SetSince(party, row.SinceMS)
	}
}

// use adds a lease's devices to its party's usage, or subtracts them if sign is -1. File transfer
// jobs and jobs inside a hold acquire no devices, so they do not use a turn.
func (t *txn) use(l *model.Lease, sign int) {
	party, n := scheduler.PartyOfLease(l)
	t.hold(party, n*sign)
}

// hold changes a party's device count by n. An increase uses the party's turn, which restarts its
// waiting time.
func (t *txn) hold(party string, n int) {
	if n == 0 {
		return
	}
	t.sched.Use(party, n)
	if !t.settings.FairTurns {
		return
	}
	was, _ := t.Standing(party)
	row := model.Turn{User: party, SinceMS: was.SinceMS, Devices: was.Devices + int64(n)}
	if n > 0 {
		row.SinceMS = t.UptimeMS()
		t.sched.SetSince(row.User, row.SinceMS)
	} else if row.Devices == 0 {
		t.mayLeave(row.User)
	}
	t.turns.put(row)
}

// awaitsTurn reports whether j is competing for devices or blocked by a gate. It excludes a job
// that is waiting for its other ranks to end, because their devices already keep the party's row
// alive.
func awaitsTurn(j *model.Job) bool { return j != nil && (j.InQueue() || j.Gated()) }

// queuedOf returns the number of jobs of a party that await their turn.
func (v *View) queuedOf(party string) int64 {
	user, slots := scheduler.UserOf(party)
	own := v.held.of(user)
	switch {
	case scheduler.IsBackground(party):
		return own[heldQueuedBackground]
	case slots:
		return own[heldQueuedSlots]
	}
	return own[heldQueued] - own[heldQueuedSlots] - own[heldQueuedBackground]
}

// noteTurn maintains the party's row when a job enters or leaves the queue. It is called for every
// job change, with a nil old for a new job.
func (t *txn) noteTurn(old, now *model.Job) {
	switch was := awaitsTurn(old); {
	case !t.settings.FairTurns || was == awaitsTurn(now):
	case was:
		t.mayLeave(scheduler.PartyOf(old))
	default:
		party := scheduler.PartyOf(now)
		standing, known := t.Standing(party)
		startsWaiting := !known || (old == nil && t.beginsToWait(party, 1))
		if startsWaiting {
			t.turns.put(model.Turn{User: party, SinceMS: t.UptimeMS(), Devices: standing.Devices})
			t.sched.SetSince(party, t.UptimeMS())
		}
	}
}

// beginsToWait reports whether a submission must restart the party's waiting time, because
// priorities are capped and the party has no other queued job. Otherwise, a priority above
// max_priority would backdate the job to the party's last start, ahead of other users. counted is 1
// if the table already contains the job or one that it replaces, and 0 otherwise.
func (v *View) beginsToWait(party string, counted int64) bool {
	return v.settings.PriorityLimit() < model.MaxPriority && v.settings.AgingMS != 0 && v.queuedOf(party) == counted
}

// capAt returns scheduler.Scheduler.PriorityCap for the setting max_priority.
func capAt(limit int8) func(*model.Job) int8 {
	return func(j *model.Job) int8 { return capped(j.Priority, j.AdminPriority, limit) }
}

func capped(priority int8, byAdmin bool, limit int8) int8 {
	if byAdmin {
		return priority
	}
	return min(priority, limit)
}

// mayLeave marks a party's row for possible deletion by settleTurns. Deletion is deferred so that a
// job retried in this entry keeps its party's standing.
func (t *txn) mayLeave(party string) {
	if n := len(t.leaving); n == 0 || t.leaving[n-1] != party {
		t.leaving = append(t.leaving, party)
	}
}

// settleTurns runs after an entry's last pass. It stores the reserving, promised and next-in-line
// jobs, and deletes the rows of parties with neither queued jobs nor devices.
func (t *txn) settleTurns() {
	kept := t.sched.Kept()
	t.meta.KeptJob, t.meta.KeptSinceMS, t.meta.KeptDevices = kept.Job, kept.SinceMS, kept.Devices
	t.meta.Promised, t.meta.InLine = t.sched.Promised(), t.sched.JobsInLine()
	for _, party := range t.leaving {
		if row := t.turns.get(party); row != nil && row.Devices == 0 && t.queuedOf(party) == 0 {
			t.turns.remove(party)
			t.sched.SetSince(party, 0)
		}
	}
	t.leaving = nil
}

// reviewTurns makes settleTurns examine all rows, after jobs were deleted.
func (t *txn) reviewTurns() { t.leaving = append(t.leaving, t.turns.tree.Keys()...) }

// adjustTurns rebuilds the scheduler if a settings change affects fair turns. was holds the
// previous settings.
func (t *txn) adjustTurns(was *model.Settings) {
	switch on := t.settings.FairTurns; {
	case on != was.FairTurns:
		t.rebuildTurns()
	case !on:
		return
	case was.AgingMS == t.settings.AgingMS && was.MaxPriority == t.settings.MaxPriority:
		return
	}
	t.sched = newScheduler(t.View)
}

// rebuildTurns rebuilds the queue indexes and, if fair_turns is on, the parties' rows. The
// reserving job keeps its reservation.
func (t *txn) rebuildTurns() {
	t.meta.KeptJob, t.meta.KeptSinceMS, t.meta.KeptDevices = 0, 0, 0
	t.queue.clear()
	t.lines.clear()
	for _, j := range t.jobsAt(&t.byState, int64(model.JobQueued)) {
		t.indexQueue(nil, j)
	}
	for _, row := range t.turns.all() {
		t.turns.remove(row.User)
	}
	if !t.settings.FairTurns {
		return
	}
	for _, row := range t.turnsOfRows() {
		t.turns.put(row)
	}
	if t.reservation == nil || t.reservation.Promise {
		return
	}
	// The reservation dates from the previous entry, so its job may have left the queue.
	if j := t.jobs.get(t.reservation.Job); j != nil && j.InQueue() {
		own, _ := t.Standing(j.Submitter)
		t.meta.KeptJob, t.meta.KeptSinceMS, t.meta.KeptDevices = j.Number, own.SinceMS, own.Devices
	}
}

// turnsOfRows derives the parties' rows from the leases and queued jobs. A party's last start is
// the time of its newest live lease or preempting claim.
func (v *View) turnsOfRows() (rows []model.Turn) {
	at := map[string]int{} // the index in rows; never iterated
	of := func(party string) *model.Turn {
		if _, ok := at[party]; !ok {
			at[party], rows = len(rows), append(rows, model.Turn{User: party})
		}
		return &rows[at[party]]
	}
	for _, l := range v.leases.scan {
		if party, n := scheduler.PartyOfLease(l); n > 0 {
			row := of(party)
			row.SinceMS, row.Devices = max(row.SinceMS, l.AcquiredUptimeMS), row.Devices+int64(n)
		}
	}
	for _, j := range v.jobsAt(&v.byState, int64(model.JobQueued)) {
		if awaitsTurn(j) {
			of(scheduler.PartyOf(j))
		}
		if j.Preempts != nil {
			row := of(scheduler.PartyOf(j))
			row.SinceMS, row.Devices = max(row.SinceMS, j.Preempts.AtMS), row.Devices+int64(len(j.Claim))
		}
	}
	return rows
}

// turns verifies the state of turns against the other rows, and against a scheduler that was built
// from them.
func (c *checker) turns(s *scheduler.Scheduler) {
	v := c.v
	var want []model.Turn
	reserved := uint64(0)
	if v.settings.FairTurns {
		want = v.turnsOfRows()
		if v.reservation != nil && !v.reservation.Promise {
			reserved = v.reservation.Job
		}
	}
	differs := func(w model.Turn) bool {
		row := v.turns.get(w.User)
		return row == nil || row.Devices != w.Devices || row.SinceMS < w.SinceMS || row.SinceMS > v.UptimeMS()
	}
	if v.turns.len() != len(want) || slices.ContainsFunc(want, differs) {
		c.found("the %d turns differ from the leases and the queue, which give %+v", v.turns.len(), want)
	}
	if v.kept() != s.Kept() || v.meta.KeptJob != reserved {
		c.found("%+v keeps the reservation of job %d, computed from the rows %+v", v.kept(), reserved, s.Kept())
	}
	if v.meta.Promised != s.Promised() {
		c.found("job %d has the promise, computed from the rows %d", v.meta.Promised, s.Promised())
	}
	if v.settings.FairTurns && v.meta.Feature < levelTurns {
		c.found("fair_turns is on at feature level %d", v.meta.Feature)
	}
}
