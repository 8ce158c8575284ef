package model

// Gates is a set of conditions that keep a queued job from being scheduled, such as an unfinished
// dependency.
type Gates uint8

// The gates.
const (
	GateAfter   Gates = 1 << iota // a job or array in After has not ended
	GateAtOnce                    // its array already runs the maximum number of jobs
	GateClaim                     // the devices set aside for it (Job.Claim) are still in use
	GateResults                   // it needs result files that are still only on a host
	GateRestore                   // after a backup restore, it may be running on a host that has not reconnected
)

// Gated reports whether the job is queued and blocked by any of the conditions in Gates. For a
// multi-node job it is true only for the first host's job (rank 0), like InQueue.
func (j *Job) Gated() bool { return j.State == JobQueued && j.Rank == 0 && j.Gates != 0 }
