package shim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/model"
)

// errNotStarted is the error of a job whose shim ended before it recorded the start of the job.
var errNotStarted = errors.New("the shim ended before the job started; see shim.log in the job's directory, then submit the job again")

// ReasonRestart is the reason of a job that ended with a restart of its host.
const ReasonRestart = "supervisor_died: the host was restarted; submit the job again"

// Other reasons of a supervisor_died result. The path of the log follows.
const (
	reasonShimDied = "supervisor_died"
	// reasonForceKilled: the shim did not execute a kill.
	reasonForceKilled = "supervisor_died: the shim did not respond to a kill, so it was killed with the job; the exit code is lost"
)

// Adopt returns a handle of a job that Start was called for earlier, by this process or another
// one. The job may be running or have ended. If its shim has died, the handle kills the remaining
// processes in the background and gets the outcome SupervisorDied. Errors: ErrNoJob; ErrNotBegun,
// after which the caller can call Start; a CorruptError for an unreadable record, which changes
// nothing; or a disk error. Adopt does not wait for processes.
func Adopt(dir string, log *slog.Logger) (*Handle, error) {
	o, err := readOrder(dir)
	if err != nil {
		return nil, err
	}
	h := newHandle(dir, o, log)
	switch result, err := readResult(dir); {
	case err == nil:
		h.end(result)
		return h, nil
	case !errors.Is(err, os.ErrNotExist):
		return nil, err
	}
	var rec processRecord
	err = readRecord(dir, processName, kindProcess, &rec)
	switch {
	case err == nil:
		h.status.Job, h.status.StartedAt = rec.Job, wallTime(rec.StartedAt)
		if rec.StartedAt != 0 {
			h.status.Phase = Running
		}
		h.shim = rec.Shim
	case !errors.Is(err, os.ErrNotExist):
		return nil, err
	default:
		if err := h.notBegun(); err != nil {
			return nil, err
		}
	}
	h.begin()
	return h, nil
}

// AdoptEnded returns a handle of a job that has a result. It does not need the spec, which is not synced
// and can be destroyed by a power cut, unlike the result and the output. The error wraps os.ErrNotExist
// or ErrCorrupt.
func AdoptEnded(dir string, log *slog.Logger) (*Handle, error) {
	result, err := readResult(dir)
	if err != nil {
		return nil, err
	}
	o, _ := readOrder(dir)
	h := newHandle(dir, o, log)
	h.end(result)
	return h, nil
}

// notBegun returns ErrNotBegun if no shim has started the job or can start it any more. That is so
// if there is no record of processes, unless a shim is starting right now, or the host was
// restarted and lost records that were not synced.
func (h *Handle) notBegun() error {
	boot, err := proc.BootID()
	if err != nil {
		return err
	}
	if boot != h.order.Boot {
		return nil
	}
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(time.Millisecond) {
		held, err := lockHeld(h.dir)
		if err != nil {
			return err
		}
		if begun, err := hasBegun(h.dir); begun || err != nil {
			return err
		}
		if !held {
			return fmt.Errorf("%s: %w", h.dir, ErrNotBegun)
		}
		// A process that an agent forks holds all its locks until it executes its program.
		if time.Now().After(deadline) {
			return nil
		}
	}
}

// endIfDead ends the handle if the job has a result or its shim is dead. It returns whether the
// handle has ended.
func (h *Handle) endIfDead(ctx context.Context) bool {
	if ended, _ := h.takeResult(); ended {
		return true
	}
	lock, err := takeLock(h.dir)
	if errors.Is(err, os.ErrNotExist) {
		return h.endWithoutDirectory(ctx)
	}
	if err != nil {
		if !errors.Is(err, errTaken) {
			h.log.Error("failed to check a job", "dir", h.dir, "err", err)
		}
		return false // the shim is alive
	}
	defer func() { _ = lock.Close() }()
	// No other process writes while this one has the lock, so a missing result will not appear any
	// more. After a read error, for example without free descriptors, the result may exist.
	if ended, err := h.takeResult(); ended || err != nil {
		return ended
	}
	result, err := h.recordShimDeath(ctx)
	if err == nil {
		result.JobRef = h.order.Spec.JobRef
		err = writeResult(h.dir, result)
	}
	switch {
	case err == nil:
		h.end(result)
		return true
	case errors.Is(err, ErrCorrupt):
		h.fail(err)
		return true
	case ctx.Err() == nil:
		h.log.Error("failed to clean up after a dead shim", "dir", h.dir, "err", err)
	}
	return false
}

