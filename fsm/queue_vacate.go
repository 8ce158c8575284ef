package fsm

import (
	"cmp"
	"iter"

	"rcd/model"
	"rcd/scheduler"
)

// A job normally claims devices only once all of them are free or preemptible. That is too late for
// a promised job, because the victims' grace periods would delay its start. Preemptible jobs on
// promised devices are therefore signaled without a claim, scheduler.StopAllowanceMS before the
// promised time.

// vacateAtMS returns the uptime at which to signal the victim on reserved device d, or 0 if no
// signal is needed. d.Victim must not be nil.
func (v *View) vacateAtMS(r *scheduler.Reservation, d *model.Device) int64 {
	if !r.Promise || r.UntilMS == 0 {
		return 0
	}
	if d.Victim.Stopping {
		return 0
	}
	// No signal is needed if the job reaches its time limit by the promised start.
	if d.FreeByMS != 0 && d.FreeByMS <= r.UntilMS && !d.Victim.Fetching {
		return 0
	}
	return max(r.UntilMS-scheduler.StopAllowanceMS, d.Victim.DueMS(v.settings.PreemptAfter()), 1)
}

// vacatesInTime reports whether preemption alone, regardless of j's time limit, can free j's
// devices by the promised start.
func (v *View) vacatesInTime(r *scheduler.Reservation, j *model.Job) bool {
	if !r.Promise || r.UntilMS == 0 || len(j.Devices) == 0 {
		return true
	}
	victim := v.devices.get(j.Devices[0]).Victim
	return victim != nil && max(v.UptimeMS(), victim.DueMS(v.settings.PreemptAfter()))+scheduler.StopAllowanceMS <= r.UntilMS
}

// dueToVacate yields each reserved device whose victim needs a signal, with the uptime at which to
// send it. r may be nil.
func (v *View) dueToVacate(r *scheduler.Reservation) iter.Seq2[*model.Device, int64] {
	return func(yield func(*model.Device, int64) bool) {
		if r == nil {
			return
		}
		for _, id := range r.Devices {
			d := v.devices.get(id)
			if d == nil || d.Victim == nil {
				continue
			}
			if atMS := v.vacateAtMS(r, d); atMS != 0 && !yield(d, atMS) {
				return
			}
		}
	}
}

// vacate signals the jobs that must begin stopping now for the promised job to start on time. It
// reports whether there were any.
func (t *txn) vacate() (signalled bool) {
	r := t.sched.Reservation()
	for d, atMS := range t.dueToVacate(r) {
		if atMS <= max(t.UptimeMS(), 1) {
			t.signalVictim(d, t.mustJob(r.Job))
			signalled = true
		}
	}
	return signalled
}

// stopsBy returns Device.FreeByMS for a device whose preemptible job begins to stop at the present
// uptime.
func (v *View) stopsBy(d *model.Device) int64 {
	if v.meta.Feature < levelQueue {
		return d.FreeByMS
	}
	atMS := v.UptimeMS() + v.stopMS(v.firstOn(d))
	return min(atMS, cmp.Or(d.FreeByMS, atMS))
}

// fetchesStoppably reports whether j's new lease can be preempted and begins by downloading files
// from another host (model.Lease.Fetches).
func (v *View) fetchesStoppably(j *model.Job, l *model.Lease) bool {
	if v.meta.Feature < levelLend || !l.Stoppable() {
		return false
	}
	if j.Rank > 0 {
		j = v.jobs.get(j.FirstRank())
	}
	return j.FetchFrom() != ""
}
