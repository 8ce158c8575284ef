package model

import "time"

// StopFileEnv is the environment variable with the path of a file in which the host writes why it sends
// the grace signal: the name of EndPreempted, EndRequeued or EndTimedOut.
const StopFileEnv = "RC_STOP_FILE"

// SavesForDrain reports whether a drain ends the job, and it gets its grace signal and its time to exit first.
// For its host, that is a preemption.
func (j *Job) SavesForDrain() bool {
	return j.KillRequested && j.KillCause == KillDrained && j.StopGrace() > 0
}

// minInterruptGrace is enough to write a checkpoint of several gigabytes.
const minInterruptGrace = time.Minute

// InterruptGrace returns how long a job with this JobSpec.StopGrace can run after the SIGINT of KillInterrupt.
func InterruptGrace(stopGrace time.Duration) time.Duration { return max(stopGrace, minInterruptGrace) }

// Graceful reports whether a job gets time to save its work before SIGTERM: at a stop, and at an interrupt.
func (c KillCause) Graceful() bool { return c.Returns() || c == KillInterrupt }

// Replaces reports whether a host acts on this kill of a job that has the earlier one, which is zero if
// there is none. The first kill counts, except that any other overrides a stop (KillCause.Returns), and
// any but a stop overrides an interrupt.
func (k Kill) Replaces(earlier Kill) bool {
	if k.Reason == "" || earlier.Reason == "" {
		return k.Reason != ""
	}
	return earlier.Cause.Graceful() && !k.Cause.Returns() && k.Cause != earlier.Cause
}
