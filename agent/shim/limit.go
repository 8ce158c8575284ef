package shim

import (
	"time"

	"golang.org/x/sys/unix"

	"rcd/model"
)

// Limit is the time limit of a job, on the monotonic clock from its start.
type Limit struct {
	Max   time.Duration // 0: no limit
	Since time.Time
}

// Left returns how long the job may still run, or false without a limit.
func (l Limit) Left(now time.Time) (time.Duration, bool) { return l.Max - now.Sub(l.Since), l.Max > 0 }

// Kill returns the kill of a job that has reached its limit.
func (l Limit) Kill() model.Kill {
	return model.Kill{Reason: "max_runtime exceeded (" + model.FormatDuration(l.Max) + ")", Cause: model.KillTimeLimit}
}

// limit ends the job at its time limit. Only for the supervisor's goroutine.
type limit struct {
	Limit
	watchdog *time.Timer
}

// start starts the timer. The caller stops it.
func (l *limit) start() *time.Timer {
	if l.Since.IsZero() {
		l.Since = time.Now()
	}
	l.watchdog = newWatchdog(0)
	l.aim()
	return l.watchdog
}

// aim sets the timer, if it is started.
func (l *limit) aim() {
	if left, limited := l.Left(time.Now()); limited && l.watchdog != nil {
		l.watchdog.Reset(left)
	}
}

// uptime is a reading of the host's monotonic clock. Unlike that in a time.Time, it is valid in other processes.
type uptime time.Duration

func uptimeNow() uptime {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // the clock exists
	return uptime(now.Nano())
}

// precedes reports whether a time is known, and another is later or unknown.
func (u uptime) precedes(other uptime) bool { return u != 0 && (other == 0 || u < other) }

// Ran returns how much of its time limit a running job has used, or 0 if that is unknown.
func (s Status) Ran() time.Duration {
	if s.since == 0 {
		return 0
	}
	return max(time.Duration(uptimeNow()-s.since), time.Millisecond)
}

// moveLimit executes the order of an agent. It must not be called after the timer has fired.
func (s *supervisor) moveLimit(order extendBody) {
	s.lengthen(order.MaxRuntime)
	s.backdate(order.Since)
}

// backdate lets the limit count from a time, unless it counts from an earlier one.
func (s *supervisor) backdate(since uptime) {
	if since.precedes(s.board.now().since) {
		s.limit.Since = time.Now().Add(time.Duration(since - uptimeNow()))
		s.limit.aim()
		s.board.change(func(st *Status) { st.since = since })
	}
}

// lengthen raises the limit of the job, which may not run yet. It ignores shorter limits, and jobs
// without a limit, so orders can be repeated and reordered. It must not be called after the timer has
// fired.
func (s *supervisor) lengthen(longer time.Duration) {
	l := &s.limit
	if l.Max == 0 || longer <= l.Max {
		return
	}
	l.Max = longer
	l.aim()
	s.board.change(func(st *Status) { st.MaxRuntime = longer })
}

// Extend raises the job's time limit, which counts from its start. It returns immediately; the
// request is repeated until a status confirms it, and the longest one counts. It has no effect on a
// job that has no limit, has ended or is being killed.
func (h *Handle) Extend(longer time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.longer = max(h.longer, longer)
	select {
	case h.wakeup <- struct{}{}:
	default:
	}
}

// Backdate lets the job's time limit count from the start of another rank. As with Extend, the request is
// repeated, and the earliest one counts.
func (h *Handle) Backdate(start time.Time) {
	ran := time.Since(start) // first, so that a pause makes the result later and not earlier
	since := uptimeNow() - uptime(ran)
	h.mu.Lock()
	if since.precedes(h.since) {
		h.since = since
	}
	h.mu.Unlock()
	h.Extend(0)
}

// extension returns the extension to send to the shim, nil if there is none. The caller holds mu.
func (h *Handle) extension() *extendBody {
	moves := h.status.MaxRuntime != 0 && (h.longer > h.status.MaxRuntime || h.since.precedes(h.status.since))
	warns := h.warn && !h.status.Warned
	if !moves && !warns || h.status.Killing.Reason != "" {
		return nil
	}
	return &extendBody{MaxRuntime: h.longer, Since: h.since, Warn: warns}
}
