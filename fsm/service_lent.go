package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A service with --yield-after can borrow reserved devices if no others are free
// (model.Lease.Lent). It can then be preempted, but sleeps instead of returning to the queue. The
// loan ends, leaving an ordinary service job, once none of its devices is reserved or claimed.

const levelLend = 6 // scheduler.Scheduler.Lend

// IsLent reports whether j is a service job that runs on borrowed reserved devices and can be
// preempted.
func (v *View) IsLent(j *model.Job) bool {
	if j.Serves == nil || !j.State.Active() {
		return false
	}
	l := v.leases.get(j.Lease)
	return l != nil && l.Lent
}

// isStoppable reports whether a placed job can be preempted.
func (v *View) isStoppable(j *model.Job) bool { return j.Preemptible || v.IsLent(j) }

// LentBy returns the job that has claimed or reserved the devices that j borrowed, or nil.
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

// sleepFor puts a service on borrowed devices to sleep so that the queued job j can start.
func (t *txn) sleepFor(s *model.Service, j *model.Job) {
	t.sleep(s, "it ran on reserved devices, and "+j.ID()+" of "+j.Submitter+" needs them", j.Number)
}

// staysLent reports whether a loan continues after a scheduler pass, because one of the lease's
// devices is still reserved or claimed, or its job is stopping.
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

// endLoans clears Lease.Lent for services whose devices are no longer reserved, and reports whether
// any loan ended.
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

// endLoans mirrors txn.endLoans in a scheduling simulation.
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

// usesReserved reports whether a queued job can be preempted, and may therefore use reserved
// devices without a time limit.
func (v *View) usesReserved(j *model.Job) bool {
	return v.meta.Feature >= levelLend && (j.Preemptible || scheduler.YieldsWhenIdle(j))
}

// leavesInTime reports whether a job that starts now could be stopped before the start of a reservation.
func (v *View) leavesInTime(r *scheduler.Reservation) bool {
	return !r.Promise || r.UntilMS == 0 || scheduler.LeavesInTime(v.UptimeMS(), v.settings.PreemptAfter(), r.UntilMS)
}
