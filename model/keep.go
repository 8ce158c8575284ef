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
// earlier job failed (--keep). Job.Takeover is cleared when the devices are no longer set aside for
// the new job, or when that job returns to the queue.
type Takeover struct {
	// Hold is the job number of the reservation that has kept the devices since the failure. When a
	// service restarts, it can instead be the service's earlier job, which passes its devices on.
	Hold uint64 `cbor:"1,keyasint"`
	// NoWait is set if the job must end, instead of queuing, when it cannot have those devices.
	NoWait bool `cbor:"2,keyasint,omitempty"`
	// Cut is set if the job's time limit was shortened so that it expires at the same time as the
	// failed job's limit (Job.EndByMS). UncutS is the original limit in seconds, or 0 if there was
	// none.
	Cut    bool  `cbor:"3,keyasint,omitempty"`
	UncutS int64 `cbor:"4,keyasint,omitempty"`
}

// HasKeptClaim reports whether the job is waiting for devices that are set aside for it because of
// --keep. The job is either the reservation that keeps a failed job's devices for their owner, or a
// rerun that receives the devices from that reservation.
func (j *Job) HasKeptClaim() bool { return len(j.Claim) > 0 && (j.HeldAfter != 0 || j.Takeover != nil) }

// UncutSpec returns the job's specification with the time limit that was submitted. The limit in
// JobSpec can be shorter if the job reuses a failed job's devices (see Takeover.Cut).
func (j *Job) UncutSpec() JobSpec {
	s := j.JobSpec
	if j.Takeover != nil && j.Takeover.Cut {
		s.MaxRuntimeS = j.Takeover.UncutS
	}
	return s
}
