package main

import (
	"context"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// What rc wait waits for.
const (
	forScheduled = "scheduled"
	forDone      = "done"
)

type waitCmd struct {
	Jobs    []string      `arg:"" optional:"" name:"job" help:"Job, array or hold IDs, or 'last' for your most recent job or array."`
	Mine    bool          `help:"Wait for all your unfinished jobs and arrays."`
	For     string        `default:"done" enum:"scheduled,done" placeholder:"WHAT" help:"What to wait for: scheduled (devices are allocated) or done (the job has finished)."`
	Timeout time.Duration `placeholder:"D" help:"Stop waiting after this long and exit with code 124."`
	Fetch   bool          `help:"Download the jobs' result files after waiting, like rc fetch."`
	// Output is empty by default: rc wait prints only messages on stderr.
	Output string `short:"o" default:"" enum:"table,text,wide,json,jsonl,yaml,name," placeholder:"FORMAT" help:"Print the jobs before exiting: table, wide, json, jsonl, yaml or name."`
}

func (v *waitCmd) Run(a *app, c *client.Client) error {
	switch {
	case v.Timeout < 0:
		return &failure.Usage{Text: "--timeout cannot be negative"}
	case v.Fetch && v.For == forScheduled:
		return &failure.Usage{Text: "--fetch waits for the job to finish; remove --for scheduled, or use rc fetch --watch"}
	case v.Mine && len(v.Jobs) > 0:
		return &failure.Usage{Text: "give either job IDs or --mine"}
	case !v.Mine && len(v.Jobs) == 0:
		return &failure.Usage{Text: "no job given; add its ID, or use --mine for all your jobs"}
	}
	a.fetches = v.Fetch
	ctx := a.ctx
	if v.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, v.Timeout)
		defer cancel()
	}
	ids, err := v.ids(ctx, a, c)
	switch {
	case err != nil && a.interrupted():
		return a.stoppedWatching()
	case err != nil && ctx.Err() != nil:
		why := failure.Of(err)
		return a.reportLate([]failure.Result{{Code: failure.CodeDeadline, Hint: why.Hint, Next: why.Next,
			Message: why.Message.Within("could not list your jobs within "+model.FormatDuration(v.Timeout)+": ", "")}})
	case err != nil:
		return err
	}
	defer a.prepareFetch(nil)()
	arrays, jobs := job.SplitArrays(ids)
	w := &job.Waiter{Cluster: a.cluster(c), IDs: jobs, Scheduled: v.For == forScheduled, Timeout: v.Timeout}
	if err = w.CheckArrays(ctx, arrays); err == nil {
		err = w.Wait(ctx)
	}
	var late []failure.Result
	switch {
	case err == nil:
	case a.interrupted():
		return a.stoppedWatching()
	case ctx.Err() != nil:
		final, cancel := context.WithTimeout(a.ctx, finalCheckTimeout)
		defer cancel()
		late = w.CheckLate(final)
	default:
		return err
	}
	a.hintAfterWait(c, w.Seen)
	var ended []*wire.ArrayMembers
	code, lateArrays, err := v.waitForArrays(ctx, a, c, arrays, func(list *wire.ArrayMembers) { ended = append(ended, list) })
	if err != nil && a.interrupted() {
		return a.stoppedWatching()
	} else if err != nil {
		return err
	}
	if late = append(late, lateArrays...); v.Output != "" {
		if err := v.printWaited(a, c, w.Seen, arrays, lateArrays); err != nil {
			return err
		}
	}
	if code = max(code, w.ExitCode()); code != failure.ExitOK && (arrays != nil || v.Mine) {
		code = failure.ExitNoCode
	}
	if code = v.afterAll(a, c, w.Seen, ended, code); len(late) > 0 {
		return a.reportLate(late)
	}
	if code != failure.ExitOK {
		return failure.Exit(code)
	}
	return nil
}

// afterAll calls afterJob and afterArray. Without --fetch, it does so only for a single one, because each
// can wait for its host.
func (v *waitCmd) afterAll(a *app, c *client.Client, jobs []*wire.JobView, arrays []*wire.ArrayMembers, code int) int {
	if !v.Fetch && len(jobs)+len(arrays) > 1 {
		return code
	}
	for _, view := range jobs {
		if view == nil || a.interrupted() {
			continue
		}
		if v.Fetch && !v.Mine && !describe.HasDirectory(&view.Job) {
			a.logf("%s has no directory of its own, so there is nothing to fetch", describe.JobName(&view.Job))
		}
		code = a.afterJob(c, &view.Job, fetch.Options{}, code)
	}
	for _, list := range arrays {
		if !a.interrupted() {
			code = a.afterArray(c, "", list, code)
		}
	}
	return code
}

// ids returns the IDs to wait for.
func (v *waitCmd) ids(ctx context.Context, a *app, c *client.Client) ([]string, error) {
	if !v.Mine {
		return v.Jobs, nil
	}
	owner, ids, err := a.cluster(c).OwnUnfinished(ctx, a.env)
	if err == nil && len(ids) == 0 {
		a.logf("%s has no running or queued jobs", owner)
	}
	return ids, err
}

// viewListing prints jobs as jobListing does. The JSON and YAML formats also
// contain the position in the queue and why a job waits.
func viewListing(now time.Time) table.Listing[*wire.JobView] {
	jobs := describe.JobListing(now)
	l := table.Listing[*wire.JobView]{
		Name:  func(view *wire.JobView) string { return view.Job.ID },
		Short: func(view *wire.JobView) (map[string]string, string) { return jobs.Short(view.Job) },
		State: func(view *wire.JobView) string { return jobs.State(view.Job) },
	}
	for _, c := range jobs.Columns {
		l.Columns = append(l.Columns, table.Column[*wire.JobView]{Heading: c.Heading, In: c.In, Optional: c.Optional, Droppable: c.Droppable, Cell: func(view *wire.JobView) string { return c.Cell(view.Job) }})
	}
	return l
}

// finalCheckTimeout limits the final check of the jobs after --timeout.
var finalCheckTimeout = time.Second // longer in tests

// reportLate reports the unfinished jobs after --timeout: one line for each, or one
// object for programs.
func (a *app) reportLate(late []failure.Result) error {
	all := late[0]
	for _, f := range late[1:] {
		all.Message = suggest.Join("; ", all.Message, f.Message)
		all.Next = slices.Concat(all.Hint.Steps, all.Next, f.Hint.Steps, f.Next)
		all.Hint = suggest.Textf("%s; %s", all.Hint, f.Hint) // keeps the steps of each job together
	}
	if a.forPrograms {
		late = []failure.Result{all}
	}
	for _, f := range late {
		a.report(f)
	}
	return failure.Exit(failure.ExitDeadline)
}
