package job

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	// countWait is how long rc waits for hosts to report the size of a finished job's results.
	countWait = 100 * time.Millisecond
	// maxCounted limits the number of array members whose result sizes are requested.
	maxCounted = 32
)

// WroteText summarizes the files that a finished job left on its host, if any. ReportResults
// covers jobs with --results instead.
func (c Cluster) WroteText(ctx context.Context, job *wire.Job) suggest.Message {
	if !client.Terminal(job) || !describe.HasDirectory(job) || describe.StoresAtEnd(job) {
		return suggest.Message{}
	}
	return c.wroteText(ctx, "job "+job.ID, job.ID, []wire.Job{*job})
}

// ArrayWroteText is WroteText for an array.
func (c Cluster) ArrayWroteText(ctx context.Context, list *wire.ArrayMembers) suggest.Message {
	ran := jobsOf(list)
	if !list.Array.Ended() || !slices.ContainsFunc(ran, HasRun) {
		return suggest.Message{}
	}
	member := c.firstMember(ctx, &list.Array)
	if member == nil || len(member.Results) > 0 {
		return suggest.Message{}
	}
	for i := range ran {
		ran[i].Volumes = member.Volumes
	}
	return c.wroteText(ctx, "array "+list.Array.ID, list.Array.ID, ran)
}

// jobsOf converts array members to jobs in which only ID, State, Work and SetupFailed are set.
func jobsOf(list *wire.ArrayMembers) (jobs []wire.Job) {
	for _, m := range list.Members {
		jobs = append(jobs, wire.Job{ID: m.JobID, State: m.State, Work: m.Work, SetupFailed: m.SetupFailed})
	}
	return jobs
}

// addSizes sets Work.OnHosts for each job whose hosts respond within wait. It copies Work first to
// avoid modifying shared data, so Work must not be nil.
func (c Cluster) addSizes(ctx context.Context, jobs []wire.Job, wait time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var work sync.WaitGroup
	for i := range jobs {
		jobs[i].Work = new(*jobs[i].Work)
		work.Go(func() { _ = c.Client.AddResultsSize(ctx, &jobs[i]) }) // on error, the size is unknown
	}
	work.Wait()
}

// HasRun reports whether a job has started and its files still exist.
func HasRun(job wire.Job) bool { return len(describe.LastHosts(&job)) > 0 && !job.Work.Gone() }

func (c Cluster) wroteText(ctx context.Context, subject, id string, jobs []wire.Job) suggest.Message {
	jobs = slices.DeleteFunc(jobs, func(job wire.Job) bool { return !HasRun(job) || job.SetupFailed })
	counted := jobs[:min(len(jobs), maxCounted)]
	c.addSizes(ctx, counted, countWait)
	var files, bytes int64
	exact := len(counted) == len(jobs)
	for _, job := range counted {
		exact = exact && !job.Volumes.HasOutputs() // hosts do not count files in volumes
		switch w := job.Work; {
		case w.Stored != nil && w.Stored.Complete:
			files, bytes = files+w.Stored.Files, bytes+w.Stored.Bytes
		case w.OnHosts != nil && w.OnHosts.State != wire.ResultsUnknown:
			files, bytes = files+w.OnHosts.Files, bytes+w.OnHosts.Bytes
			exact = exact && !w.OnHosts.AtLeast
		default:
			exact = false
		}
	}
	what := fmt.Sprintf("%s (%s)", textfmt.Count(int(files), "file"), human.BytesText(bytes))
	switch {
	case files == 0 && exact:
		return suggest.Message{}
	case files == 0:
		return suggest.Text(subject + " may have written files").With(suggest.RC("Fetch", "fetch", id))
	case !exact:
		what = "at least " + what
	}
	return suggest.Text(subject + " wrote " + what).With(suggest.RC("Fetch", "fetch", id))
}

// JobOrMember looks up a job by ID. Given an array ID, it returns one of the array's members.
func (c Cluster) JobOrMember(ctx context.Context, id string) (*wire.Job, error) {
	if !describe.IsArrayID(id) {
		view, err := c.ResolveJob(ctx, id)
		if err != nil {
			return nil, err
		}
		return &view.Job, nil
	}
	members, err := c.Client.Jobs(ctx, client.JobsOptions{Array: id, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(members) > 0 {
		return &members[0], nil
	}
	if _, err := c.Client.Array(ctx, id); err != nil {
		return nil, err
	}
	return nil, failure.NotFound(fmt.Sprintf("the jobs of array %s have expired from the history", id), suggest.RC("Show the array", "describe", id))
}
