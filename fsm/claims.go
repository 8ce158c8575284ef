package fsm

import (
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A claim keeps devices for one queued job until all of their leases have ended, so that no other job
// starts on the part that is free first. The job waits at model.GateClaim. Preemption and the takeover of
// kept devices use it.

// claim keeps devices, in the order of place, for a job that is in the queue.
func (t *txn) claim(j *model.Job, devices []string) {
	assert(j.InQueue(), "only a job in the queue claims devices")
	for _, each := range t.Ranks(j) {
		row := *each
		if row.Gates |= model.GateClaim; row.Rank == 0 {
			row.Claim = devices
		}
		t.putJob(row)
	}
}

// dropClaim returns a job with a claim to its place in the queue.
func (t *txn) dropClaim(j *model.Job) {
	for _, each := range t.Ranks(j) {
		row := *each
		row.Gates, row.Claim = row.Gates&^model.GateClaim, nil
		t.putJob(row)
	}
}

// followClaim updates Device.ClaimedBy after a change of a job. old is nil for a new row.
func (t *txn) followClaim(old, now *model.Job) {
	var was []string
	if old != nil {
		was = old.Claim
	}
	if slices.Equal(was, now.Claim) {
		return
	}
	for _, id := range was {
		if d := t.devices.get(id); d != nil && d.ClaimedBy == now.Number { // it may have been retired
			row := *d
			row.ClaimedBy = 0
			t.putDevice(row)
		}
	}
	for _, id := range now.Claim {
		row := *t.mustDevice(id)
		assert(row.ClaimedBy == 0, "a device has one claim")
		row.ClaimedBy = now.Number
		t.putDevice(row)
	}
}

// settleClaims places the jobs whose claimed devices have no leases any more, and drops the claims of which
// a device has left the pool.
func (t *txn) settleClaims() {
	for _, key := range t.claims.tree.Items() {
		j := t.mustJob(key.Number)
		switch {
		case slices.ContainsFunc(j.Claim, func(id string) bool { return !t.staysClaimed(id, j) }):
			t.dropClaim(j)
		case !slices.ContainsFunc(j.Claim, func(id string) bool { return t.mustDevice(id).Lease != 0 }):
			t.dropClaim(j)
			t.place(j.Number, j.Claim)
		}
	}
}

// staysClaimed reports whether a job can still get a device that it has claimed.
func (v *View) staysClaimed(id string, j *model.Job) bool {
	d := v.devices.get(id)
	return d != nil && d.InPool() && d.ClaimedBy == j.Number && scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j))
}

// claimKey returns the key of a job in View.claims, or the zero key.
func claimKey(j *model.Job) scheduler.Order {
	if j == nil || len(j.Claim) == 0 {
		return scheduler.Order{}
	}
	return scheduler.Order{Number: j.Number}
}
