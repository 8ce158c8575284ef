package job

import (
	"context"
	"errors"
	"io"
	"math"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/model"
	"rcd/wire"
)

// streamScreen is Stream for an interactive job on a terminal. It also sends the keys, if rc has them.
func (r *Tracker) streamScreen(stdout, stderr io.Writer, merge bool) (client.StreamEnd, error) {
	display := term.NewDisplay(stdout)
	defer display.Reset()
	if r.Screen != "" {
		keys, err := term.OpenKeyboard()
		if err != nil {
			return client.StreamEnd{}, err
		}
		defer func() {
			keys.Close()
			if display.TypedAhead() { // not quoted, because it may be a password
				r.note("job " + r.Job.ID + " received what you typed, so your shell did not; to type ahead, use rc run -n")
			}
		}()
		if !r.Watching {
			display.AnswerFrom(0)
		}
		defer r.sendKeys(r.Job.ID, keys, display)()
	}
	stdout, stderr = term.JobOutput(display, stderr, merge)
	_, end, err := r.Client.Stream(r.ctx, r.Job.ID, client.StreamOptions{Stdout: r.watchDriver(stdout, r.emit), Stderr: r.watchDriver(stderr, r.emit), Gap: func(g client.Gap) error {
		display.Skip(g.To)
		return r.Gap(g)
	}})
	return end, err
}

// sendKeys gives the keyboard to each attempt of a job while it runs, until stop.
func (r *Tracker) sendKeys(id string, keys *term.Keyboard, display *term.Display) (stop func()) {
	patient := r.Cluster // the keys last as long as the output
	patient.WaitForNetwork = true
	return patient.inBackground(r.ctx, 0, func(ctx context.Context, c *client.Client) {
		ctx, giveUp := context.WithCancel(ctx)
		defer giveUp()
		defer keys.Release()
		defer display.AnswerFrom(math.MaxInt64)
		lease, endAttempt := "", func() {}
		defer func() { endAttempt() }()
		// The reading of the output reports outages.
		_, _ = c.Watch(ctx, id, func(view *wire.JobView) bool {
			if j := view.Job; j.State == model.JobRunning.String() && j.Lease != lease {
				endAttempt()
				lease = j.Lease
				endAttempt = patient.inBackground(ctx, 0, func(ctx context.Context, c *client.Client) {
					r.typeInto(ctx, c, &j, keys, display, giveUp)
				})
			}
			return client.Terminal(&view.Job)
		})
	})
}

// typeInto sends the keys to one attempt, and after its end drops them until ctx ends.
func (r *Tracker) typeInto(ctx context.Context, c *client.Client, j *wire.Job, keys *term.Keyboard, display *term.Display, giveUp func()) {
	read := func(ctx context.Context, p []byte) (int, error) {
		n, err := keys.Read(ctx, p)
		display.Typed(p[:n])
		return n, err
	}
	o := client.AttachOptions{
		In: read, InputOnly: true, KeysFor: j.Lease, Submitter: r.Submitter, Size: term.TerminalSize, Resized: keys.Resized,
		TakenOver: func() {
			r.note("another client took over the keyboard; still showing output")
			giveUp()
		},
	}
	if r.Watching {
		o.Live = display.AnswerFrom
	}
	_, _, err := c.Attach(ctx, j.ID, o)
	if refusal, ok := errors.AsType[*client.APIError](err); ok && refusal.Code != wire.CodeNotFound {
		keys.Release() // the host has given it pipes, or it is the job of another user
		return
	}
	for dropped := make([]byte, 1<<10); ctx.Err() == nil; {
		_, _ = read(ctx, dropped)
	}
}
