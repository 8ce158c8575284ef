package job

import (
	"context"
	"fmt"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
)

// The limits of --session-timeout, which the controllers also check, and its
// default.
const (
	MinSession     = 15 * time.Second
	MaxSession     = time.Hour
	DefaultSession = time.Minute
)

// QueueSession is how long a queued job of rc run waits without contact with rc. A
// job survives a closed laptop, but the job of a cancelled CI step does not start
// later.
const QueueSession = 10 * time.Minute

// NeedsQueueSession reports whether a job that rc follows must not start long after rc was last seen.
func (r *Tracker) NeedsQueueSession() bool {
	return r.Session == 0 && (!r.WaitForNetwork || r.Stdio != "")
}

// KeepQueued sends the heartbeats of a job that has a session only in the queue.
// Most jobs leave the queue before the first one is due.
func (r *Tracker) KeepQueued() (stop func()) {
	r.keepQueued = true
	id := r.Job.ID
	return r.inBackground(r.ctx, QueueSession/3, func(ctx context.Context, c *client.Client) {
		// The wait for the job reports errors.
		_ = c.KeepSession(ctx, id, client.SessionOptions{Submitter: r.Submitter, Timeout: QueueSession})
	})
}

// KeepSession sends the heartbeats of a job or hold with a session until stop, also
// during its release.
func (r *Tracker) KeepSession() (stop func()) {
	id, job := r.Job.ID, r.Job.Kind+" "+r.Job.ID
	return r.inBackground(context.WithoutCancel(r.ctx), 0, func(ctx context.Context, c *client.Client) {
		err := c.KeepSession(ctx, id, client.SessionOptions{
			Submitter: r.Submitter, Timeout: r.Session,
			Silent:   func(silent, left time.Duration) { r.emit(SessionSilent{Name: job, Silent: silent, Left: left}) },
			Restored: func() { r.emit(SessionRestored{Name: job}) },
		})
		if err != nil && ctx.Err() == nil {
			r.emit(SessionFailed{Name: job, Err: err, Session: r.Session})
		}
	})
}

// sessionEnd describes what happens to a job or hold with a session after rc has exited.
func (r *Tracker) sessionEnd(kind string) string {
	return fmt.Sprintf("%s %s will be stopped after %s without rc", kind, r.Job.ID, human.Duration(r.Session))
}
