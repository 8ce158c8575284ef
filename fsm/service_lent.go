package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A service with --yield-after that finds only reserved devices gets them with model.Lease.Lent. It is then a victim
// like a preemptible job, except that it sleeps instead of returning to the queue. It is an ordinary job again
// when none of its devices is reserved or claimed.

const levelLend = 6 // scheduler.Scheduler.Lend

// IsLent reports whether a job runs on devices that it has got although they were reserved, and can be stopped there.
func (v *View) IsLent(j *model.Job) bool {
	if j.Serves == nil || !j.State.Active() {
		return false
	}
	l := v.leases.get(j.Lease)
	return l != nil && l.Lent
}

// isStoppable reports whether a job with devices is stopped for another one that needs them.
func (v *View) isStoppable(j *model.Job) bool { return j.Preemptible || v.IsLent(j) }

// LentBy returns the job for which the devices of a job with IsLent are claimed or reserved, or nil.
func (v *View) LentBy(j *model.Job) *model.Job {
	if !v.IsLent(j) {
		return nil
	}
	if claimant := v.PreemptedFor(j); claimant != nil {
		return claimant
	}
	for _, id := range j.Devices {
		if r := v.reservationOf(id); r != nil && slices.Contains(r.Devices, id) {
			return v.jobs.get(r.Job)
		}
	}
	return nil
}

// sleepFor stops a service on lent devices for a queued job.
func (t *txn) sleepFor(s *model.Service, j *model.Job) {
	t.sleep(s, "it ran on reserved devices, and "+j.ID()+" of "+j.Submitter+" needs them", j.Number)
}

// staysLent reports whether a device of a lease is reserved or claimed after a pass, or its job is ending.
func staysLent(s *scheduler.Scheduler, l *model.Lease, device func(id string) *model.Device) bool {
	all := s.FurtherReservations()
	if r := s.Reservation(); r != nil {
		all = append(all, *r)
	}
	return slices.ContainsFunc(l.Devices, func(id string) bool {
		d := device(id)
		stopping := d.Victim != nil && d.Victim.Stopping
		if d.ClaimedBy != 0 || stopping {
			return true
		}
		return slices.ContainsFunc(all, func(r scheduler.Reservation) bool { return slices.Contains(r.Devices, id) })
	})
}

// endLoans makes ordinary jobs of the services whose devices are no longer reserved. It reports whether there was one.
func (t *txn) endLoans() (ended bool) {
	for _, s := range t.eachService {
		j := t.jobs.get(s.Job)
		if j == nil || !t.IsLent(j) || j.KillRequested {
			continue
		}
		row := *t.mustLease(j.Lease)
		if staysLent(t.sched, &row, t.mustDevice) {
			continue
		}
		row.Lent = false
		t.leases.put(row)
		t.changedVictims = append(t.changedVictims, row.Number)
		t.updatePermanent(j)
		ended = true
	}
	return ended
}

// endLoans is txn.endLoans in a trial.
func (t *trial) endLoans() (ended bool) {
	t.lent = slices.DeleteFunc(t.lent, func(l *model.Lease) bool {
		if !t.isLive(l) {
			return true
		}
		if staysLent(t.sched, l, t.device) {
			return false
		}
		t.update(l.Devices, func(d *model.Device) { d.Victim = nil })
		ended = true
		return true
	})
	return ended
}

// usesReserved reports whether a queued job can be stopped, and so can get reserved devices without a time limit.
func (v *View) usesReserved(j *model.Job) bool {
	return v.meta.Feature >= levelLend && (j.Preemptible || scheduler.YieldsWhenIdle(j))
}

// leavesInTime reports whether a job that starts now could be stopped before the start of a reservation.
func (v *View) leavesInTime(r *scheduler.Reservation) bool {
	return !r.Promise || r.UntilMS == 0 || scheduler.LeavesInTime(v.UptimeMS(), v.settings.PreemptAfter(), r.UntilMS)
}
