package fsm

import (
	"maps"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A device counts for the hard limit of the holder of its lease, or else of the owner of its claim. So a takeover and
// the job before it count once. A lent device counts for both if they are different users, because the claim can end and
// leave it to the service. The rule for the queue is in package scheduler.

// limitOf returns the hard limit for which a job counts.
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

// charges are those for whom a device counts. Each can be no user. The scheduler credits a claim only by the first.
type charges [2]scheduler.Charge

// combineCharges returns for whom a device with this holder and this claimant counts.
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
	// Either of the two could keep it, so it does not share the count of another job of its service.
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

// chargeFor returns for whom a device would count if a job, which can be nil, got it now.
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

// Counted returns how many devices count for the hard limit of each user who has some, whether there is a limit
// or not. It omits those of the promise. The caller owns the map.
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

// limits verifies what the scheduler has counted and published against one that was built from the rows.
func (c *checker) limits(is, want *scheduler.Scheduler) {
	if !maps.Equal(is.Charges(), want.Charges()) {
		c.found("the scheduler counts %v for hard limits, computed from the rows %v", is.Charges(), want.Charges())
	}
	if !maps.Equal(c.v.inLine, want.InLine()) || !slices.Equal(c.v.meta.InLine, want.JobsInLine()) {
		c.found("the jobs %v (%v) hold back others at a hard limit, computed from the rows %v", c.v.inLine, c.v.meta.InLine, want.InLine())
	}
}
