package model

import (
	"slices"
	"strings"
)

// MaxAttempts is the number of earlier attempts that a job keeps: the last ones.
const MaxAttempts = 5

// Attempt is how a run of a job ended after which the job returned to the queue. Its fields are those
// of the job at that time. It contains no text for display, so that a new wording changes no digest.
type Attempt struct {
	Number       uint32   `cbor:"1,keyasint"` // from 1, as in RC_ATTEMPT
	Devices      []string `cbor:"2,keyasint"`
	FinishedAtMS int64    `cbor:"3,keyasint"`
	End          EndKind  `cbor:"4,keyasint"`
	EndReason    string   `cbor:"5,keyasint"`
	Origin       Origin   `cbor:"6,keyasint"`
	ExitCode     *int32   `cbor:"7,keyasint"`
	Signal       uint8    `cbor:"8,keyasint"`
	Kill         Kill     `cbor:"9,keyasint"` // KillBy and KillCause

	StartedAtMS int64 `cbor:"215,keyasint,omitempty"` // 0: its process did not start
	// Refused: its host, or that of another rank, has refused the job.
	Refused bool `cbor:"246,keyasint,omitempty"`
}

// AsAttempt returns the end of a job that is retried.
func (j *Job) AsAttempt() Attempt {
	return Attempt{
		Number: j.Attempt + 1, Devices: j.Devices, StartedAtMS: j.StartedAtMS, FinishedAtMS: j.FinishedAtMS,
		End: j.End, EndReason: j.EndReason, Origin: j.Origin, ExitCode: j.ExitCode, Signal: j.Signal,
		Kill: Kill{Reason: j.KillBy, Cause: j.KillCause},
	}
}

// LostAttempt returns the number of the last earlier attempt if it was lost, else 0. Attempts whose program has
// not run do not count.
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

// withoutSubmitAdvice corrects the reason of a host, which does not know that the job is retried.
var withoutSubmitAdvice = strings.NewReplacer("; submit the job again", "", ", then submit the job again", "", ", and submit the job again", "")

// EndText returns how the attempt ended, in the words of Job.EndText.
func (a *Attempt) EndText() string {
	reason := withoutSubmitAdvice.Replace(a.EndReason)
	job := Job{
		State: a.End.State(a.ExitCode), End: a.End, EndReason: reason, Origin: a.Origin, ExitCode: a.ExitCode, Signal: a.Signal,
		KillRequested: a.Kill.Reason != "", KillBy: a.Kill.Reason, KillCause: a.Kill.Cause,
	}
	return job.EndText()
}
