package job

import (
	"context"
	"fmt"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/wire"
)

// Extend raises the time limit of a job or a hold, and describes the result. newLimit returns the limit from the
// start of the job, or 0 to keep it and only restart the time for which its GPUs may be idle.
func (c Cluster) Extend(ctx context.Context, id, submitter string, newLimit func(*wire.Job) (time.Duration, error)) (*wire.Job, string, error) {
	if err := NoArray(id); err != nil {
		return nil, "", err
	}
	view, err := c.Client.JobView(ctx, id)
	if err != nil {
		return nil, "", err
	}
	job := &view.Job
	if job.ID != id { // reads accept a prefix of an ID
		return nil, "", failure.NotFound(fmt.Sprintf("no such job %q; use the complete ID that rc jobs shows", id))
	}
	limit, err := newLimit(job)
	if err != nil {
		return nil, "", err
	}
	if job, err = c.Client.Extend(ctx, job.ID, submitter, limit); err != nil {
		return nil, "", err
	}
	if limit == 0 {
		return job, fmt.Sprintf("%s %s continues; its GPU idle timer was reset", job.Kind, job.ID), nil
	}
	text := fmt.Sprintf("the time limit of job %s is now %s", job.ID, human.Duration(time.Duration(job.MaxRuntimeSeconds)*time.Second))
	view.Job = *job
	if end := view.LatestEnd(); !end.IsZero() {
		text += "; it ends at " + human.LocalTime(end)
		if end.Before(job.LatestEnd()) {
			text += ", because its host is being drained"
		}
	}
	return job, text, nil
}

// LimitPlus returns the time limit of a job plus a time, or 0 if that time is 0.
func LimitPlus(job *wire.Job, by time.Duration) time.Duration {
	if by == 0 {
		return 0
	}
	return time.Duration(job.MaxRuntimeSeconds)*time.Second + by
}
