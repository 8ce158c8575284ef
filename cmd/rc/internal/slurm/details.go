package slurm

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/slurm/runner"
	"rcd/model"
	"rcd/wire"
)

// noText is what Slurm prints for a text that is not set.
const noText = "(null)"

// jobDetails is what rows and lists of members do not contain, so that it costs further requests.
type jobDetails struct {
	limit             time.Duration // 0: none
	requeues, isBatch bool
	restarts          int
	// tasks and cpusPerTask are 0 if they are not known. cpus are those of all hosts.
	tasks, cpusPerTask, cpus int
	// These are "" if they are not known, as for the script of another user.
	command, dir, stdout, stderr string
}

// addDetails completes records. A job that has just left the history gets no details.
func addDetails(ctx context.Context, api *client.Client, records []jobRecord) error {
	byArray := map[uint64][]*jobRecord{}
	for i := range records {
		byArray[records[i].array] = append(byArray[records[i].array], &records[i])
	}
	var requests []func(context.Context) error
	for _, members := range byArray {
		if isWorthListing(members) {
			requests = append(requests, func(ctx context.Context) error { return addListedDetails(ctx, api, members) })
			continue
		}
		for _, r := range members {
			requests = append(requests, func(ctx context.Context) error { return r.addDetails(ctx, api) })
		}
	}
	return job.ForEachAtOnce(ctx, len(requests), func(ctx context.Context, i int) error { return requests[i](ctx) })
}

func (r *jobRecord) addDetails(ctx context.Context, api *client.Client) error {
	view, err := jobRef{number: r.number}.view(ctx, api)
	if err == nil {
		r.details = detailsOf(&view.Job, r)
	} else if !errors.Is(err, errUnknownJob) {
		return err
	}
	return nil
}

// isWorthListing reports whether some members of an array are so many that listing all its jobs is
// faster than requesting each.
func isWorthListing(members []*jobRecord) bool {
	const jobsPerMember = 10 // limits the jobs that are downloaded in vain
	size := members[0].arraySize
	return size > 0 && len(members) > job.RequestsAtOnce && size <= jobsPerMember*len(members)
}

// addListedDetails completes the records of members of one array.
func addListedDetails(ctx context.Context, api *client.Client, members []*jobRecord) error {
	byID := map[string]*jobRecord{}
	for _, r := range members {
		byID[model.JobID(r.number)] = r
	}
	views, err := job.ViewsOfArray(ctx, api, model.ArrayID(members[0].array))
	for _, view := range views {
		if r := byID[view.Job.ID]; r != nil {
			r.details = detailsOf(&view.Job, r)
		}
	}
	return err
}

func detailsOf(j *wire.Job, r *jobRecord) jobDetails {
	d := jobDetails{limit: time.Duration(j.MaxRuntimeSeconds) * time.Second, requeues: j.Retries > 0, isBatch: job.IsBatch(j), cpus: j.CPUs * r.nodes}
	if n := len(j.EarlierAttempts); n > 0 {
		d.restarts = j.EarlierAttempts[n-1].Number
	}
	if !d.isBatch {
		d.command, d.dir = strings.Join(j.Command, " "), cmp.Or(j.Cwd, j.Directory)
		return d
	}
	b := runner.BatchOf(j)
	if b == nil {
		return d
	}
	d.tasks, d.cpusPerTask = cmp.Or(b.Tasks, r.nodes), max(b.CPUsPerTask, 1)
	d.cpus = max(d.cpus, d.tasks, b.CPUs*r.nodes)
	paths := b.Paths(j, r.firstHost(), d.restarts)
	d.dir = paths.Dir
	if b.Attached {
		d.isBatch, d.command = false, strings.Join(b.AttachedCommand(), " ")
		return d
	}
	d.stdout, d.stderr = paths.Stdout, paths.Stderr
	if paths.Script != "" {
		words := []string{paths.Script}
		for _, arg := range b.Args {
			words = append(words, string(arg))
		}
		d.command = strings.Join(words, " ")
	}
	return d
}

// firstHost returns the host of the script, or "" before the start.
func (r *jobRecord) firstHost() string {
	if len(r.hosts) == 0 {
		return ""
	}
	return r.hosts[0]
}

// limitText returns a part of the time limit, as elapsedText does.
func (r *jobRecord) limitText(used time.Duration, short bool) string {
	if r.details.limit == 0 {
		return "UNLIMITED"
	}
	return elapsedText(max(r.details.limit-used, 0), short)
}

// endTime returns when the job has ended, or will reach its time limit; or nil.
func (r *jobRecord) endTime() *time.Time {
	if r.ended != nil || r.started == nil || r.details.limit == 0 {
		return r.ended
	}
	return new(r.started.Add(r.details.limit))
}

// needDetails reports whether some columns of squeue show details.
func needDetails(columns []squeueColumn) bool {
	return slices.ContainsFunc(columns, func(c squeueColumn) bool { return strings.IndexByte("lLeoZ", c.letter) >= 0 })
}
