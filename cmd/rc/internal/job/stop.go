package job

import (
	"context"
	"errors"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// Release ends a hold or a job, given by its ID or its device, and waits for its end up to CancelWait. It
// returns the job, and the IDs of the jobs inside a hold that have not stopped.
func (c Cluster) Release(ctx context.Context, id, submitter string, force bool) (job *wire.Job, inside []string, err error) {
	if err := NoArray(id); err != nil {
		return nil, nil, err
	}
	if strings.Contains(id, ":") {
		d, err := c.deviceNamed(ctx, id)
		if err != nil {
			return nil, nil, err
		}
		if d.JobID == "" {
			return nil, nil, failure.NotFound(id+" is "+wire.AvailabilityOf(&d).Text(), suggest.RC("List your jobs", "ps", "--mine"))
		}
		id = d.JobID
	}
	job, err = c.Client.Release(ctx, id, submitter, force)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, CancelWait)
	defer cancel()
	if end, err := c.Client.WaitTerminal(ctx, job.ID, 0); err == nil {
		job = end
		inside = waitInside(ctx, c.Client, job)
	}
	return job, inside, nil
}

// waitInside waits until the jobs inside an ended hold have stopped, which frees
// the device. It returns the IDs of those that are still running when ctx ends.
func waitInside(ctx context.Context, c *client.Client, hold *wire.Job) (ids []string) {
	if hold.Kind != describe.KindHold {
		return nil
	}
	var live []wire.Job
	for _, state := range []string{"assigned", "running"} {
		jobs, err := c.Jobs(ctx, client.JobsOptions{Hold: hold.ID, State: state, Limit: maxInsideHold})
		if err != nil {
			return nil // the hold has ended in any case
		}
		live = append(live, jobs...)
	}
	for i := range live {
		if _, err := c.WaitTerminal(ctx, live[i].ID, 0); err != nil {
			ids = append(ids, live[i].ID)
		}
	}
	return ids
}

// maxInsideHold is the limit of jobs inside a hold.
const maxInsideHold = 64

// StopJob requests the end of the job, waits for it until ctx ends, and updates
// r.Job. asked is false if the job had already ended, which is not an error. It
// can be true together with an error: the request was accepted, but the state
// could not be read.
func (r *Tracker) StopJob(ctx context.Context) (asked bool, err error) {
	ctx = overload.Urgent(ctx)
	if r.Job.Kind == describe.KindHold && r.Job.State != model.JobQueued.String() {
		_, err = r.Client.Release(ctx, r.Job.ID, r.Submitter, false) // it is shown as released, not as killed
	} else {
		err = r.Client.Kill(ctx, r.Job.ID, r.Submitter)
	}
	had := errors.Is(err, client.ErrNotCancellable) || failure.HasCode(err, failure.CodeNotReleasable)
	if err != nil && !had {
		return false, err
	}
	view, err := r.Client.Watch(ctx, r.Job.ID, func(view *wire.JobView) bool {
		r.Job = &view.Job
		return client.Terminal(&view.Job)
	})
	if err == nil {
		r.Job = &view.Job
	}
	return !had, err
}

// Interrupt does what an interruption means for the job, and returns an *Aborted.
func (r *Tracker) Interrupt() error {
	id := r.Job.ID
	switch {
	case r.Watching:
		return r.abort(failure.ExitInterrupted, suggest.Text("detached from job "+id+"; it continues").With(suggest.RC("Follow", "attach", id), suggest.RC("Stop", "kill", id)))
	case r.Job.Kind == describe.KindHold:
		r.ReleaseHold(true)
		return r.abort(failure.ExitInterrupted)
	}
	return r.cancelOrDetach()
}

