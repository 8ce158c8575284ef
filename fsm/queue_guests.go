package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A group member's preemptible job can claim devices from guests on the group's hosts. The claim is
// stored in model.Device.AwaitedBy and does not block ordinary jobs, so only a scheduler pass may
// start the job. The claim ends if another job takes a device, or if all devices are free and the
// pass still does not start the job.

const levelMembersFirst = 6 // scheduler.Scheduler.MembersFirst

// isGuest reports whether j is a non-member's preemptible job on a group's host
// (model.Victim.Guest).
func (v *View) isGuest(j *model.Job, host string) bool {
	g := v.GroupOf(host)
	return v.meta.Feature >= levelMembersFirst && j.Preemptible && g != nil && !g.Has(j.Account())
}

// noteGuests makes settleClaims recheck all preemptible jobs and their claims. Call it when the
// groups or the feature level change, because isGuest depends on both.
func (t *txn) noteGuests() {
	if t.meta.Feature < levelMembersFirst {
		return
	}
	for _, l := range t.leases.scan {
		if l.Preemptible {
			t.changedVictims = append(t.changedVictims, l.Number)
		}
	}
	for j := range t.claimants {
		if j.Preemptible {
			t.changedClaims = append(t.changedClaims, j.Number)
		}
	}
}

// mayEvict reports whether a preemptible job may stop the job on a device, or wait for its end.
func (v *View) mayEvict(j *model.Job, d *model.Device) bool {
	if v.meta.Feature < levelMembersFirst || d.Victim == nil || !d.Victim.YieldsToMembers() {
		return false
	}
	return v.accessOf(j, d.Host) == model.AccessOwn
}

// isLostTo reports whether preemptible job j has lost claimed device d, because another job took
// the device or j would now be a guest on its host.
func (v *View) isLostTo(j *model.Job, d *model.Device) bool {
	if d.ClaimedBy != 0 {
		return true
	}
	if d.Lease != 0 && !v.mayEvict(j, d) {
		return true
	}
	return v.accessOf(j, d.Host) == model.AccessBorrowed
}

// dropAwaited drops preemptible jobs' failed claims after a simulated pass, and reports whether it
// dropped any.
func (t *trial) dropAwaited() (dropped bool) {
	for _, number := range takeAll(&t.awaiting) {
		j := t.jobs[number]
		if j == nil || j.Preempts == nil {
			continue
		}
		lost := slices.ContainsFunc(j.Claim, func(id string) bool { return t.v.isLostTo(j, t.device(id)) })
		waits := slices.ContainsFunc(j.Claim, func(id string) bool { return t.device(id).Lease != 0 })
		if waits && !lost {
			t.awaiting = append(t.awaiting, number)
			continue
		}
		t.add(t.remove(number))
		dropped = true
	}
	return dropped
}

// setClaim marks d as claimed by the job with this number, using the fields for j's kind of claim.
// Zero values clear the claim.
func setClaim(d *model.Device, j *model.Job, number uint64, untilMS int64) {
	if j.Preemptible {
		d.AwaitedBy = number
		return
	}
	d.ClaimedBy, d.ClaimedUntilMS = number, untilMS
}

// claimantLike returns the job that holds j's kind of claim (preemptible or ordinary) on d, or 0.
func claimantLike(d *model.Device, j *model.Job) uint64 {
	if j.Preemptible {
		return d.AwaitedBy
	}
	return d.ClaimedBy
}

// passesGuest reports whether j, as a member's job, overtakes party's preemptible guest jobs on g's
// hosts. g may be nil.
func (v *View) passesGuest(j *model.Job, g *model.Group, party string) bool {
	user, _ := scheduler.UserOf(party)
	return v.meta.Feature >= levelMembersFirst && scheduler.IsBackground(party) && g.Has(j.Account()) && !g.Has(user)
}
