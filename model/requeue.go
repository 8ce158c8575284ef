package model

import (
	"errors"
	"time"
)

// Limits of jobs that are stopped to return to the queue.
const (
	// MaxRequeues is how many times a job can be requeued on request or at its time limit.
	// Preemption does not count.
	MaxRequeues = 100
	// MaxStopGrace limits the time that a job gets to save a checkpoint before it is stopped
	// (JobSpec.StopGrace), because another job may be waiting for the devices.
	MaxStopGrace = 5 * time.Minute
)

// HasEndOptions reports whether the job uses --requeue, --preemptible or --keep.
func (s *JobSpec) HasEndOptions() bool { return s.options()&optsOfEnd != 0 }

// Returns reports whether a job that is killed for this cause returns to the queue. Before killing
// such a job, its host sends the signal that tells the program to save a checkpoint, and waits for
// JobSpec.StopGrace.
func (c KillCause) Returns() bool {
	return c == KillRequeue || c == KillRequeueInPlace || c == KillPreempted
}

// StopGrace returns how long a job that is being requeued or preempted can keep running after the
// signal to save a checkpoint (the grace signal). It is 0 if the job requested no such signal.
func (s *JobSpec) StopGrace() time.Duration {
	g, err := ParseGraceSignal(s.Env[GraceSignalEnv])
	if err != nil {
		return 0
	}
	return min(g.Before, MaxStopGrace)
}

// RetriesUsed returns how often the job has returned to the queue after a failure of its host or device.
func (j *Job) RetriesUsed() uint32 {
	return j.Attempt - j.Requeues - j.Preemptions - j.Refusals - j.Unfetched
}

// Starts returns the number of earlier attempts whose program may have started. It excludes
// attempts that ended because the host had a local problem or could not fetch the job's input
// files.
func (j *Job) Starts() uint32 { return j.Attempt - min(j.Attempt, j.Refusals+j.Unfetched) }

// checkReturns validates the options that can make a job run more than once.
func (s *JobSpec) checkReturns() error {
	if (s.Requeue || s.Preemptible) && s.Stdio != StdioLogs {
		return errors.New("a job with requeue or preemptible runs several times, so it cannot have a terminal or read stdin; put its input into a file")
	}
	return nil
}