// cancelOrDetach handles Ctrl-C of rc run. It cancels a queued job, and leaves a
// running job running so that no work is lost. The job of rc exec is killed.
func (r *Tracker) cancelOrDetach() error {
	if r.Exec || r.Session > 0 {
		return r.stopExec("interrupted", failure.ExitInterrupted)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), CleanupTimeout)
	defer cancel()
	id := r.Job.ID
	asked, err := r.cancelIfQueued(ctx)
	var said []suggest.Message
	switch {
	case asked:
		said = append(said, suggest.Text(describe.Stop(r.Job)))
	case err != nil:
		said = append(said, failure.Message(err).Within("interrupted; could not read the state of job "+id+": ", ""))
		said = append(said, suggest.Text("it may be queued or running").With(r.FollowStep(), suggest.RC("Stop", "kill", id)))
	case client.Terminal(r.Job):
		logs := r.FollowStep().Labeled("Logs")
		logs.Args = slices.DeleteFunc(logs.Args, func(arg string) bool { return arg == "-f" })
		said = append(said, suggest.Textf("job %s had already ended%s", id, describe.HowEnded(r.Job)).
			With(logs))
	case r.Job.State == model.JobQueued.String():
		said = append(said, suggest.Text("job "+id+" stays in the queue").With(r.FollowStep(), suggest.RC("Stop", "kill", id)))
	case r.Stopping.Load() && describe.HasDirectory(r.Job):
		said = append(said, suggest.Text("job "+id+" is still stopping").
			With(suggest.RC("Get its files", "wait", "--fetch", id), suggest.RC("End it now", "kill", id)))
	case r.Stopping.Load():
		said = append(said, suggest.Text("job "+id+" is still stopping").
			With(r.FollowStep(), suggest.RC("End it now", "kill", id)))
	default:
		said = append(said, suggest.Textf("job %s is still running on %s", id, describe.ShortDevices(r.Job)).
			With(r.FollowStep(), suggest.RC("Stop", "kill", id)))
	}
	return r.abort(failure.ExitInterrupted, said...)
}

// timedOut cancels the job after --timeout. It returns nil if the job left the
// queue before it could be cancelled.
func (r *Tracker) timedOut() error {
	ctx, cancel := context.WithTimeout(r.ctx, CancelWait)
	defer cancel()
	asked, err := r.cancelIfQueued(ctx)
	switch {
	case err != nil && r.interrupted():
		return r.Interrupt()
	case asked && describe.NeverPlaced(r.Job):
		return r.abort(failure.ExitDeadline, suggest.Textf("cancelled %s; it was still queued after %s", describe.JobName(r.Job), model.FormatDuration(r.Timeout)))
	case asked:
		return r.abort(failure.ExitDeadline, suggest.Textf("%s was still queued after %s; %s", describe.JobName(r.Job), model.FormatDuration(r.Timeout), describe.Stop(r.Job)))
	case err != nil:
		return r.LeaveRunning(err, "it may be queued or running",
			suggest.Textf("could not cancel %s, which was still queued after %s: %s", describe.JobName(r.Job), model.FormatDuration(r.Timeout), failure.Text(err)))
	}
	return nil
}

// cancelIfQueued stops the job if it is still queued, and returns the results of
// stopJob. If the job has started in the meantime, its host stops it.
func (r *Tracker) cancelIfQueued(ctx context.Context) (asked bool, err error) {
	job, err := r.Client.Job(overload.Urgent(ctx), r.Job.ID)
	if err != nil {
		return false, err
	}
	r.Job = job
	if job.State != "queued" || r.staysQueued() {
		return false, nil
	}
	return r.StopJob(ctx)
}

// staysQueued reports whether an interruption leaves a queued job alone: the user has asked for that, or it is
// between two attempts.
func (r *Tracker) staysQueued() bool {
	returned := r.interrupted() && r.Job.Interactive && len(r.Job.EarlierAttempts) > 0
	if returned {
		return true
	}
	return !r.keepQueued && errors.Is(context.Cause(r.ctx), ErrLeft)
}

// holdContinues returns the end of a message about a job: that its hold, if any,
// continues.
func (r *Tracker) holdContinues() string {
	if r.hold == "" {
		return ""
	}
	return "; " + r.Target + " continues"
}

// stopExec kills the job of rc exec and returns the exit code. why is the reason
// for the message.
func (r *Tracker) stopExec(why string, code int) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), CleanupTimeout)
	defer cancel()
	asked, err := r.StopJob(ctx)
	var said []suggest.Message
	switch {
	case asked:
		said = append(said, suggest.Textf("%s; %s%s", why, describe.Stop(r.Job), r.holdContinues()))
	case err == nil:
		said = append(said, suggest.Textf("%s; job %s had already ended%s%s", why, r.Job.ID, describe.HowEnded(r.Job), r.holdContinues()))
	default:
		said = append(said, failure.Message(err).Within(why+"; could not stop job "+r.Job.ID+": ", ""))
		until := ""
		if r.hold != "" {
			until = " until " + r.Target + " ends"
		}
		said = append(said, suggest.Text("it may continue"+until).With(suggest.RC("Stop", "kill", r.Job.ID)))
	}
	return r.abort(code, said...)
}
