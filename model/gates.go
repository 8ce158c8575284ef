package model

// Gates is the set of conditions for which a queued job waits before it competes for devices.
type Gates uint8

// The gates.
const (
	GateAfter   Gates = 1 << iota // a job or array in After has not ended
	GateAtOnce                    // its array runs as many jobs as it may
	GateClaim                     // it has a Claim, and the leases of these devices have not ended
	GateResults                   // a host stores results that it needs
	GateRestore                   // a lost lease table may have started it again on a host that has not registered yet
)

// Gated reports whether the job is queued and waits at a gate. Like InQueue, it is true only for rank 0
// of a job on several hosts.
func (j *Job) Gated() bool { return j.State == JobQueued && j.Rank == 0 && j.Gates != 0 }
