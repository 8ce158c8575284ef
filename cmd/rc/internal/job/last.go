package job

import (
	"cmp"
	"context"
	"errors"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// firstJobs is the size of the pages in which Newest searches. The first job is nearly always the one.
const firstJobs = 50

// Newest returns the ID of the job or array that the user has submitted last. as replaces the configured
// submitter, unless it is "". It skips holds, copies, the jobs of services, and commands that only look into
// other work.
func (c Cluster) Newest(ctx context.Context, as string) (string, error) {
	return c.newest(ctx, as, false)
}

// NewestOrHold is Newest, except that a hold that has not ended counts, in place of the commands inside holds.
func (c Cluster) NewestOrHold(ctx context.Context, as string) (string, error) {
	return c.newest(ctx, as, true)
}

func (c Cluster) newest(ctx context.Context, as string, holds bool) (string, error) {
	owner, err := c.Config.Owner(ctx, c.Client, cmp.Or(as, c.Config.Submitter))
	if err != nil {
		return "", err
	}
	if owner == "" { // the request would select the jobs of all users
		return "", &failure.Usage{Text: "cannot determine your username; set RC_SUBMITTER, or pass a job ID"}
	}
	var newest *wire.Job
	var holdErr error
	skipped := map[string]bool{} // holds and jobs whose commands do not count
	err = c.Client.EachJob(ctx, client.JobsOptions{Submitter: owner, Limit: firstJobs}, func(j *wire.Job) bool {
		plainHold := j.Kind == describe.KindHold && j.HeldAfter == "" && j.Service == ""
		if holds && plainHold && !client.Terminal(j) {
			newest = j
			return false
		}
		representedByHold := holds && j.Hold != ""
		if !isWork(j) || skipped[j.Hold] || representedByHold {
			return true
		}
		if j.Hold != "" {
			var taken bool
			if taken, holdErr = c.isTakenHold(ctx, j.Hold); !taken {
				skipped[j.Hold] = true
				return holdErr == nil
			}
		}
		newest = j
		return false
	})
	switch err = cmp.Or(err, holdErr); {
	case err != nil:
		return "", err
	case newest == nil:
		return "", failure.NotFound(owner+" has no job for \"last\" to refer to; submit one with rc run",
			suggest.RC("List the jobs of all users", "jobs"))
	case newest.Array != "":
		return newest.Array, nil
	}
	if number, ok := model.ParseJobID(newest.ID); ok {
		return model.JobID(number - uint64(newest.Rank)), nil
	}
	return newest.ID, nil
}

// isWork reports whether a job runs a command that a person has submitted. Inside a hold, shells, rc ssh and
// rc forward are none.
func isWork(j *wire.Job) bool {
	if j.Kind != model.KindJob.String() || j.Service != "" {
		return false
	}
	stdio, _ := model.ParseStdio(j.Stdio)
	return j.Hold == "" || !stdio.Attached()
}

// isTakenHold reports whether an ID is that of a hold that a person has taken, in which the commands are the
// work. It is false for a job, and for the hold that is kept after one.
func (c Cluster) isTakenHold(ctx context.Context, id string) (bool, error) {
	in, err := c.Client.Job(ctx, id)
	if errors.Is(err, client.ErrNotFound) {
		return false, nil
	}
	return err == nil && in.Kind == describe.KindHold && in.HeldAfter == "", err
}
