package job

import (
	"context"
	"fmt"
	"slices"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// WaitInQueue waits until the job has left the queue, and updates r.Job. It returns an error if the job has ended because of
// --timeout.
func (r *Tracker) WaitInQueue() error {
	if r.Job.State != "queued" {
		return nil
	}
	ctx, cancel := r.queueContext()
	defer cancel()
	reporter := queueReporter{emit: r.emit, target: r.Target}
	update, stop := reporter.patiently()
	job, err := r.Client.WatchQueued(ctx, r.Job.ID, update)
	stop()
	switch {
	case err == nil:
		r.Job = job
		return r.endedLate()
	case r.interrupted():
		return r.Interrupt()
	case ctx.Err() != nil:
		if err := r.timedOut(); err != nil {
			return err
		}
		return r.endedLate()
	}
	return r.LeaveRunning(err, "it may be queued or running", failure.Message(err))
}

// endedLate returns an error if the controllers have cancelled the job after --timeout. They count the same time as rc, and can
// be earlier.
func (r *Tracker) endedLate() error {
	if r.Job.Code != model.EndQueueTimeout.String() {
		return nil
	}
	return r.abort(failure.ExitDeadline, suggest.Textf("%s: %s", describe.JobName(r.Job), describe.EndText(r.Job)))
}

// AwaitEnd waits for the result of a job whose output has ended, and updates r.Job.
func (r *Tracker) AwaitEnd() error {
	if client.Terminal(r.Job) && len(client.Ranks(r.Job)) == 1 {
		return nil
	}
	ctx := r.ctx
	// EndWait does not apply in two cases. If reading the output failed, the job may still run for
	// days. With WaitForNetwork, rc must wait out a network outage of any length.
	if !r.lost && !r.WaitForNetwork {
		var cancel context.CancelFunc
		ctx, cancel = overload.WithTimeout(ctx, EndWait)
		defer cancel()
	}
	job, err := r.Client.WaitTerminal(ctx, r.Job.ID, 0)
	switch {
	case err != nil && r.interrupted():
		return r.Interrupt()
	case err != nil:
		return r.LeaveRunning(err, "its result is not known yet", failure.Message(err))
	}
	r.Job = job
	return nil
}

// WatchQueued waits until any job has left the queue, and reports why it waits.
func (c Cluster) WatchQueued(ctx context.Context, job *wire.Job) (*wire.Job, error) {
	reporter := queueReporter{emit: c.emit, target: describe.Requested(job)}
	update, stop := reporter.patiently()
	defer stop()
	return c.Client.WatchQueued(ctx, job.ID, update)
}

// Waiter waits for jobs, one after the other. It never stops one.
type Waiter struct {
	Cluster
	IDs       []string
	Scheduled bool            // wait for a device, not for the end
	Timeout   time.Duration   // for the messages of CheckLate
	Seen      []*wire.JobView // last known state of the jobs, in the order of IDs
}

// stateEvent returns the event for the state of a job after the wait.
func stateEvent(job *wire.Job) Event {
	if client.Terminal(job) {
		return Ended{Job: job}
	}
	return Assigned{Job: job}
}

// Wait returns nil when every job has reached the requested state.
func (w *Waiter) Wait(ctx context.Context) error {
	// Check all IDs first, so that a wrong one fails immediately.
	for _, id := range w.IDs {
		view, err := w.ResolveJob(ctx, id)
		if err != nil {
			return err
		}
		w.Seen = append(w.Seen, view)
	}
	for i, view := range w.Seen {
		reporter := queueReporter{emit: w.emit, target: describe.Requested(&view.Job)}
		update, stop := reporter.patiently()
		var contact contactReporter
		var attempts attemptReporter
		err := w.watch(ctx, w.Client, view.Job.ID, func(view *wire.JobView) bool {
			w.Seen[i] = view
			if view.Job.State == "queued" && len(w.Seen) == 1 {
				update(view) // these messages do not contain the job ID
			} else {
				update(&wire.JobView{}) // drops a withheld reason
			}
			contact.update(w.Cluster, view)
			attempts.update(w.emit, &view.Job)
			return w.arrived(&view.Job)
		})
		stop()
		if err != nil {
			return err
		}
		w.emit(stateEvent(&w.Seen[i].Job))
		w.Seen[i].Job = *w.ReportResults(ctx, &w.Seen[i].Job)
		w.reportKept(ctx, &w.Seen[i].Job, "")
	}
	return nil
}

// arrived reports whether a job has reached the requested state.
func (w *Waiter) arrived(job *wire.Job) bool {
	if w.Scheduled {
		return job.State != "queued"
	}
	return client.Terminal(job)
}

// CheckLate reads the jobs once more after --timeout, and describes those that have
// not reached the requested state.
func (w *Waiter) CheckLate(ctx context.Context) (late []failure.Result) {
	timeout := model.FormatDuration(w.Timeout)
	for i, id := range w.IDs {
		if i == len(w.Seen) {
			w.Seen = append(w.Seen, nil)
		}
		view := w.Seen[i]
		switch {
		case view == nil:
		case w.arrived(&view.Job):
			continue
		default:
			id = view.Job.ID
		}
		switch now, err := w.ResolveJob(ctx, id); {
		case err == nil:
			view = now
		case view == nil:
			// The same error would follow for the other jobs.
			w.Seen = w.Seen[:i]
			why := failure.Of(err)
			return append(late, failure.Result{Code: failure.CodeDeadline, Message: why.Message.Within(fmt.Sprintf("could not read job %s within %s: ", id, timeout), ""), Hint: why.Hint})
		}
		w.Seen[i] = view
		if w.arrived(&view.Job) {
			w.emit(stateEvent(&view.Job))
			continue
		}
		where, next := describe.State(view)
		late = append(late, failure.Result{Code: failure.CodeDeadline, Message: suggest.Textf("%s is still %s after %s%s", describe.JobName(&view.Job), view.Job.State, timeout, where), Hint: next})
	}
	return late
}

// ExitCode returns the exit code after all jobs have reached the requested state.
func (w *Waiter) ExitCode() int {
	code := failure.ExitOK
	for _, view := range w.Seen {
		of := failure.ExitOK
		switch {
		case !w.Scheduled:
			of = EndCode(&view.Job)
		case describe.NeverPlaced(&view.Job):
			of = failure.ExitNoCode
		}
		if of != failure.ExitOK {
			code = of
		}
	}
	if code != failure.ExitOK && len(w.Seen) > 1 {
		code = failure.ExitNoCode
	}
	return code
}

// EndCode returns the exit code for an ended job or hold. A hold that had a device
// has succeeded, even if it was released.
func EndCode(job *wire.Job) int {
	if job.Kind == describe.KindHold && job.State == "killed" && !describe.NeverPlaced(job) {
		return failure.ExitOK
	}
	return failure.JobCode(job)
}

// OwnUnfinished returns the name of the user, and the IDs of the user's jobs and arrays that have not ended. It leaves
// out holds and copies, which do not end by themselves or have their own client, and the job and the array in
// which rc runs according to env, which cannot end before it.
func (c Cluster) OwnUnfinished(ctx context.Context, env func(string) string) (owner string, ids []string, err error) {
	owner, err = c.Config.Owner(ctx, c.Client, c.Config.Submitter)
	if err != nil {
		return "", nil, err
	}
	if owner == "" { // the request would select the jobs of all users
		return "", nil, &failure.Usage{Text: "cannot determine your username; set RC_SUBMITTER, or pass job IDs"}
	}
	list, err := c.Client.Rows(ctx, wire.RowQuery{Submitter: owner, ByArray: true})
	if err != nil {
		return "", nil, err
	}
	return owner, waitedIDs(list.Rows, env("RC_JOB_ID"), env("RC_HOLD_ID"), env(model.ArrayIDEnv)), nil
}

// waitedIDs returns the IDs for rows, without holds, copies and the own jobs and arrays. A job on several hosts is
// an own job if any of its ranks is.
func waitedIDs(rows []wire.JobRow, own ...string) (ids []string) {
	for _, row := range describe.ShownRows(rows, table.FormatName) {
		ranks := []string{row.ID}
		if number, ok := model.ParseJobID(row.ID); ok && row.Hosts > 1 {
			ranks = nil
			for rank := range row.Hosts {
				ranks = append(ranks, model.JobID(number-uint64(row.Rank)+uint64(rank)))
			}
		}
		isOwn := slices.ContainsFunc(ranks, func(id string) bool { return slices.Contains(own, id) })
		if row.Kind != describe.KindHold && !isOwn {
			ids = append(ids, ranks[0]) // it may have ended, and has the result of all
		}
	}
	return ids
}
