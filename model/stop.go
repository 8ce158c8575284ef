package model

// StopFileEnv is the environment variable with the path of a file in which the host writes why it sends
// the grace signal: the name of EndPreempted, EndRequeued or EndTimedOut.
const StopFileEnv = "RC_STOP_FILE"

// SavesForDrain reports whether a drain ends the job, and it gets its grace signal and its time to exit first.
// For its host, that is a preemption.
func (j *Job) SavesForDrain() bool {
	return j.KillRequested && j.KillCause == KillDrained && j.StopGrace() > 0
}

// Replaces reports whether a host acts on this kill of a job that has the earlier one, which is zero if
// there is none. The first kill counts, except that any other overrides a stop (KillCause.Returns).
func (k Kill) Replaces(earlier Kill) bool {
	return k.Reason != "" && (earlier.Reason == "" || earlier.Cause.Returns() && !k.Cause.Returns())
}
