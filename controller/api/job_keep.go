package api

import (
	"time"

	"rcd/model"
	"rcd/wire"
)

// addKept sets the fields of out that describe devices retained by --keep after a failure.
func addKept(out *wire.Job, j *model.Job) {
	out.NotKept = j.NotKept
	if j.Takeover != nil {
		out.TakesOver = model.JobID(j.Takeover.Hold)
	}
	out.EndBy = endBy(j)
}

// endBy returns the wall-clock time at which j must give up GPUs that --keep retained from a failed
// job, or nil if there is no such deadline. Job.EndByMS measures the deadline in cluster uptime
// rather than wall-clock time. SubmittedAtMS and QueuedUptimeMS give the offset between the two
// clocks: they refer to the same instant, because a job with this deadline has been queued only
// once.
func endBy(j *model.Job) *time.Time {
	if j.EndByMS == 0 {
		return nil
	}
	return optionalTime(j.SubmittedAtMS + j.EndByMS - j.QueuedUptimeMS)
}

// failedJobOf maps a GPU reservation (hold) that --keep created after a failure back to the job
// that failed. For any other j, it returns j.
func (v *view) failedJobOf(j *model.Job) *model.Job {
	if failed := v.Job(j.HeldAfter); failed != nil && failed.KeptBy == j.Number {
		return failed
	}
	return j
}

// inheritedKeep returns the --keep value for a rerun that does not set one: how many seconds the
// job retains its GPUs after a failure. This is the original job's value, capped at the cluster's
// current limit. It is 0 for preemptible and multi-node jobs, which cannot retain GPUs.
func (v *view) inheritedKeep(in *wire.SubmitRequest) int64 {
	if in.Preemptible || in.Hosts > 1 {
		return 0
	}
	return min(in.KeepSeconds, v.Settings().MaxKeep()/1000)
}
