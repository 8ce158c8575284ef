package api

import (
	"time"

	"rcd/model"
	"rcd/wire"
)

// addKept sets the fields of out that describe devices retained by --keep after a failure.
func addKept(out *wire.Job, j *model.Job) {
	if out.NotKept = j.NotKept; j.Takeover != nil {
		out.TakesOver = model.JobID(j.Takeover.Hold)
	}
	out.EndBy = endBy(j)
}

// endBy converts Job.EndByMS from cluster uptime to wall-clock time, or returns nil if it is unset.
// A job with EndByMS has been queued only once, so its SubmittedAtMS and QueuedUptimeMS refer to
// the same instant.
func endBy(j *model.Job) *time.Time {
	if j.EndByMS == 0 {
		return nil
	}
	return optionalTime(j.SubmittedAtMS + j.EndByMS - j.QueuedUptimeMS)
}

// failedJobOf returns the failed job whose devices j retains, if j is a hold created by --keep.
// Otherwise it returns j.
func (v *view) failedJobOf(j *model.Job) *model.Job {
	if failed := v.Job(j.HeldAfter); failed != nil && failed.KeptBy == j.Number {
		return failed
	}
	return j
}

// inheritedKeep returns KeepSeconds for a resubmission that does not set it. This is the original
// job's value, reduced to what the new options and the cluster's current limit allow.
func (v *view) inheritedKeep(in *wire.SubmitRequest) int64 {
	if in.Preemptible || in.Hosts > 1 {
		return 0
	}
	return min(in.KeepSeconds, v.Settings().MaxKeep()/1000)
}
