package model

import "errors"

// checkKeep validates KeepS, the time for which a failed job's devices stay reserved for its owner
// (--keep). The state machine also checks it against Settings.MaxKeep, and rejects it for arrays.
func (s *JobSpec) checkKeep() error {
	switch {
	case s.KeepS == 0:
	case s.KeepS < 0 || s.KeepS > MaxDurationS:
		return errors.New("the time to keep the devices must be from 0s to 3650d")
	case s.Preemptible:
		return errors.New("a preemptible job cannot keep its devices; omit keep or preemptible")
	case s.Hosts > 1:
		return errors.New("a job on several hosts cannot keep its devices; omit keep")
	}
	return nil
}

// Takeover marks a job that skips the queue to use the devices that stayed reserved after an
// earlier job failed (--keep). It is cleared when the devices are no longer set aside for the job,
// or the job returns to the queue.
type Takeover struct {
	// Hold is the job number of the reservation that keeps the devices. For a service's job, it can
	// also be an earlier job of that service.
	Hold uint64 `cbor:"1,keyasint"`
	// NoWait is set if the job must end, instead of queuing, when it cannot have those devices.
	NoWait bool `cbor:"2,keyasint,omitempty"`
	// Cut is set if the time limit was shortened to end when the failed job's limit would have
	// (Job.EndByMS). UncutS is the original limit in seconds, or 0 if there was none.
	Cut    bool  `cbor:"3,keyasint,omitempty"`
	UncutS int64 `cbor:"4,keyasint,omitempty"`
}

// HasKeptClaim reports whether the job is waiting for a failed job's devices, either as the
// reservation that --keep creates or as a job that takes that reservation over.
func (j *Job) HasKeptClaim() bool { return len(j.Claim) > 0 && (j.HeldAfter != 0 || j.Takeover != nil) }

// UncutSpec returns the job's specification with its original time limit, if that was shortened
// when the job took over a failed job's devices.
func (j *Job) UncutSpec() JobSpec {
	s := j.JobSpec
	if j.Takeover != nil && j.Takeover.Cut {
		s.MaxRuntimeS = j.Takeover.UncutS
	}
	return s
}
