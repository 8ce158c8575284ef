package scheduler

import "rcd/model"

// With Scheduler.Lend, all work that can be stopped uses reserved devices while it can still leave them in time: a
// preemptible job also if it fetches files, and a service that yields. A pass tries such a service a second time, in
// tierLent. fsm makes it a victim if it starts then, so that the reservation still counts its devices as open.

// YieldsWhenIdle reports whether a job is that of a service that can be lent reserved devices.
func YieldsWhenIdle(j *model.Job) bool { return j.Serves != nil && j.Serves.YieldAfterMS > 0 }

// Lends reports, in a call of place, whether the job gets reserved devices because it can be stopped.
func (s *Scheduler) Lends() bool { return s.lending }

// LeavesInTime reports whether a job that gets devices at an uptime can have its minimum runtime and its
// grace time before another one. afterMS is Scheduler.PreemptAfterMS.
func LeavesInTime(startMS, afterMS, untilMS int64) bool {
	return startMS+StartAllowanceMS+afterMS+StopAllowanceMS <= untilMS
}

// chooseLent returns the free devices on which the first job of a band would start if it were preemptible, or nil.
func (s *Scheduler) chooseLent(c *class, b *band, head Turn) []int {
	r := request{class: c, band: b, head: head, lent: true, later: s.holdsStoppable()}
	return s.chooseOn(&r)
}

// holdsStoppable is holds for work that can be stopped. Only a promise concerns it, and the reservation of a no-wait
// job: an ordinary job may get those devices in this entry, when the no-wait job has ended.
func (s *Scheduler) holdsStoppable() bool {
	r := &s.reserve
	return r.class != nil && (r.binds() || r.class.needs.role == noWait)
}

// canBeStopped reports whether a job that gets a promised device at an uptime can be stopped in time for the promise.
func (s *Scheduler) canBeStopped(r *request, startMS int64) bool {
	if !r.lent && r.class.needs.role != background {
		return false
	}
	if r.class.needs.only.source != "" && !s.Lend {
		return false
	}
	return s.reserve.binds() && LeavesInTime(startMS, s.PreemptAfterMS, s.reserve.untilMS)
}
