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

// endBy returns the wall-clock time at which j must give up GPUs that --keep retained from a failed
// job, or nil if there is no such limit. Job.EndByMS stores it as cluster uptime. A job with
// EndByMS has been queued only once, so its SubmittedAtMS and QueuedUptimeMS refer to the same
// instant.
func endBy(j *model.Job) *time.Time {
	if j.EndByMS == 0 {
		return nil
	}
	return optionalTime(j.SubmittedAtMS + j.EndByMS - j.QueuedUptimeMS)
}

// failedJobOf returns the failed job whose GPUs j retains, if j is the reservation (hold) that
// --keep creates after a failure. Otherwise it returns j.
func (v *view) failedJobOf(j *model.Job) *model.Job {
	if failed := v.Job(j.HeldAfter); failed != nil && failed.KeptBy == j.Number {
		return failed
	}
	return j
}

// inheritedKeep returns how many seconds a resubmitted job retains its GPUs after a failure, if the
// request does not say. This is the original job's value, reduced to what the new options and the
// cluster's current limit allow.
func (v *view) inheritedKeep(in *wire.SubmitRequest) int64 {
	if in.Preemptible || in.Hosts > 1 {
		return 0
	}
	return min(in.KeepSeconds, v.Settings().MaxKeep()/1000)
}
