package model

import (
	"slices"
	"strings"
)

// MaxAttempts limits a job's history of earlier runs (Job.Earlier). Only the most recent are kept.
const MaxAttempts = 5

// Attempt records how one run of a job ended before the job returned to the queue. Its fields are
// copied from the job at that time. It stores no formatted message, so rewording a message does not
// change the hash by which controllers compare their state.
type Attempt struct {
	Number       uint32   `cbor:"1,keyasint"` // from 1, as in RC_ATTEMPT
	Devices      []string `cbor:"2,keyasint"`
	FinishedAtMS int64    `cbor:"3,keyasint"`
	End          EndKind  `cbor:"4,keyasint"`
	EndReason    string   `cbor:"5,keyasint"`
	Origin       Origin   `cbor:"6,keyasint"`
	ExitCode     *int32   `cbor:"7,keyasint"`
	Signal       uint8    `cbor:"8,keyasint"`
	Kill         Kill     `cbor:"9,keyasint"` // from Job.KillBy and Job.KillCause

	StartedAtMS int64 `cbor:"215,keyasint,omitempty"` // 0 if the process never started
	// Refused is set if a local problem, such as a full disk, kept one of the job's hosts from
	// starting it.
	Refused bool `cbor:"246,keyasint,omitempty"`
}

// AsAttempt returns the record of the attempt that has just ended, for a job that will run again.
func (j *Job) AsAttempt() Attempt {
	return Attempt{
		Number: j.Attempt + 1, Devices: j.Devices, StartedAtMS: j.StartedAtMS, FinishedAtMS: j.FinishedAtMS,
		End: j.End, EndReason: j.EndReason, Origin: j.Origin, ExitCode: j.ExitCode, Signal: j.Signal,
		Kill: Kill{Reason: j.KillBy, Cause: j.KillCause},
	}
}

// LostAttempt returns the number of the job's previous attempt if that attempt ended because its
// host was lost or its supervising process died, and otherwise 0. It skips attempts whose program
// never ran.
func (j *Job) LostAttempt() uint32 {
	for _, a := range slices.Backward(j.Earlier) {
		if a.End == EndHostLost || a.End == EndSupervisorDied {
			return a.Number
		}
		if a.ExitCode != nil && *a.ExitCode >= 0 {
			break
		}
	}
	return 0
}

// withoutSubmitAdvice removes the advice to submit again from a host's end reason. The host does
// not know that the job will be retried.
var withoutSubmitAdvice = strings.NewReplacer("; submit the job again", "", ", then submit the job again", "", ", and submit the job again", "")

// EndText describes how the attempt ended, with the same wording as Job.EndText.
func (a *Attempt) EndText() string {
	reason := withoutSubmitAdvice.Replace(a.EndReason)
	job := Job{
		State: a.End.State(a.ExitCode), End: a.End, EndReason: reason, Origin: a.Origin, ExitCode: a.ExitCode, Signal: a.Signal,
		KillRequested: a.Kill.Reason != "", KillBy: a.Kill.Reason, KillCause: a.Kill.Cause,
	}
	return job.EndText()
}
