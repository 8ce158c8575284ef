package submit

import (
	"context"

	"rcd/client"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/job"
)

// Tracker is a job.Tracker that can also submit its job.
type Tracker struct{ *job.Tracker }

// New returns a tracker for a new job of submitter. See job.Cluster.Track for ctx.
func New(ctx context.Context, cluster job.Cluster, submitter string) Tracker {
	t := Tracker{cluster.Track(ctx, submitter)}
	t.FetchedFiles = fetch.FetchedFiles
	return t
}

// Submit validates the job, stores its files, submits it and sets t.Job. If t.Copies is set
// afterwards, the caller must call SendFiles. Unless t.IgnoreChanges is set, it refuses a job that
// would read outdated files, with the code job.CodeFilesDiffer.
func (t Tracker) Submit(o client.SubmitOptions) error {
	return job.Submit(t.Tracker, o, fetch.CheckOutputs)
}
