package model

import "time"

// StopFileEnv is the environment variable with the path of a file in which the host records why it
// signaled the job to save a checkpoint. The file contains the name of EndPreempted, EndRequeued or
// EndTimedOut.
const StopFileEnv = "RC_STOP_FILE"

// SavesForDrain reports whether the job is being stopped for host maintenance (a drain), and first
// gets a signal and time to save a checkpoint. The host treats this as a preemption.
func (j *Job) SavesForDrain() bool {
	return j.KillRequested && j.KillCause == KillDrained && j.StopGrace() > 0
}

// minInterruptGrace is the least time that a job gets to exit after SIGINT. It is enough to write a
// checkpoint of several gigabytes.
const minInterruptGrace = time.Minute

// InterruptGrace returns how long an interrupted job can keep running after SIGINT. That is
// stopGrace, the time that the job requested for saving a checkpoint (JobSpec.StopGrace), but at
// least a minute.
func InterruptGrace(stopGrace time.Duration) time.Duration { return max(stopGrace, minInterruptGrace) }

// Graceful reports whether a job killed for this cause gets time to save its work before SIGTERM.
// That is the case for requeues, preemptions and interrupts.
func (c KillCause) Graceful() bool { return c.Returns() || c == KillInterrupt }

// Replaces reports whether the kill request k overrides an earlier request for the same job.
// earlier is zero if there was none. The first request wins, with two exceptions. A request that
// returns the job to the queue (KillCause.Returns) is overridden by any request that ends the job.
// An interrupt is overridden by any other kind of request that ends the job.
func (k Kill) Replaces(earlier Kill) bool {
	if k.Reason == "" || earlier.Reason == "" {
		return k.Reason != ""
	}
	return earlier.Cause.Graceful() && !k.Cause.Returns() && k.Cause != earlier.Cause
}