// takeResult ends the handle if there is a result, even an unreadable one. After an error it is
// unknown whether there is a result.
func (h *Handle) takeResult() (ended bool, err error) {
	result, err := readResult(h.dir)
	switch {
	case err == nil:
		h.end(result)
		return true, nil
	case errors.Is(err, ErrCorrupt):
		h.fail(err)
		return true, nil
	case errors.Is(err, os.ErrNotExist):
		return false, nil
	}
	h.log.Error("failed to read the result of a job", "dir", h.dir, "err", err)
	return false, err
}

// recordShimDeath kills the remaining processes of a job whose shim has died, measures its output
// and returns the result. The caller holds the lock.
func (h *Handle) recordShimDeath(ctx context.Context) (Result, error) {
	var rec processRecord
	readErr := readRecord(h.dir, processName, kindProcess, &rec)
	boot, err := proc.BootID()
	if err != nil {
		return Result{}, err
	}
	if errors.Is(readErr, os.ErrNotExist) {
		if readErr = nil; boot == h.order.Boot {
			return startFailed(h.dir, h.order.Spec.OutputStart, errNotStarted), nil
		}
	}
	result := Result{StartedAt: rec.StartedAt, Outcome: model.Outcome{End: model.EndSupervisorDied, Origin: model.OriginAgent}}
	if boot != h.order.Boot {
		result.Reason, result.Origin = ReasonRestart, model.OriginHost
		if err := h.removeContainer(ctx); err != nil { // it does not run
			h.log.Warn("failed to remove the container of a job that ended with a restart of the host", "job", h.order.Spec.Job, "err", err)
		}
	} else {
		h.log.Warn("the shim of a job has died; killing the job", "job", h.order.Spec.Job, "dir", h.dir)
		if readErr != nil {
			rec.Cgroup, _ = cgroupByMark(h.order.Mark)
		}
		sw := h.sweepOrphans(ctx, rec)
		if ctx.Err() != nil {
			return Result{}, ctx.Err()
		}
		reason := reasonShimDied
		if h.addForceKill(&sw) {
			reason = reasonForceKilled
		}
		result.Reason = fmt.Sprintf("%s; see %s for details, then submit the job again", reason, filepath.Join(h.dir, logName))
		result.Faults = sw.without(h.order.Spec.Masked()).faults()
	}
	if readErr != nil {
		return Result{}, readErr // the marks were enough to kill the processes, but the record of the job is missing
	}
	if boot == h.order.Boot && len(result.Faults) == 0 {
		if rec.StartedAt != 0 {
			proc.RemoveNewSharedMemory(rec.Cgroup, wallTime(rec.StartedAt))
		}
		if err := removeCgroupByMark(h.order.Mark); err != nil {
			h.log.Error("failed to remove the cgroup of a job", "dir", h.dir, "err", err)
		}
	}
	length, digest, err := spool.Recover(filepath.Join(h.dir, outputName))
	if err != nil {
		return Result{}, err
	}
	if reported := h.Status().Output; reported > length {
		// The shim reported output that a failing disk did not store. Readers get it as a gap.
		length, digest = reported, ""
	}
	result.setOutput(h.dir, h.order.Spec.OutputStart, length, digest)
	result.InputRead = h.order.Spec.Stdio != model.StdioLogs // not recorded
	return result, nil
}

// rescanDelay is the pause before a second scan for orphans. A process in the middle of an exec has
// no readable environment, and without a subreaper nothing else identifies it.
const rescanDelay = 100 * time.Millisecond

// sweepOrphans kills the processes of a job whose shim is dead.
func (h *Handle) sweepOrphans(ctx context.Context, rec processRecord) swept {
	target := proc.Target{Root: rec.Job, Marks: h.order.marks(), Since: rec.Shim.Start, Cgroup: rec.Cgroup}
	if h.order.Spec.hasTerminal() {
		target.Leader = rec.Shim
	}
	sw := sweepTree(ctx, target, h.stopContainer(ctx))
	if sw.clean() {
		select {
		case <-time.After(rescanDelay):
		case <-ctx.Done():
		}
		sw = sweepTree(ctx, target, 0)
	}
	// The client may have requested the start of the container just before its end, so remove it last.
	if err := h.removeContainer(ctx); err != nil && sw.problem == "" {
		sw.problem = clip(err.Error())
	}
	return sw
}
