package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// The preemptible job of a member claims the devices of guests as an ordinary job would, but in
// model.Device.AwaitedBy. Any ordinary job can still take them. So only a pass starts the job, and its claim ends
// if another job has got a device, or if a pass has not started it although all are free.

const levelMembersFirst = 6 // scheduler.Scheduler.MembersFirst

// isGuest returns model.Victim.Guest for a job on a host.
func (v *View) isGuest(j *model.Job, host string) bool {
	g := v.GroupOf(host)
	return v.meta.Feature >= levelMembersFirst && j.Preemptible && g != nil && !g.Has(j.Account())
}

// noteGuests makes settleClaims consider all preemptible jobs and their claims, after a change of what isGuest depends on.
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

// isLostTo reports whether another job or a group has taken a device from the claim of a preemptible job.
func (v *View) isLostTo(j *model.Job, d *model.Device) bool {
	if d.ClaimedBy != 0 {
		return true
	}
	if d.Lease != 0 && !v.mayEvict(j, d) {
		return true
	}
	return v.accessOf(j, d.Host) == model.AccessBorrowed
}

// dropAwaited ends the claims of preemptible jobs in a trial that have failed after a pass. It reports whether there was one.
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

// setClaim stores in a device the number of a job that claims it and Device.ClaimedUntilMS, or removes them with 0.
func setClaim(d *model.Device, j *model.Job, number uint64, untilMS int64) {
	if j.Preemptible {
		d.AwaitedBy = number
		return
	}
	d.ClaimedBy, d.ClaimedUntilMS = number, untilMS
}

// claimantLike returns the job that has claimed a device in the way of j, or 0.
func claimantLike(d *model.Device, j *model.Job) uint64 {
	if j.Preemptible {
		return d.AwaitedBy
	}
	return d.ClaimedBy
}

// passesGuest reports whether a job starts before the preemptible jobs of a party on the hosts of a group, which can be nil.
func (v *View) passesGuest(j *model.Job, g *model.Group, party string) bool {
	user, _ := scheduler.UserOf(party)
	return v.meta.Feature >= levelMembersFirst && scheduler.IsBackground(party) && g.Has(j.Account()) && !g.Has(user)
}
