package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/fetch"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

type attachCmd struct {
	Job      string `arg:"" help:"Job ID, or 'last' for your most recent job."`
	Merge    bool   `help:"Print the job's stderr to stdout, in the original order."`
	TakeOver bool   `help:"Take control of the job's terminal from another client."`
	As       string `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	resultFlag
}

func (v *attachCmd) Run(a *app, c *client.Client) error {
	if v.TakeOver && !term.IsTerminal(int(os.Stdin.Fd())) {
		return &failure.Usage{Text: "--take-over requires a terminal on stdin"}
	}
	view, err := a.cluster(c).ResolveJob(a.ctx, v.Job)
	if err != nil {
		return err
	}
	r := a.runner(c, v.As)
	r.Job, r.Target, r.Stdio, r.Watching, r.merge = &view.Job, describe.Requested(&view.Job), view.Job.Stdio, true, v.Merge
	if a.outcome != nil {
		a.outcome.onStderr = true
	}
	a.follow(func() *wire.Job { return r.Job })
	switch {
	case r.Stdio != "tty" && !r.Job.Interactive && v.TakeOver:
		return &failure.Usage{Text: "job " + r.Job.ID + " has no terminal; remove --take-over to follow its logs"}
	case r.Attached():
		r.ReportNotes(r.Job)
		return v.join(r)
	}
	r.useKeyboard(r.Job.Interactive)
	if err := r.WaitInQueue(); err != nil {
		return err
	}
	if describe.NeverPlaced(r.Job) {
		a.logf("job %s: %s", r.Job.ID, describe.EndText(r.Job))
		return nil
	}
	a.logf("job %s %s", r.Job.ID, describe.Assignment(r.Job))
	defer r.WatchAttempts(a.ctx, r.Job)()
	if err := r.Stream(r.app.stdout, r.app.stderr, r.merge); err != nil {
		return err
	}
	// The output ends when the job ends, or later.
	end, err := c.WaitTerminal(a.ctx, r.Job.ID, job.EndWait)
	switch {
	case err != nil && a.interrupted():
		return r.Interrupt()
	case err != nil:
		a.logf("could not read the result of job %s: %s", r.Job.ID, failure.Text(err))
	default:
		r.Job = r.ReportResults(a.ctx, end)
		a.logf("job %s: %s", end.ID, describe.EndText(end))
		a.confirmUnopenedGPU(c)
		a.afterJob(c, r.Job, fetch.Options{}, failure.ExitOK)
	}
	return r.checkComplete()
}

// checkComplete returns an exit code if part of the output is missing, which has
// been reported before.
func (r *runner) checkComplete() error {
	if r.Missing {
		return failure.Exit(failure.ExitFailed)
	}
	return nil
}

// control is whether a client sends the keys that are typed to the terminal of a job.
type control uint8

const (
	controlNone   control = iota
	controlIfFree         // fails if another client does
	controlAlways         // in place of the other client
)

// control returns how to attach to a job. Ctrl-C ends rc while the job is queued.
func (v *attachCmd) control(of *wire.Job) control {
	switch {
	case v.TakeOver:
		return controlAlways
	case of.Stdio == job.StdioTTY && of.State != "queued" && !client.Terminal(of) &&
		term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stdout.Fd())):
		return controlIfFree
	}
	return controlNone
}

// join attaches to a job with a terminal or a pipe.
func (v *attachCmd) join(r *runner) error {
	r.replayed = r.Stdio == job.StdioTTY
	a, job := r.app, r.Job
	if job.State == "queued" {
		a.logf("job %s is queued; waiting for it to start", job.ID)
	}
	control := v.control(job)
	if control != controlNone {
		a.logf("attaching to the terminal of job %s. To detach, type ~. at the start of a line", job.ID)
	}
	end, err := r.terminal(control)
	if refusal, ok := errors.AsType[*client.APIError](err); ok && control == controlIfFree && refusal.Code == wire.CodeInputInUse {
		a.say(suggest.Text("another client controls the terminal; this one is read-only").
			With(suggest.RC("Take over", "attach", "--take-over", job.ID)))
		end, err = r.terminal(controlNone)
	}
	if errors.Is(err, term.ErrDetached) {
		a.say(suggest.Text("detached from job "+job.ID+"; it continues").
			With(suggest.RC("Reattach", "attach", job.ID), suggest.RC("Stop", "kill", job.ID)))
		return failure.Exit(failure.ExitInterrupted)
	}
	if err := r.OutputEnded(end, err); err != nil {
		return err
	}
	return r.checkComplete()
}

// terminal prints the output of a job with a terminal and, with control, sends the
// keys that are typed. It returns when the job ends, the user detaches (errDetached)
// or rc is interrupted, and restores the local terminal.
func (r *runner) terminal(control control) (client.StreamEnd, error) {
	a := r.app
	stderr := a.stderr
	defer func() { a.stderr = stderr }()
	stdout := term.NotingRow(a.stdout)
	options := client.AttachOptions{Submitter: r.Submitter, Gap: r.Gap}
	onScreen := term.IsTerminal(int(os.Stdout.Fd()))
	if control != controlNone {
		options.IfFree = control == controlIfFree
		in, err := term.OpenInput()
		if err != nil {
			return client.StreamEnd{}, err
		}
		defer in.Close()
		resized, stop := term.NotifyResize()
		defer stop()
		keys := &term.Detacher{Read: in.Read}
		options.In = func(ctx context.Context, p []byte) (int, error) {
			n, err := keys.Next(ctx, p)
			if errors.Is(err, term.ErrDetached) && onScreen {
				fmt.Fprint(stdout, "\r\n") // leave the line of the job's prompt
			}
			return n, err
		}
		options.Size, options.Resized = term.TerminalSize, resized
		options.TakenOver = func() {
			a.logf("another client now controls the terminal; this one is read-only. Type ~. to detach")
		}
		if onScreen {
			view := &term.Screen{Out: stdout, Size: term.TerminalSize}
			options.Stdout, a.stderr = view, term.ScreenWriter{Screen: view}
		} else {
			options.Stdout, a.stderr = stdout, term.CRLF{W: a.stderr}
		}
		defer term.RestoreTerminal()
		if err := term.RawTerminal(); err != nil {
			return client.StreamEnd{}, err
		}
	} else {
		options.Stdout = stdout
	}
	options.Stderr = stderr
	if r.replayed {
		old := &term.Replay{Out: options.Stdout}
		options.Stdout = old
		options.Gap = func(g client.Gap) error {
			old.Skip(g.To)
			return r.Gap(g)
		}
		if control == controlNone {
			old.Live = math.MaxInt64 // the terminal of another client answers the questions
		} else {
			options.Live = func(offset int64) { old.Live = offset }
		}
	}
	_, end, err := r.Client.Attach(a.ctx, r.Job.ID, options)
	return end, err
}

// setTerminal sets the default command, and the type and size of the local
// terminal in env. It fails if stdin is not a terminal.
func (v *runCmd) setTerminal(a *app, env map[string]string) error {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return &failure.Usage{Text: "--tty requires a terminal on stdin; without --tty, rc " + a.verb + " prints the output of the command"}
	}
	if len(v.withEntrypoint(v.Command)) == 0 {
		v.Command = model.ShellCommand
	}
	usual := map[string]string{"TERM": human.FirstOf(a.env("TERM"), term.TerminalType), model.DetachTimeoutEnv: human.FirstOf(v.DetachTimeout, detachTimeout)}
	if cols, rows, ok := term.TerminalSize(); ok {
		usual[model.TTYSizeEnv] = fmt.Sprintf("%dx%d", cols, rows)
	}
	for name, value := range usual {
		if _, own := env[name]; !own && value != "" {
			env[name] = value
		}
	}
	return nil
}

// detachTimeout is the default of --detach-timeout. It is longer than the
// default of the controllers, because rc can attach again.
const detachTimeout = "10m"

// attach is follow for a job with a terminal.
func (r *runner) attach() error {
	end, err := r.terminal(controlAlways)
	if errors.Is(err, term.ErrDetached) {
		r.app.say(suggest.Textf("detached from job %s; it continues on %s", r.Job.ID, describe.ShortDevices(r.Job)).
			With(suggest.RC("Reattach", "attach", r.Job.ID), suggest.RC("Stop", "kill", r.Job.ID)))
		if patience, err := model.DetachTimeout(r.detachAfter); err == nil && patience > 0 {
			r.app.logf("it will be killed if no client reattaches within %s", model.FormatDuration(patience))
		}
		return failure.Exit(failure.ExitInterrupted)
	}
	return r.ReportOutputError(r.OutputEnded(end, err))
}

type logsCmd struct {
	Job    string `arg:"" help:"Job ID, array ID, service name, or 'last' for your most recent job or array."`
	Follow bool   `short:"f" help:"Stream the logs until the job finishes."`
	Tail   *int   `placeholder:"N" help:"Start with the last N lines, without downloading earlier logs."`
	Since  string `placeholder:"TIME" help:"Show logs written since this time or duration ago, e.g. 03:00 or 10m."`
	Until  string `placeholder:"TIME" help:"Show logs written before this time or duration ago."`
	Rank   *int   `placeholder:"N" help:"Show logs from only this rank of a multi-node job, counting from 0."`

	Timestamps bool `help:"Prefix each line with the time it was written."`
	Compact    bool `help:"Collapse progress bars and other redrawn lines to their final state (the default with --tail on a terminal)."`
	staleFlag

	period period
}

func (v *logsCmd) Run(a *app, c *client.Client) (err error) {
	if v.Follow && v.Stale {
		return errStaleFollow("-f")
	}
	if v.Tail != nil && v.Until != "" {
		return &failure.Usage{Text: "--tail and --until cannot be used together; use --since instead of --tail"}
	}
	if v.period, err = parsePeriod(v.Since, v.Until, v.Follow); err != nil {
		return err
	}
	if describe.IsArrayID(v.Job) {
		return v.ofArray(a, c)
	}
	view, err := a.cluster(c).ResolveJob(a.ctx, v.Job)
	service, err := a.cluster(c).ServiceNamed(a.ctx, v.Job, err)
	switch {
	case err != nil:
		return err
	case service != nil:
		return v.ofService(a, c, service)
	}
	return v.ofJob(a, c, view)
}

func (v *logsCmd) ofJob(a *app, c *client.Client, view *wire.JobView) (err error) {
	if v.Follow && view.Job.State == "queued" {
		if _, err := a.cluster(c).WatchQueued(a.ctx, &view.Job); err != nil && a.interrupted() {
			return a.stoppedWatching()
		} // after another error, the request for the output reports it
	}
	if v.Follow && !client.Terminal(&view.Job) {
		defer a.cluster(c).WatchAttempts(a.ctx, &view.Job)()
	} else {
		a.cluster(c).ReportNotes(&view.Job)
	}
	ids := client.Ranks(&view.Job)
	switch {
	case v.Rank != nil && (*v.Rank < 0 || *v.Rank >= len(ids)):
		return &failure.Usage{Text: fmt.Sprintf("job %s has no rank %d; use --rank 0 to %d", view.Job.ID, *v.Rank, len(ids)-1)}
	case v.Rank != nil:
		err = c.LogsWith(a.ctx, ids[*v.Rank], a.stdout, v.options(a))
	case len(ids) > 1:
		err = job.LogsOfRanks(a.ctx, c, &view.Job, a.stdout, v.options(a))
	case view.Job.Interactive && term.OnTerminal(a.stdout):
		display := term.NewDisplay(a.stdout)
		err = c.LogsWith(a.ctx, view.Job.ID, display, v.options(a))
		display.Reset()
	default:
		err = c.LogsWith(a.ctx, view.Job.ID, a.stdout, v.options(a))
	}
	switch {
	case err != nil && a.interrupted():
		return a.stoppedWatching()
	case v.Stale && errors.Is(err, client.ErrUnreachable):
		return &failure.State{Exit: failure.ExitUnreachable, Code: wire.CodeNoLeader,
			Text:  fmt.Sprintf("no reachable controller has the complete logs of job %s; try again when there is a leader", view.Job.ID),
			Steps: []suggest.Step{steps.ShowPeers}}
	}
	return err
}

// options returns which output the flags select.
func (v *logsCmd) options(a *app) client.LogsOptions {
	o := client.LogsOptions{Follow: v.Follow, Tail: v.Tail, Since: v.period.since, Until: v.period.until}
	onTerminal := term.OnTerminal(a.stdout)
	o.Compact = v.Compact || onTerminal && v.Tail != nil && !a.given("compact")
	o.SeparateStreams = onTerminal || o.Compact // else the next state of a bar would replace a line of stdout
	if v.Timestamps {
		o.Zone = time.Local
	}
	return o
}
