package model

import "cmp"

// Victim describes the preemptible job on a device, so that the scheduler can choose which job to
// preempt.
type Victim struct {
	Job     uint64 `cbor:"1,keyasint"`           // for a multi-node job, the number of its first host's job
	Devices int    `cbor:"2,keyasint,omitempty"` // the job's device count across all its hosts
	// StartMS is when the job started, on the cluster's uptime clock. For a multi-node job it is
	// the latest start on any host. Until a host reports the start, the time at which the job was
	// assigned its devices is used.
	StartMS int64 `cbor:"3,keyasint,omitempty"`
	// Stopping is set if the job is already being killed on this host. Devices and StartMS are then
	// 0.
	Stopping bool `cbor:"4,keyasint,omitempty"`
	// Guest is set if the job's owner is not in the group that owns the host. It requires feature
	// level 6.
	Guest bool `cbor:"5,keyasint,omitempty"`
	// Fetching is set if the job is still downloading files from another host (Lease.Fetches) and
	// has not started. The download does not count towards the job's time limit, so the device can
	// become free any amount of time after Device.FreeByMS.
	Fetching bool `cbor:"6,keyasint,omitempty"`
}

// YieldsToMembers reports whether members of the group that owns the host can take the device from
// this job even with a preemptible job of their own. They can if this job belongs to a non-member
// or is already stopping.
func (v *Victim) YieldsToMembers() bool { return v.Guest || v.Stopping }

// Claimant returns the number of the queued job for which the device is set aside, or 0.
func (d *Device) Claimant() uint64 { return cmp.Or(d.ClaimedBy, d.AwaitedBy) }

// Stoppable reports whether the lease's job can be stopped when another job needs its devices.
func (l *Lease) Stoppable() bool { return l.Preemptible || l.Lent }

// DueMS returns the earliest time at which the job can be preempted, on the cluster's uptime clock.
// afterMS is the minimum runtime that a preemptible job is guaranteed (Settings.PreemptAfter).
func (v *Victim) DueMS(afterMS int64) int64 {
	if v.Stopping {
		return 0
	}
	return v.StartMS + afterMS
}

// Preemption is stored on a queued job that is preempting other jobs. Their devices are set aside
// for the queued job (claimed, see Job.Claim) while those jobs are being stopped.
type Preemption struct {
	AtMS int64 `cbor:"1,keyasint,omitempty"` // cluster uptime at which the devices were set aside
	// SinceMS saves the value that Turn.SinceMS (when the job's owner last got devices) had before
	// the devices were set aside. It is restored if the job does not get them after all, so that
	// the owner keeps their place in the queue.
	SinceMS int64 `cbor:"2,keyasint,omitempty"`
	// RuntimeS is the job's time limit when the devices were set aside, or 0 for none. If the limit
	// is extended, the job loses the devices, because it could then delay a larger queued job for
	// which the scheduler is saving them.
	RuntimeS int64 `cbor:"3,keyasint,omitempty"`
}
