package shim

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/model"
)

// handlerPause is the pause between two searches for a process that handles the grace signal.
const handlerPause = 500 * time.Millisecond

// warning sends a signal to a job some time before its runtime limit, if the job requests one to
// save its state. Only for the supervisor's goroutine.
type warning struct {
	request   model.GraceSignal
	timer     *time.Timer // never fires without a request or a limit
	sent      bool
	delivered bool // the job has received a signal, also if sent was reset
	unhandled bool // the last attempt has found no handler
	implied   bool // the job has --requeue, and has not chosen its signal
	ofOuter   bool // see Handle.Warn
	log       *slog.Logger
}

// newWarning starts the timer of the warning. The limit must be started. The caller stops the
// timer.
func newWarning(spec Spec, l *limit, log *slog.Logger) *warning {
	w := &warning{timer: newWatchdog(0), log: log}
	if text := spec.Env[model.GraceSignalEnv]; text != "" {
		var err error
		if w.request, err = model.ParseGraceSignal(text); err != nil {
			log.Warn("ignored an invalid grace signal", "err", err) // the agent rejects these
		}
	} else if spec.Requeue && spec.Stop.Default {
		w.request, w.implied = defaultGrace(), true
	}
	w.aim(l)
	return w
}

func defaultGrace() model.GraceSignal {
	g, _ := model.ParseGraceSignal(model.DefaultGraceSignal) // it is valid
	return g
}

// aim sets the timer relative to the current limit; it fires immediately if that time has passed.
func (w *warning) aim(l *limit) {
	if w.implied { // a short job must have time to work
		w.request.Before = min(defaultGrace().Before, l.Max/2)
	}
	if left, limited := l.Left(time.Now()); limited && w.request.Signal != 0 && !w.sent {
		w.timer.Reset(max(0, left-w.request.Before))
	}
}

// rankSpread is how much earlier another rank is assumed to get its signal at most. It allows for slow links.
const rankSpread = 2 * time.Second

// isNear reports whether the signal for the time limit is due, here or on another host.
func (w *warning) isNear(l *limit) bool {
	left, limited := l.Left(time.Now())
	return limited && w.request.Signal != 0 && left <= w.request.Before+rankSpread
}

// send sends the signal once. While no process handles it, send sets the timer for another attempt:
// the program may still be starting.
func (w *warning) send(signal func(unix.Signal) error) {
	sig := unix.Signal(w.request.Signal)
	err := signal(sig)
	if errors.Is(err, proc.ErrNoHandler) {
		if !w.unhandled {
			w.log.Warn("no process handles the grace signal; waiting for one", "signal", unix.SignalName(sig))
		}
		w.unhandled = true
		w.timer.Reset(handlerPause)
		return
	}
	w.sent, w.unhandled = true, false
	if err != nil {
		w.log.Warn("failed to send the grace signal", "err", err)
		return
	}
	w.delivered = true
	w.log.Info("sent the grace signal", "signal", unix.SignalName(sig), "before", w.request.Before)
}

// explain adds to the kill at the time limit, or at the end of a stop, that the job has missed its warning.
func (w *warning) explain(kill model.Kill) model.Kill {
	if w.unhandled && !w.implied {
		kill.Reason += "; " + model.SignalName(uint8(w.request.Signal)) + " was not sent because no process had a handler for it"
	}
	return kill
}

// members returns the processes of the job with this main process.
func (s *supervisor) members(job proc.ID) ([]proc.Process, error) {
	return proc.Find(proc.Target{Root: job, Above: s.self, Marks: s.order.marks(), Cgroup: s.process.Cgroup})
}

// findContainer sets containerPID if a kill has ended the wait for the start. It returns false if the job's
// container has not started.
func (s *supervisor) findContainer() bool {
	if s.containerStarted.IsZero() && s.order.Spec.Container != nil {
		state, err := s.order.Spec.Container.State(context.Background())
		if err != nil || state.StartedAt.IsZero() {
			return false
		}
		s.containerPID, s.containerStarted = state.Pid, time.Now()
	}
	return true
}

// signal sends a signal to the processes of the job that handle it, see proc.Warn.
func (s *supervisor) signal(job proc.ID, sig unix.Signal) error {
	if !s.findContainer() {
		return proc.ErrNoHandler
	}
	// An engine can report the start before the exec of the program. A signal would then be lost, or end the job.
	if time.Since(s.containerStarted) < handlerPause {
		return proc.ErrNoHandler
	}
	members, err := s.members(job)
	c := s.order.Spec.Container
	if c != nil {
		// The main process is the client of the engine. The marks show that the PID from the engine is
		// one of this host, and not of a virtual machine.
		i := slices.IndexFunc(members, func(p proc.Process) bool { return p.PID == s.containerPID })
		if i < 0 || s.containerPID == 0 {
			return c.Signal(context.Background(), int(sig))
		}
		job = members[i].ID
	}
	if err != nil {
		return err
	}
	warned, err := proc.Warn(job, members, sig)
	if c != nil && errors.Is(err, unix.EPERM) {
		return c.Signal(context.Background(), int(sig))
	}
	if err == nil {
		s.log.Info("found handlers of the grace signal", "processes", proc.Names(warned))
	}
	return err
}
