package model

import "cmp"

// Victim describes the preemptible job on a device, so that the scheduler can choose which job to
// preempt.
type Victim struct {
	Job     uint64 `cbor:"1,keyasint"`           // the job number of rank 0
	Devices int    `cbor:"2,keyasint,omitempty"` // the job's device count across all its hosts
	// StartMS is the uptime at which the job's last rank started. Until a host reports the start,
	// the placement time is used.
	StartMS int64 `cbor:"3,keyasint,omitempty"`
	// Stopping is set if the job is already being killed on this host. Devices and StartMS are then
	// 0.
	Stopping bool `cbor:"4,keyasint,omitempty"`
	// Guest is set if the job's owner is not in the group that owns the host. It requires feature
	// level 6.
	Guest bool `cbor:"5,keyasint,omitempty"`
	// Fetching is set if the job is still downloading files from another host (Lease.Fetches) and
	// has not started. Device.FreeByMS can then still be postponed by any amount.
	Fetching bool `cbor:"6,keyasint,omitempty"`
}

// YieldsToMembers reports whether a preemptible job of the group that owns the device can claim it.
func (v *Victim) YieldsToMembers() bool { return v.Guest || v.Stopping }

// Claimant returns the queued job that has the device in its Claim, or 0.
func (d *Device) Claimant() uint64 { return cmp.Or(d.ClaimedBy, d.AwaitedBy) }

// Stoppable reports whether the lease's job can be stopped when another job needs its devices.
func (l *Lease) Stoppable() bool { return l.Preemptible || l.Lent }

// DueMS returns the uptime from which the job can be stopped. afterMS is Settings.PreemptAfter.
func (v *Victim) DueMS(afterMS int64) int64 {
	if v.Stopping {
		return 0
	}
	return v.StartMS + afterMS
}

// Preemption describes the Claim of a queued job that is preempting other jobs.
type Preemption struct {
	AtMS int64 `cbor:"1,keyasint,omitempty"` // uptime of the claim
	// SinceMS is the owner's previous Turn.SinceMS, which is restored if the claim fails.
	SinceMS int64 `cbor:"2,keyasint,omitempty"`
	// RuntimeS is the job's time limit when it made the claim, or 0 for none. Extending the limit
	// cancels the claim, because the job could then delay the reservation.
	RuntimeS int64 `cbor:"3,keyasint,omitempty"`
}
