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

// YieldsToMembers reports whether even a preemptible job of the group that owns the host can take
// the device from this job: it belongs to a non-member, or is already stopping.
func (v *Victim) YieldsToMembers() bool { return v.Guest || v.Stopping }

// Claimant returns the number of the queued job for which the device is set aside, or 0.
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

// Preemption describes a queued job's claim: the devices are set aside for it (Job.Claim) while the
// preemptible jobs on them are stopped.
type Preemption struct {
	AtMS int64 `cbor:"1,keyasint,omitempty"` // uptime of the claim
	// SinceMS is when the owner last got devices before this claim (Turn.SinceMS). It is restored
	// if the claim fails, so that the owner keeps their place in the queue.
	SinceMS int64 `cbor:"2,keyasint,omitempty"`
	// RuntimeS is the job's time limit when it made the claim, or 0 for none. Extending the limit
	// cancels the claim, because the job could then delay a larger job for which the devices are
	// reserved.
	RuntimeS int64 `cbor:"3,keyasint,omitempty"`
}
