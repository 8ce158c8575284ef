package submit

import (
	"context"

	"rcd/client"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
)

// Tracker is a job.Tracker that can also submit its job.
type Tracker struct{ *job.Tracker }

// New returns a tracker for a new job of submitter. See job.Cluster.Track for ctx.
func New(ctx context.Context, cluster job.Cluster, submitter string) Tracker {
	return Tracker{cluster.Track(ctx, submitter)}
}

// Submit validates the job, stores its files, submits it and sets t.Job. If t.Copies is set
// afterwards, the caller must call SendFiles. Unless t.IgnoreChanges is set, it refuses a job that
// would read outdated files, with the code job.CodeFilesDiffer.
func (t Tracker) Submit(o client.SubmitOptions) error {
	return job.Submit(t.Tracker, ledger{}, o)
}

// RunInside runs a job inside a hold or another job. name is its ID or its device. run submits
// and follows the job.
func (t Tracker) RunInside(name string, noWait bool, o client.SubmitOptions, run func(client.SubmitOptions) error) error {
	return job.RunInside(t.Tracker, ledger{}, name, noWait, o, run)
}

// ledger implements job.Ledger.
type ledger struct{}

func (ledger) CheckOutputs(ctx context.Context, project, dir, volume string, list localchanges.VolumeLister) localchanges.Outputs {
	return fetch.CheckOutputs(ctx, project, dir, volume, list)
}

func (ledger) FetchedFiles(tree *worktree.Tree) map[string]mirror.Generated {
	return fetch.FetchedFiles(tree)
}
