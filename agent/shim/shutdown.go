package shim

import (
	"os"
	"os/signal"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/systemd"
	"rcd/model"
)

// A shutdown of the host reaches a job in one of two ways. As a rule, rcd kills it before the network
// is stopped. Otherwise systemd sends SIGTERM to all processes at the very end. Then the job may exit
// before its shim has handled the signal, so each exit is checked, too.

// KillShutdown is the kill of a job whose host is shutting down.
var KillShutdown = model.Kill{Reason: "its host was shut down", Cause: model.KillByHost}

// shuttingDown is replaced by tests.
var shuttingDown = systemd.ShuttingDown

// watchShutdown kills the job if the shim gets SIGTERM during a shutdown. At other times that signal
// has no effect.
func (s *supervisor) watchShutdown() (stop func()) {
	terms, stopped, done := make(chan os.Signal, 1), make(chan struct{}), make(chan struct{})
	signal.Notify(terms, unix.SIGTERM)
	go func() {
		defer close(done)
		for !s.terminated.Load() {
			select {
			case <-terms:
				s.terminated.Store(shuttingDown())
			case <-stopped:
				return
			}
		}
		select {
		case s.kills <- KillShutdown:
		case <-stopped:
		}
	}()
	return func() {
		signal.Stop(terms)
		close(stopped)
		<-done
	}
}

// endedByShutdown reports whether a job that rc has not killed has exited during a shutdown. Its exit
// code then does not show whether its work is complete. That of a copy does.
func (s *supervisor) endedByShutdown() bool {
	return s.order.Spec.Kind == model.KindJob && (s.terminated.Load() || shuttingDown())
}

// noticeOf returns how long a job may run after a kill before it gets SIGTERM from the shim. That is
// 0 except at a shutdown, where the job has a signal already, or gets its grace signal now. The
// grace period of the host is the limit, so that no user can delay a reboot.
func (s *supervisor) noticeOf(kill model.Kill, job proc.ID, w *warning) time.Duration {
	grace, sig := s.order.Spec.Grace, unix.Signal(w.request.Signal)
	switch {
	case kill.Cause != model.KillByHost:
		return 0
	case s.terminated.Load():
		return grace // many programs take a second SIGTERM as the order to exit without saving
	case sig == 0 || w.sent || !shuttingDown():
		return 0
	}
	w.send(func(sig unix.Signal) error { return s.signal(job, sig) })
	if w.unhandled {
		return 0
	}
	return min(w.request.Before, grace)
}

// await returns when the shim has no children, or after the timeout.
func (r *reaper) await(timeout time.Duration) {
	if timeout > 0 {
		select {
		case <-r.childless:
		case <-time.After(timeout):
		}
	}
}
