package scheduler

import "rcd/model"

// With Scheduler.Lend, any stoppable job may use reserved devices as long as it can be stopped in
// time. This includes preemptible jobs that fetch files, and services that yield when idle. A pass
// tries such a service a second time, in tierLent. If the service starts there, fsm marks it as a
// potential victim, so the reservation still counts its devices as open.

// YieldsWhenIdle reports whether j belongs to a service that gives up its devices when idle. Such a
// service may borrow reserved devices.
func YieldsWhenIdle(j *model.Job) bool { return j.Serves != nil && j.Serves.YieldAfterMS > 0 }

// Lends reports whether the job being placed is a service that borrows reserved devices. Call it
// from the place callback.
func (s *Scheduler) Lends() bool { return s.lending }

// LeavesInTime reports whether a job placed at uptime startMS can start, run for its guaranteed
// minimum afterMS (Scheduler.PreemptAfterMS), and be stopped by untilMS.
func LeavesInTime(startMS, afterMS, untilMS int64) bool {
	return startMS+StartAllowanceMS+afterMS+StopAllowanceMS <= untilMS
}

// chooseLent returns the free devices on which the first job of a band would start if it were
// preemptible, or nil.
func (s *Scheduler) chooseLent(c *class, b *band, head Turn) []int {
	r := request{class: c, band: b, head: head, lent: true, later: s.holdsStoppable()}
	return s.chooseOn(&r)
}

// holdsStoppable reports whether stoppable jobs must respect the reservation. They must if it is a
// promise. They also must if it belongs to a no-wait job, because that job ends within this Raft
// entry and an ordinary job may then take the devices.
func (s *Scheduler) holdsStoppable() bool {
	r := &s.reserve
	return r.class != nil && (r.binds() || r.class.needs.role == noWait)
}

// canBeStopped reports whether a job placed on a promised device at uptime startMS can be stopped
// before the promised start.
func (s *Scheduler) canBeStopped(r *request, startMS int64) bool {
	if !r.lent && r.class.needs.role != background {
		return false
	}
	if r.class.needs.only.source != "" && !s.Lend {
		return false
	}
	return s.reserve.binds() && LeavesInTime(startMS, s.PreemptAfterMS, s.reserve.untilMS)
}
