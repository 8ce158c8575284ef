package model

import "cmp"

// Victim describes the preemptible job on a device, so that the scheduler can choose which job to
// preempt.
type Victim struct {
	Job     uint64 `cbor:"1,keyasint"`           // of rank 0
	Devices int    `cbor:"2,keyasint,omitempty"` // on all its hosts
	// StartMS is the uptime at which the job's last rank started. Until a host reports the start,
	// the placement time is used.
	StartMS int64 `cbor:"3,keyasint,omitempty"`
	// Stopping: it is already being killed on this host. Devices and StartMS are 0.
	Stopping bool `cbor:"4,keyasint,omitempty"`
	// Guest is set if the job's owner is not in the group that owns the host. It requires feature
	// level 6.
	Guest bool `cbor:"5,keyasint,omitempty"`
	// Fetching: it has Lease.Fetches and has not started, so Device.FreeByMS can still move by any time.
	Fetching bool `cbor:"6,keyasint,omitempty"`
}

// YieldsToMembers reports whether a preemptible job of the group that owns the device can claim it.
func (v *Victim) YieldsToMembers() bool { return v.Guest || v.Stopping }

// Claimant returns the queued job that has the device in its Claim, or 0.
func (d *Device) Claimant() uint64 { return cmp.Or(d.ClaimedBy, d.AwaitedBy) }

// Stoppable reports whether the job of the lease is stopped when another one needs its devices.
func (l *Lease) Stoppable() bool { return l.Preemptible || l.Lent }

// DueMS returns the uptime from which the job can be stopped. afterMS is Settings.PreemptAfter.
func (v *Victim) DueMS(afterMS int64) int64 {
	if v.Stopping {
		return 0
	}
	return v.StartMS + afterMS
}

// Preemption describes the Claim of a job for which preemptible jobs are stopped.
type Preemption struct {
	AtMS int64 `cbor:"1,keyasint,omitempty"` // uptime of the claim
	// SinceMS is the owner's previous Turn.SinceMS, which is restored if the claim fails.
	SinceMS int64 `cbor:"2,keyasint,omitempty"`
	// RuntimeS is the time limit that the job had requested; 0: none. A longer one could delay the reservation.
	RuntimeS int64 `cbor:"3,keyasint,omitempty"`
}
