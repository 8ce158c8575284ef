package job

import (
	"context"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// CheckHold returns an error for a hold without a time limit or a reason.
func CheckHold(ttl time.Duration, reason string) error {
	switch {
	case ttl < time.Second:
		return &failure.Usage{Text: "--ttl is required and must be at least 1s, e.g. --ttl 2h"}
	case human.FirstOf(reason) == "":
		return &failure.Usage{Text: "--reason is required; other users see it while they wait"}
	}
	return nil
}

// WatchHold reports the changes of a hold until it has ended or, with untilRunning, has its device. It
// updates r.Job.
func (r *Tracker) WatchHold(untilRunning bool) error {
	var (
		contact contactReporter
		device  string    // as last reported, or ""
		until   time.Time // end of the hold as last reported, or zero
	)
	id := r.Job.ID
	_, err := r.Client.Watch(r.ctx, id, func(view *wire.JobView) bool {
		r.Job = &view.Job
		if client.Terminal(r.Job) {
			return true
		}
		contact.update(r.Cluster, view)
		if now := describe.ShortDevices(r.Job); r.Job.State != "queued" && now != device {
			device = now
			r.emit(Assigned{Job: r.Job})
		}
		if end := r.Job.LatestEnd(); !end.IsZero() && !end.Equal(until) {
			until = end
			r.emit(Reserved{JobID: id, Device: device, Until: until, ForSSH: r.ForSSH})
		}
		return untilRunning && r.Job.State == "running"
	})
	switch {
	case err != nil && r.interrupted():
		return r.Interrupt()
	case err != nil && r.Session > 0:
		return r.abort(failure.CodeOf(err), failure.Message(err), suggest.Text(r.sessionEnd("hold")).With(suggest.RC("Check", "describe", id)))
	case err != nil:
		return r.abort(failure.CodeOf(err), failure.Message(err),
			suggest.Text("hold "+id+" continues without rc").
				With(suggest.RC("Wait for it", "wait", id), suggest.RC("Release", "release", id)))
	}
	return nil
}

// ReleaseHold ends the hold, also after the end of the context, and reports the result. Unless it was
// interrupted, it does not repeat that the hold has ended.
func (r *Tracker) ReleaseHold(interrupted bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), CleanupTimeout)
	defer cancel()
	switch asked, err := r.StopJob(ctx); {
	case asked, err == nil && interrupted:
		r.emit(Released{Job: r.Job, Before: !asked})
	case err != nil:
		r.emit(ReleaseFailed{JobID: r.Job.ID, Err: err})
		r.emit(HoldContinues{JobID: r.Job.ID, Session: r.Session})
	}
}
