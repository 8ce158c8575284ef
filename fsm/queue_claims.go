package fsm

import (
	"iter"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A claim sets devices aside for a queued job until all their leases have ended, so that no other
// job takes the first ones to become free. The job waits at model.GateClaim. Claims implement both
// preemption and takeovers, in which a job inherits a predecessor's devices.

// claim sets devices aside for a queued job. The devices must be in the order that txn.place
// expects.
func (t *txn) claim(j *model.Job, devices []string) {
	assert(j.InQueue(), "only a job in the queue claims devices")
	t.putClaim(j, devices, nil)
}

// dropClaim returns a job with a claim to its place in the queue.
func (t *txn) dropClaim(j *model.Job) { t.putClaim(j, nil, nil) }

// putClaim stores a claim on rank 0 and sets GateClaim on every rank. An empty device list removes
// both.
func (t *txn) putClaim(j *model.Job, devices []string, preempts *model.Preemption) {
	for _, each := range t.Ranks(j) {
		row := *each
		row.Gates &^= model.GateClaim
		if len(devices) > 0 {
			row.Gates |= model.GateClaim
		}
		if row.Rank == 0 {
			row.Claim, row.Preempts = devices, preempts
		}
		t.putJob(row)
	}
}

// followClaim updates the claimed devices after a change of a job. old is nil for a new row.
func (t *txn) followClaim(old, now *model.Job) {
	var was []string
	if old != nil {
		was = old.Claim
	}
	if now.Preempts != nil {
		t.changedClaims = append(t.changedClaims, now.Number)
	}
	if slices.Equal(was, now.Claim) {
		return
	}
	// A preempting claim counts toward quotas and turns as if the job had started.
	if old != nil && old.Preempts != nil {
		t.hold(scheduler.PartyOf(old), -len(was))
	}
	if now.Preempts != nil {
		t.hold(scheduler.PartyOf(now), len(now.Claim))
	}
	for _, id := range was {
		if d := t.devices.get(id); d != nil && claimantLike(d, now) == now.Number { // it may have been retired
			row := *d
			setClaim(&row, now, 0, 0)
			// If a preemptible job is losing its claim, Permanent describes the ordinary job that
			// may have taken the device, so preserve it.
			row.Permanent = row.Permanent && now.Preemptible
			t.putDevice(row)
		}
	}
	untilMS := t.claimEndMS(now)
	for _, id := range now.Claim {
		row := *t.mustDevice(id)
		assert(row.ClaimedBy == 0 && claimantLike(&row, now) == 0, "a device has one claim")
		setClaim(&row, now, now.Number, untilMS)
		row.Permanent = now.HasKeptClaim() && t.isPermanent(now)
		t.putDevice(row)
	}
}

// claimEndMS returns the uptime by which j will have run and released its claimed devices, or 0 if
// there is no bound.
func (v *View) claimEndMS(j *model.Job) int64 {
	if j.HasKeptClaim() {
		return keptUntilMS(j)
	}
	placed := *j
	setCeiling(v, &placed, j.Claim)
	if len(j.Claim) == 0 || placed.MaxRuntimeS == 0 {
		return 0
	}
	graceMS := int64(0)
	for _, victim := range v.Victims(j) {
		graceMS = max(graceMS, v.stopGraceMS(victim))
	}
	return max(v.UptimeMS(), v.PreemptionAtMS(j)) + graceMS + scheduler.EndAllowanceMS + occupationMS(&placed)
}

// staysClaimed reports whether a job can still get a device that it has claimed.
func (v *View) staysClaimed(id string, j *model.Job) bool {
	d := v.devices.get(id)
	return d != nil && d.InPool() && claimantLike(d, j) == j.Number && scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j))
}

// claimants yields the jobs with a claim, by number.
func (v *View) claimants(yield func(*model.Job) bool) {
	v.claims.tree.Scan(func(key scheduler.Order) bool { return yield(v.jobs.get(key.Number)) })
}

// dropClaims drops all claims of a table that was just loaded from a backup, before its queued jobs
// are deleted.
func (t *txn) dropClaims() {
	if t.claims.len() == 0 {
		return
	}
	t.sched = newScheduler(t.View)
	for _, j := range slices.Collect(t.claimants) {
		t.dropTakeover(j)
		if j.HeldAfter != 0 { // a --keep hold must not return to the queue
			t.deleteJob(j.Number)
		}
	}
}

// claimKey returns the key of a job in View.claims, or the zero key.
func claimKey(j *model.Job) scheduler.Order {
	if j == nil || len(j.Claim) == 0 {
		return scheduler.Order{}
	}
	return scheduler.Order{Number: j.Number}
}

// claimReason explains what a job at GateClaim is waiting for.
func (v *View) claimReason(j *model.Job) WaitReason {
	r := WaitReason{Code: WaitClaim, Message: "waiting for the jobs on its devices to exit"}
	if victims := v.Victims(v.jobs.get(j.FirstRank())); len(victims) > 0 {
		r.Message = "waiting for preemptible job " + jobList(victims) + " to stop"
		if len(victims) > 1 {
			r.Message = "waiting for preemptible jobs " + jobList(victims) + " to stop"
		}
		if j.Preemptible {
			r.Message = "unless an ordinary job takes its devices, it starts when these jobs on the hosts of its group have stopped: " + jobList(victims)
		}
	}
	return r
}

// claim verifies a job against the devices that it has claimed.
func (c *checker) claim(j *model.Job) {
	switch claims := len(j.Claim) > 0; {
	case claims != (j.Gates&model.GateClaim != 0 && j.Rank == 0), j.Preempts != nil && !claims:
		c.found("job %d has a claim without its gate, or the reverse", j.Number)
	case claims && len(j.Claim) != j.PerHost()*int(max(j.Hosts, 1)):
		c.found("job %d has claimed %d devices", j.Number, len(j.Claim))
	case j.Preempts != nil && j.Preemptible && c.v.meta.Feature < levelMembersFirst:
		c.found("job %d is preemptible and preempts others", j.Number)
	}
	for _, id := range j.Claim {
		if d := c.v.devices.get(id); d == nil || claimantLike(d, j) != j.Number {
			c.found("job %d has claimed device %s, which is not kept for it", j.Number, id)
		}
	}
}

// claimed verifies a device against the job that has claimed it.
func (c *checker) claimed(d *model.Device) {
	if d.Claimant() == 0 && d.ClaimedUntilMS == 0 {
		return
	}
	if d.ClaimedBy != 0 && d.AwaitedBy != 0 {
		c.found("device %s has two claims", d.ID)
	}
	if j := c.v.jobs.get(d.Claimant()); j == nil || !slices.Contains(j.Claim, d.ID) {
		c.found("device %s is kept for job %d, which has not claimed it", d.ID, d.Claimant())
	}
}

// ClaimantsFirst yields the jobs with claims, which start next, followed by the jobs in queued that
// have no claim.
func (v *View) ClaimantsFirst(queued iter.Seq[*model.Job]) iter.Seq[*model.Job] {
	return func(yield func(*model.Job) bool) {
		for j := range v.claimants {
			if !yield(j) {
				return
			}
		}
		for j := range queued {
			if len(j.Claim) == 0 && !yield(j) {
				return
			}
		}
	}
}
