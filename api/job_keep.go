package api

import (
	"time"

	"rcd/model"
	"rcd/wire"
)

// addKept sets the fields about the devices of a failed job.
func addKept(out *wire.Job, j *model.Job) {
	if out.NotKept = j.NotKept; j.Takeover != nil {
		out.TakesOver = model.JobID(j.Takeover.Hold)
	}
	out.EndBy = endBy(j)
}

// endBy returns Job.EndByMS as a time, or nil. Such a row was queued only once, at its submit.
func endBy(j *model.Job) *time.Time {
	if j.EndByMS == 0 {
		return nil
	}
	return optionalTime(j.SubmittedAtMS + j.EndByMS - j.QueuedUptimeMS)
}

// failedJobOf returns the failed job in place of the hold that keeps its devices, and any other job itself.
func (v *view) failedJobOf(j *model.Job) *model.Job {
	if failed := v.Job(j.HeldAfter); failed != nil && failed.KeptBy == j.Number {
		return failed
	}
	return j
}

// inheritedKeep returns the KeepSeconds of a submit that repeats a job and does not set it: as much of the earlier
// one as the new options and the present setting allow.
func (v *view) inheritedKeep(in *wire.SubmitRequest) int64 {
	if in.Preemptible || in.Hosts > 1 {
		return 0
	}
	return min(in.KeepSeconds, v.Settings().MaxKeep()/1000)
}
