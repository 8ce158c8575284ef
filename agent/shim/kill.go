package shim

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
)

const (
	// killTimeout is how long a kill may take before the agent checks the shim, and the pause
	// between two checks. A healthy shim accepts a kill within milliseconds, and most jobs end soon
	// after.
	killTimeout = 3 * time.Second
	// helloTimeout is how long a shim may take to send a hello after SIGCONT. A host that swaps
	// needs seconds.
	helloTimeout = 5 * time.Second
	// sweepTimeout is how long one sweep of a shim may take in addition to the grace period: 5 s
	// for SIGKILL to take effect, and the rest for scans. Processes that are dying get exitWait more.
	sweepTimeout = 8 * time.Second
	// redialPause is the pause between two attempts to connect to a shim during a check.
	redialPause = 50 * time.Millisecond
)

// superviseKill ensures that a kill completes even if the shim does not work. It wakes up a stopped
// shim. If the shim does not respond, or responds without progress, it kills the job and the shim.
// It returns when ctx ends, which happens at the end of the job.
func (h *Handle) superviseKill(ctx context.Context) {
	select {
	case <-h.killRequested:
	case <-ctx.Done():
		return
	}
	h.recordEarlyKill()
	h.awaitStop(ctx)
	for since := time.Now(); ; {
		select {
		case <-time.After(killTimeout):
		case <-ctx.Done():
			return
		}
		if h.stuck(ctx, since) && ctx.Err() == nil {
			h.forceKill(ctx)
		}
	}
}

// recordEarlyKill writes the kill of a job that does not run yet to its directory. The shim may be
// late on a busy host, and would start the job before this process can connect to it.
func (h *Handle) recordEarlyKill() {
	h.mu.Lock()
	kill, phase := h.kill, h.status.Phase
	h.mu.Unlock()
	if phase != Starting {
		return
	}
	if err := writeRecord(h.dir, killName, kindKill, kill, replace); err != nil {
		h.log.Warn("failed to record the kill of a job that has not started; it may run for a moment", "dir", h.dir, "err", err)
	}
}

// stuck wakes up the shim and reports whether it must be killed. since is the time of the kill. A
// shim that responds gets as much time as its sweeps may take. It is not killed after the last
// process of the job has ended: then it writes the job's exit code, which would be lost. A full
// disk can delay that.
func (h *Handle) stuck(ctx context.Context, since time.Time) bool {
	shim := h.livingShim()
	if shim.Zero() {
		return false // run handles a dead shim
	}
	// SIGCONT has no effect on a shim that was not stopped.
	if err := proc.Signal(shim, unix.SIGCONT); err != nil && !errors.Is(err, proc.ErrGone) {
		h.log.Error("failed to wake up a shim", "shim", shim.PID, "dir", h.dir, "err", err)
	}
	if !h.responds(ctx, shim) {
		return true
	}
	late := time.Since(since) - sweepTries*(h.order.Spec.Grace+sweepTimeout)
	if late < 0 {
		return false
	}
	found, err := proc.Find(h.Tree())
	if late < sweepTries*exitWait {
		found = slices.DeleteFunc(found, proc.Dying)
	}
	return err == nil && len(found) > 0
}

// responds reports whether the shim responds or exits within helloTimeout.
func (h *Handle) responds(ctx context.Context, shim proc.ID) bool {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	for proc.Alive(shim) {
		if conn, err := dial(h.dir); err == nil {
			stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
			// A shim with too many connections closes new ones, which also counts as a response.
			_, err = receive(conn)
			stop()
			_ = conn.Close()
			if err == nil || ctx.Err() == nil {
				return true
			}
		}
		select {
		case <-time.After(redialPause):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// forceKill kills the job and then its shim; run finds the dead shim and writes the result. The job
// is killed first, because processes that have left the session and changed their environment are
// known only as descendants of the shim. The exit code of the job is lost.
func (h *Handle) forceKill(ctx context.Context) {
	shim := h.livingShim()
	h.log.Error("the shim of a job does not respond to a kill; killing the job and the shim", "job", h.order.Spec.Job, "shim", shim.PID, "dir", h.dir)
	sw := sweepTree(ctx, h.Tree(), h.stopContainer(ctx))
	h.mu.Lock()
	defer h.mu.Unlock()
	if ctx.Err() != nil || h.status.Phase == Ended {
		return
	}
	// Hold mu, so that the reason is set when the shim is found dead.
	err := proc.Signal(shim, unix.SIGKILL)
	if err == nil {
		h.forceKillSweep = &sw
	} else if !errors.Is(err, proc.ErrGone) {
		h.log.Error("failed to kill a shim", "shim", shim.PID, "dir", h.dir, "err", err)
	}
}

// addForceKill adds the result of forceKill to that of a later sweep. It returns false if forceKill
// did not run.
func (h *Handle) addForceKill(sw *swept) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.forceKillSweep == nil {
		return false
	}
	// A later sweep cannot identify descendants of the dead shim that carry no mark.
	named := make(map[proc.ID]bool)
	for _, p := range sw.survivors {
		named[p.ID] = true
	}
	for _, p := range h.forceKillSweep.survivors {
		if !named[p.ID] && proc.Alive(p.ID) {
			sw.survivors, sw.traceable = append(sw.survivors, p), false
		}
	}
	if sw.problem == "" && h.forceKillSweep.problem != "" {
		sw.problem, sw.traceable = "before the shim was killed: "+h.forceKillSweep.problem, false
	}
	return true
}

// livingShim returns the process of the shim, zero if it is unknown or not running. A process ID is
// valid only until the host restarts.
func (h *Handle) livingShim() proc.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.shim.Zero() {
		var rec processRecord
		if readRecord(h.dir, processName, kindProcess, &rec) == nil {
			h.shim = rec.Shim
		}
	}
	if boot, err := proc.BootID(); err != nil || boot != h.order.Boot || !proc.Alive(h.shim) {
		return proc.ID{}
	}
	return h.shim
}
