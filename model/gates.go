package model

// Gates is a set of conditions that keep a queued job from being scheduled, such as an unfinished
// dependency.
type Gates uint8

// The conditions that can block a queued job.
const (
	GateAfter   Gates = 1 << iota // a job or array in After has not ended
	GateAtOnce                    // its array already runs the maximum number of jobs
	GateClaim                     // the devices set aside for it (Job.Claim) are still in use
	GateResults                   // it needs result files that are still only on a host
	GateRestore                   // after a backup restore, it may be running on a host that has not reconnected
)

// Gated reports whether the job is queued but cannot be scheduled yet because of a condition in
// j.Gates, such as an unfinished dependency. A multi-node job is stored as one job per host, and
// only the first (rank 0) counts as queued, here and in InQueue.
func (j *Job) Gated() bool { return j.State == JobQueued && j.Rank == 0 && j.Gates != 0 }
