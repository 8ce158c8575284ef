package fsm

import (
	"cmp"
	"iter"

	"rcd/model"
	"rcd/scheduler"
)

// A job claims the devices of preemptible jobs only when its whole set is open. With a promise, that is too late:
// their grace time would delay the start. So preemptible jobs on its devices are signalled earlier, by the longest
// time to stop a job, with which the scheduler has computed that start.

// vacateAtMS returns the uptime at which the preemptible job on a device of a reservation is signalled, or 0.
func (v *View) vacateAtMS(r *scheduler.Reservation, d *model.Device) int64 {
	if !r.Promise || r.UntilMS == 0 {
		return 0
	}
	if d.Victim.Stopping {
		return 0
	}
	if d.FreeByMS != 0 && d.FreeByMS <= r.UntilMS && !d.Victim.Fetching { // its time limit ends it in time
		return 0
	}
	return max(r.UntilMS-scheduler.StopAllowanceMS, d.Victim.DueMS(v.settings.PreemptAfter()), 1)
}

// vacatesInTime reports whether a preemptible job does not need its time limit to end before a promised start.
func (v *View) vacatesInTime(r *scheduler.Reservation, j *model.Job) bool {
	if !r.Promise || r.UntilMS == 0 || len(j.Devices) == 0 {
		return true
	}
	victim := v.devices.get(j.Devices[0]).Victim
	return victim != nil && max(v.UptimeMS(), victim.DueMS(v.settings.PreemptAfter()))+scheduler.StopAllowanceMS <= r.UntilMS
}

// dueToVacate yields the devices of a reservation, which can be nil, with a vacateAtMS.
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

// vacate signals the preemptible jobs that are due for the promise. It reports whether there were any.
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

// stopsBy returns Device.FreeByMS for a device whose preemptible job begins to stop at the present uptime.
func (v *View) stopsBy(d *model.Device) int64 {
	if v.meta.Feature < levelQueue {
		return d.FreeByMS
	}
	atMS := v.UptimeMS() + v.stopMS(v.firstOn(d))
	return min(atMS, cmp.Or(d.FreeByMS, atMS))
}

// fetchesStoppably returns model.Lease.Fetches for the new lease of a job.
func (v *View) fetchesStoppably(j *model.Job, l *model.Lease) bool {
	if v.meta.Feature < levelLend || !l.Stoppable() {
		return false
	}
	if j.Rank > 0 {
		j = v.jobs.get(j.FirstRank())
	}
	return j.FetchFrom() != ""
}
