package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// On a terminal, the first Ctrl-C only prints a choice, because the user may want the job to end, or only rc.
// The second one interrupts the job, whose last output rc prints, and the third one leaves. leaveKey leaves the
// job running, as do SIGTERM and SIGHUP.

// slowStop is how long a program can take to exit before rc explains the wait.
const slowStop = 3 * time.Second

// choice is what Ctrl-C does with a job or an array.
type choice struct {
	kind, id string
	stops    string          // for the question, such as "the job"; "": the first press interrupts
	slow     suggest.Message // is printed after slowStop
	queued   func() bool     // if true, there is no choice; may be nil
}

// getsCtrlC reports whether SIGINT comes from a key. In an interactive job, it comes once, from the host.
func (a *app) getsCtrlC() bool { return term.GetsCtrlC() && a.env(model.InteractiveEnv) == "" }

// promptJobChoice handles Ctrl-C until end, while rc follows a job with these variables.
func (r *runner) promptJobChoice(env map[string]string) (end func()) {
	grace := model.FormatDuration(model.InterruptGrace((&model.JobSpec{Env: env}).StopGrace()))
	c := choice{kind: "job", id: r.Job.ID}
	switch {
	case r.Stdio == job.StdioTTY, r.app.verb == "srun": // SIGINT would not reach the tasks of srun
		return func() {}
	case !r.app.getsCtrlC():
		if r.app.env("RC_JOB_ID") == "" || r.Job.Hold == "" {
			return func() {}
		}
		c.slow = suggest.Textf("job %s has up to %s to exit", c.id, grace) // the job around rc is interrupted
	case !r.Exec && r.Session == 0:
		c.stops = "the job"
		c.slow = suggest.Textf("job %s has up to %s to exit; Ctrl-C stops waiting", c.id, grace).
			With(suggest.RC("End it now", "kill", c.id))
	default: // the job ends with rc, so there is nothing to ask
		c.slow = suggest.Textf("job %s has up to %s to exit; Ctrl-C ends it now", c.id, grace)
	}
	return r.handleCtrlC(c)
}

// promptArrayChoice is promptJobChoice for an array, whose state is in latest.
func (r *runner) promptArrayChoice(latest *atomic.Pointer[wire.Array]) (end func()) {
	if !r.app.getsCtrlC() {
		return func() {}
	}
	id := latest.Load().ID
	return r.handleCtrlC(choice{
		kind: "array", id: id, stops: "all its jobs",
		slow:   suggest.Text("its jobs have time to exit; Ctrl-C stops waiting").With(suggest.RC("End them now", "kill", id)),
		queued: func() bool { return latest.Load().State == wire.ArrayQueued },
	})
}

func (r *runner) handleCtrlC(c choice) (end func()) {
	a := r.app
	pressed, asked := term.OutliveCtrlC(), c.stops == ""
	choose := func() bool {
		pressed()
		term.NewRow(term.Console()) // after the ^C that the terminal shows
		switch {
		case a.stopped.Load(), !asked && c.queued != nil && c.queued():
			return false
		case asked:
			return r.interruptJob(c)
		}
		asked = true
		notifyLeave(a.signals)
		a.prompt(suggest.Textf("%s %s is still running", c.kind, c.id).
			With(suggest.Advice(fmt.Sprintf("Press Ctrl-C again to stop %s, or %s to leave it running", c.stops, leaveKey))))
		return true
	}
	a.choice.Store(&choose)
	return func() { a.choice.Store(nil) }
}

// interruptJob requests the kill, and reports whether rc should wait for its end.
func (r *runner) interruptJob(c choice) bool {
	a := r.app
	ctx, cancel := context.WithTimeout(a.ctx, job.CleanupTimeout)
	defer cancel()
	a.logf("stopping %s %s", c.kind, c.id)
	a.stopped.Store(true) // before the request, because the job can end before its response arrives
	err := r.Kill(ctx, c.id, client.KillOptions{Submitter: r.Submitter, Interrupt: true})
	if err != nil && !errors.Is(err, client.ErrNotCancellable) {
		a.stopped.Store(false)
		a.say(failure.Message(err).Within("could not stop "+c.kind+" "+c.id+": ", "").With(suggest.RC("Stop", "kill", c.id)))
		return false
	}
	r.Stopping.Store(true)
	time.AfterFunc(slowStop, func() {
		if a.choice.Load() != nil {
			a.prompt(c.slow)
		}
	})
	return true
}

// prompt prints a message for the person at the keyboard, also with -o json and if stderr is redirected.
func (a *app) prompt(m suggest.Message) {
	term.EndRow(term.Console())
	_, _ = fmt.Fprintf(term.Console(), "rc: %s\n", a.scope().message(m).Lines())
}
