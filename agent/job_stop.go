package agent

import (
	"fmt"
	"path/filepath"
	"time"

	"rcd/agent/shim"
	"rcd/model"
	"rcd/wire"
)

// A stop is a kill after which the job returns to the queue. Its shim sends the grace signal and measures the
// grace time. The agent extends it to the jobs inside, which may do the work of the job.

// prepareStop sets how a job learns of a stop. Only a job that expects one gets a file, or one that requests it
// with an empty model.StopFileEnv, because a container needs a mount for it.
func (a *agent) prepareStop(j *job, spec *shim.Spec) {
	if spec.Kind != model.KindJob {
		return
	}
	ownFile, named := spec.Env[model.StopFileEnv]
	requested := named && ownFile == ""
	expects := requested || spec.Requeue || spec.Preemptible || spec.Env[model.GraceSignalEnv] != ""
	_, chosen := spec.Env[model.GraceSignalEnv]
	spec.Stop.Default = (spec.Requeue || spec.Preemptible) && !chosen
	if j.hold != 0 {
		if outer, err := shim.Load(a.dirOf(key{j.hold, j.lease})); err == nil {
			spec.Stop.OuterSignal = outer.Env[model.GraceSignalEnv]
			if outer.Hold != 0 {
				spec.Stop.OuterSignal = outer.Stop.OuterSignal
			}
			spec.Stop.Default = outer.Stop.Default && !j.ownProgram
			expects = expects || outer.Stop.File != ""
		}
		if j.ownProgram { // rcd sshd and rcd forward have no work to save
			expects = false
			if spec.Stop.OuterSignal != "" || spec.Env[model.GraceSignalEnv] != "" {
				spec.Env[model.GraceSignalEnv] = ""
			}
		}
	}
	if !expects {
		return
	}
	dir, err := a.leaseDir(j)
	if err == nil {
		err = makeRunDir(dir, spec.User)
	}
	if err != nil {
		a.log.Warn("failed to create the directory of a lease; its job cannot read why it is stopped", "job", j.job, "err", err)
		return
	}
	spec.Stop.File = filepath.Join(dir, model.JobID(j.job), "stop")
	if ownFile == "" {
		spec.Env[model.StopFileEnv] = spec.Stop.File
	}
}

// inside returns the jobs inside a job that have no outcome. The caller holds mu.
func (a *agent) inside(j *job) (all []*job) {
	for _, other := range a.jobs {
		if other.hold == j.job && other.lease == j.lease && other.outcome == nil {
			all = append(all, other)
		}
	}
	return all
}

// stopInside passes the stop of a job to those inside it. The leader orders the same, but the job may exit
// before these orders arrive. The caller holds mu.
func (a *agent) stopInside(j *job, stop model.Kill) {
	for _, other := range a.inside(j) {
		a.kill(other, stop)
	}
}

// warnWithOuter gives a running job the grace signal when the job that it runs inside gets it for its time
// limit, if that returns to the queue. It returns then, or at the end of either job.
func (a *agent) warnWithOuter(j *job) {
	var outer *shim.Handle
	a.mu.Lock()
	if other := a.jobs[key{j.hold, j.lease}]; other != nil {
		outer = other.handle
	}
	a.mu.Unlock()
	// A command that starts after the signal may be a part of the save.
	if outer == nil || !outer.Spec().Requeue || outer.Status().Expiring {
		return
	}
	ctx, cancel := a.contextOf(j)
	defer cancel()
	for status := outer.Status(); !status.Expiring; {
		var err error
		if status, err = outer.Wait(ctx, status); err != nil {
			return
		}
		if status.Phase == shim.Ended && !status.Expiring {
			return
		}
	}
	j.handle.Warn()
}

// awaitInside waits until the jobs inside a warned job have used their grace time, which the end of the job
// would cut short. It returns early at the time limit of the job, and if another kill overrides the stop. The
// only error is errStopping.
func (a *agent) awaitInside(j *job) error {
	var limit <-chan time.Time
	if status := j.handle.Status(); status.MaxRuntime > 0 {
		limit = time.After(time.Until(status.StartedAt.Add(status.MaxRuntime)))
	}
	for {
		a.mu.Lock()
		wake, waits := a.wake, false
		for _, other := range a.inside(j) {
			if !waits && other.handle != nil {
				waits = maySave(other.handle.Spec(), j.killing)
			}
		}
		a.mu.Unlock()
		if !waits {
			return nil
		}
		select {
		case <-wake:
		case <-limit:
			return nil
		case <-a.ctx.Done():
			return errStopping
		}
	}
}

// maySave reports whether a job inside another may be saving work after a kill of that one, or for zero
// before its time limit. The server of rc ssh has no signal and no file for a stop, and a shell on a terminal
// ignores an interrupt.
func maySave(inner shim.Spec, kill model.Kill) bool {
	if kill.Cause == model.KillInterrupt {
		return inner.Stdio != model.StdioTTY
	}
	return (kill.Reason == "" || kill.Cause.Returns()) && inner.Stop.File != ""
}

// warnedInside reports whether a stop or the time limit of this job has interrupted one inside it.
// A script can then exit with 0
// although its work is not complete. It reads the results from the disk, because they may be acked already.
func (a *agent) warnedInside(j *job) bool {
	keys, _ := a.jobKeys()
	for _, k := range keys {
		if k.lease != j.lease || k == j.key {
			continue
		}
		if h := a.ran(a.newJob(k, nil)); h != nil {
			r, err := h.Result()
			h.Close()
			if err != nil {
				continue
			}
			warnedOfRequeue := r.Warned && r.Stop.Cause.Returns()
			if warnedOfRequeue || r.WarnedOfOuter {
				return true
			}
		}
	}
	return false
}

// stopOf returns the stop that has interrupted a job whose shim has ended, or zero. A script that waits for a
// job inside can exit with it before its own shim has received the stop.
func (a *agent) stopOf(j *job) model.Kill {
	result, _ := j.handle.Result()
	a.mu.Lock()
	inner := j.innerStop
	a.mu.Unlock()
	if result.Stop.Reason == "" && inner.Reason != "" && a.warnedInside(j) {
		return inner
	}
	return result.Stop
}

// finalOutcome returns the outcome of a job that its shim has ended. After a stop, it waits for the jobs
// inside. The only error is errStopping.
func (a *agent) finalOutcome(j *job) (o model.Outcome, stored bool, err error) {
	o = a.outcomeOf(j, j.handle)
	stop := a.stopOf(j)
	if stop.Reason == "" {
		if j.handle.Spec().Requeue && j.handle.Status().Expiring {
			if err := a.awaitInside(j); err != nil {
				return o, false, err
			}
		}
		marked := markSetupFailed(j, &o)
		if j.handle.Spec().Requeue && !o.Warned && a.warnedInside(j) {
			o.Warned, marked = true, true
		}
		return o, !marked, nil
	}
	a.killNow(j, stop) // an earlier agent may have received it
	if err := a.awaitInside(j); err != nil {
		return o, false, err
	}
	if !o.Warned && a.warnedInside(j) {
		o.Warned = true
		return o, false, nil
	}
	return o, true, nil
}

// lossWarnings returns lines for a job whose previous attempt was lost. They stand where that output ends,
// which can be within a progress bar, so the first is empty.
func lossWarnings(start wire.StartJob) []string {
	if start.LostAttempt == 0 {
		return nil
	}
	return []string{"", fmt.Sprintf("attempt %d was lost; the end of its output may be missing", start.LostAttempt)}
}

// killNow is kill for a caller that does not hold mu.
func (a *agent) killNow(j *job, kill model.Kill) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kill(j, kill)
}
