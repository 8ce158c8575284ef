package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/job"
	"rcd/internal/text/suggest"
)

// repeatedSignalGrace is long enough to cancel a job. timeout(1) sends its signal to the command and
// again to its process group, and a closed terminal can cause two SIGHUPs.
const repeatedSignalGrace = job.CleanupTimeout + time.Second

// interruptible returns a context that ends with job.ErrInterrupted at the first
// SIGINT, SIGTERM or SIGHUP, except one that a.choice handles. A second key on a terminal ends rc
// immediately. Another second signal ends it after repeatedSignalGrace. SIGHUP is included so that closing the terminal
// releases holds and cancels queued jobs; under nohup it is ignored. SIGPIPE causes
// write errors instead of ending rc, so that rc run can print how to follow the job.
func (a *app) interruptible(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signals, pipes := make(chan os.Signal, 2), make(chan os.Signal, 1)
	a.signals = signals
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	signal.Notify(pipes, syscall.SIGPIPE)
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		var overdue <-chan time.Time
		for {
			select {
			case received := <-signals:
				a.ctrlC.Store(received == syscall.SIGINT)
				if ctx.Err() != nil {
					if received == syscall.SIGQUIT || received == syscall.SIGINT && term.HasTerminal() {
						exitInterrupted()
					}
					if overdue == nil {
						overdue = time.After(repeatedSignalGrace)
					}
					continue
				}
				if choose := a.choice.Load(); choose != nil && received == syscall.SIGINT && (*choose)() {
					continue
				}
				if received == syscall.SIGQUIT {
					term.NewRow(a.stderr) // after the ^\ that the terminal shows
					cancel(job.ErrLeft)
				}
				cancel(job.ErrInterrupted)
			case <-overdue:
				exitInterrupted()
			case <-done:
				return
			}
		}
	}()
	return ctx, func() {
		if ctx.Err() == nil { // otherwise a repeated signal could replace the exit code
			signal.Stop(signals)
		}
		signal.Stop(pipes)
		close(done)
		<-stopped
		cancel(context.Canceled)
	}
}

// exitInterrupted ends rc without waiting for a controller.
func exitInterrupted() {
	term.RestoreTerminal()
	os.Exit(failure.ExitInterrupted)
}

// stoppedWatching handles Ctrl-C of a command that only reads.
func (a *app) stoppedWatching() error {
	return a.endInterrupted("stopped watching; jobs are not affected")
}

// endInterrupted prints a message after Ctrl-C and returns the exit code.
func (a *app) endInterrupted(text string, steps ...suggest.Step) error {
	return a.endInterruptedWith(text, suggest.Steps(steps...))
}

// endInterruptedWith is endInterrupted for a hint that can have a text.
func (a *app) endInterruptedWith(text string, hint suggest.Message) error {
	a.report(failure.Result{Code: failure.CodeInterrupted, Message: suggest.Text(text), Hint: hint})
	return failure.Exit(failure.ExitInterrupted)
}

// requestInterrupted handles Ctrl-C during a request.
func (a *app) requestInterrupted(err error) error {
	var outage *client.OutageError
	f := failure.Result{Code: failure.CodeInterrupted, Message: suggest.Text("interrupted; nothing was changed")}
	if errors.As(err, &outage) && outage.Unknown {
		f.Message = suggest.Text("interrupted; the request was already sent and may have taken effect")
		f.Hint = suggest.Steps(suggest.RC("Check your jobs before you retry", "jobs"), suggest.RC("Check the devices", "devices"))
		f.RequestID = outage.RequestID
	}
	a.report(f)
	return failure.Exit(failure.ExitInterrupted)
}

// interrupted reports whether a signal has ended a.ctx.
func (a *app) interrupted() bool {
	return a.ctx != nil && errors.Is(context.Cause(a.ctx), job.ErrInterrupted)
}

// endLoop ends rc by SIGINT after Ctrl-C on a terminal. A shell ends a loop only if its command ends this
// way, and would otherwise start the next job. $? is 130 in both cases.
func (a *app) endLoop(code int) {
	if code != failure.ExitInterrupted || !a.ctrlC.Load() {
		return
	}
	if term.HasTerminal() || a.stopped.Load() {
		endByInterrupt()
	}
}
