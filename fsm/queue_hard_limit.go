package fsm

import (
	"maps"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A device counts against its leaseholder's hard limit, or otherwise against that of the user who
// claimed it. A takeover therefore does not count a device twice. A device that is lent to a
// service and claimed by another user counts against both users, because the claim may be
// withdrawn, leaving the device with the service. Package scheduler enforces the limit for queued
// jobs.

// limitOf returns the hard limit that applies to j. Preemptible and CPU-only jobs are exempt.
func (v *View) limitOf(j *model.Job) (devices int64, limited bool) {
	if j.Preemptible || scheduler.NeedsSlot(j) {
		return 0, false
	}
	return v.HardLimit(j.Submitter)
}

// isAboveMax reports whether the hard limit never lets a job start on a host.
func (v *View) isAboveMax(j *model.Job, host string) bool {
	most, limited := v.limitOf(j)
	return limited && int64(j.PerHost()) > most && v.accessOf(j, host) == model.AccessCommon
}

// charges lists up to two users that a device counts against. Either element may be zero. Only the
// first is credited to a claiming job when the scheduler considers moving it.
type charges [2]scheduler.Charge

// combineCharges decides whether a device counts against its holder, its claimant or both.
func combineCharges(holder, claimant scheduler.Charge, lent bool) charges {
	switch {
	case holder.User == "":
		return charges{claimant}
	case !lent || claimant.User == "":
		return charges{holder}
	case holder.User != claimant.User:
		return charges{claimant, holder}
	case holder.Service == claimant.Service:
		return charges{claimant}
	}
	// Both jobs belong to one user, and either could end up with the device. Omit the service name,
	// so that the discount for a service's overlapping jobs does not apply.
	return charges{{User: holder.User}}
}

func (c charges) store(s *scheduler.Scheduler, device string) {
	s.Charge(device, c[0])
	s.Charge("\x01"+device, c[1])
}

func (v *View) chargesOf(d *model.Device) charges {
	return combineCharges(v.chargeOfHolder(d), v.chargeFor(v.jobs.get(d.ClaimedBy), d), v.hasLentLease(d))
}

func (v *View) hasLentLease(d *model.Device) bool {
	l := v.leases.get(d.Lease)
	return l != nil && l.Lent
}

func (v *View) chargeOfHolder(d *model.Device) scheduler.Charge {
	l := v.leases.get(d.Lease)
	if l == nil || l.Preemptible || l.OnOwnHost || d.IsSlot() {
		return scheduler.Charge{}
	}
	if j := v.jobs.get(l.Jobs[0]); j != nil && j.Serves != nil {
		return scheduler.ChargeOf(j)
	}
	return scheduler.Charge{User: l.Holder}
}

// chargeFor returns the charge that would apply if j received d now. j may be nil.
func (v *View) chargeFor(j *model.Job, d *model.Device) scheduler.Charge {
	if j == nil || j.Preemptible || d.IsSlot() || v.accessOf(j, d.Host) == model.AccessOwn {
		return scheduler.Charge{}
	}
	return scheduler.ChargeOf(j)
}

// talliesOf adds up the charges of the users that satisfy a condition.
func (v *View) talliesOf(counts func(user string) bool) map[string]*scheduler.Tally {
	all := map[string]*scheduler.Tally{}
	for _, d := range v.devices.scan {
		for _, c := range v.chargesOf(d) {
			if c.User == "" || !counts(c.User) {
				continue
			}
			if all[c.User] == nil {
				all[c.User] = new(scheduler.Tally)
			}
			all[c.User].Add(c, 1)
		}
	}
	return all
}

// Counted returns each user's device count for hard limit purposes, including users without a
// limit. It omits promised devices and users with a count of zero. The caller owns the map.
func (v *View) Counted() map[string]int64 {
	counted := map[string]int64{}
	tallies := v.talliesOf(func(string) bool { return true })
	for _, d := range v.devices.scan {
		for _, c := range v.chargesOf(d) {
			if c.User != "" {
				counted[c.User] = tallies[c.User].Devices()
			}
		}
	}
	return counted
}

// limits verifies the scheduler's charges and the published next-in-line jobs against a scheduler
// rebuilt from the rows.
func (c *checker) limits(is, want *scheduler.Scheduler) {
	if !maps.Equal(is.Charges(), want.Charges()) {
		c.found("the scheduler counts %v for hard limits, computed from the rows %v", is.Charges(), want.Charges())
	}
	if !maps.Equal(c.v.inLine, want.InLine()) || !slices.Equal(c.v.meta.InLine, want.JobsInLine()) {
		c.found("the jobs %v (%v) hold back others at a hard limit, computed from the rows %v", c.v.inLine, c.v.meta.InLine, want.InLine())
	}
}
