package model

// Gates is a set of conditions that block a queued job from competing for devices.
type Gates uint8

// The gates.
const (
	GateAfter   Gates = 1 << iota // a job or array in After has not ended
	GateAtOnce                    // its array already runs the maximum number of jobs
	GateClaim                     // the devices in its Claim are still leased
	GateResults                   // it waits for results that are still on a host
	GateRestore                   // before a restore, it may have restarted on a host that has not yet registered
)

// Gated reports whether the job is queued and blocked by a gate. For a multi-node job it is true
// only for rank 0, like InQueue.
func (j *Job) Gated() bool { return j.State == JobQueued && j.Rank == 0 && j.Gates != 0 }
