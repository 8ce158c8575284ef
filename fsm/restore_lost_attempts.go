package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/model"
)

// After a restore, the table may record an attempt that the lost table had already replaced with a
// later one. The old attempt's outcome must not become the job's outcome (invariant 9). Only the
// later attempt's host knows about it, and hosts register in any order. The job therefore waits at
// model.GateRestore until a host reports it, and is marked lost if no host does.

// WaitRestore means that a job may run on a host that has not registered since the lease table was replaced.
const WaitRestore WaitCode = "restore"

const restoreText = "it may already run on a host that has not connected since the restore"

// endedWhileLost is the ending for a job whose outcome was recorded only in the lost table.
var endedWhileLost = ending{end: model.EndSupervisorDied, reason: "it ended while the lease table was lost", origin: model.OriginAgent, over: true}

// returnedWhileLost is the ending for an attempt that the lost table had already requeued.
var returnedWhileLost = ending{
	end: model.EndRequeued, origin: model.OriginAgent, over: true, returned: true,
	reason: "it returned to the queue while the lease table was lost",
}

// laterAttemptLost is the ending for a job whose later attempt no host reports.
var laterAttemptLost = ending{
	end: model.EndSupervisorDied, origin: model.OriginAgent, over: true,
	reason: "it was interrupted while the lease table was lost, and may have run since",
}

// attemptOfLost reports whether j is active under a lease issued by a lost table, and is a kind of
// job whose later attempt could be adopted.
func (t *txn) attemptOfLost(j *model.Job) bool {
	if t.meta.Feature < command.LevelResults || defect.Attempt {
		return false
	}
	if j == nil || !j.State.Active() || j.Lease > t.meta.LostJob {
		return false
	}
	return j.Kind == model.KindJob && j.Hold == 0 && j.Hosts <= 1
}

// dropEarlierAttempts ends a job's recorded attempt if the registering host reports a later one, so
// that adopt finds the job in the queue.
func (t *txn) dropEarlierAttempts(b *command.AgentRegister) {
	for _, ref := range b.Jobs {
		j := t.jobs.get(ref.Job)
		if !t.attemptOfLost(j) || ref.Lease <= j.Lease || ref.Lease > t.meta.LostJob {
			continue
		}
		ended := j.Unreported
		if !ended && j.Host == b.Host {
			ended = !slices.Contains(b.Jobs, model.JobRef{Job: j.Number, Lease: j.Lease})
		}
		if ended {
			t.awaitLaterAttempt(j, updateState)
		} else { // the lost table may have written its host off
			t.awaitLaterAttempt(j, quarantine(model.ReasonRegistration, "an earlier attempt of job "+j.ID()+" may still run"))
		}
	}
}

// markUnreported flags a lease's first job if the lease comes from a lost table and the registering
// host no longer lists the job, which means that the attempt has ended.
func (t *txn) markUnreported(b *command.AgentRegister, l *model.Lease) {
	j := t.mustJob(l.Jobs[0])
	if t.attemptOfLost(j) && !slices.Contains(b.Jobs, model.JobRef{Job: j.Number, Lease: l.Number}) {
		row := *j
		row.Unreported = true
		t.putJob(row)
	}
}

// endOvertaken ends a lease whose devices turn out to be in use under a newer lease.
func (t *txn) endOvertaken(l *model.Lease) {
	if j := t.mustJob(l.Jobs[0]); t.mayRunElsewhere(j) {
		t.awaitLaterAttempt(j, updateState)
		return
	}
	t.loseLease(l, endedWhileLost, updateState)
}

// mayRunElsewhere reports whether a job whose devices were reused may now be running on a host that
// has not registered yet. Jobs that would not have returned to the queue are excluded, because
// waiting there would only discard their logs.
func (t *txn) mayRunElsewhere(j *model.Job) bool {
	if !t.attemptOfLost(j) || !t.awaitsHosts() {
		return false
	}
	return j.Preemptible || j.Requeue || j.Retries > 0 || stopping(j)
}

// returnedInLost reports whether a lost table already received this exit report and requeued the
// job.
func (t *txn) returnedInLost(j *model.Job, b *command.JobFinish) bool {
	if !j.Unreported || !t.attemptOfLost(j) {
		return false
	}
	if b.End == model.EndPreempted || b.End == model.EndRequeued {
		return true
	}
	e := endingOf(b, j)
	if e.warned && e.exitedItself() && !j.KillRequested {
		return true // the outcome does not show whether the signal was that of a stop or of the time limit
	}
	d := decideEnd(t.attemptOf(j), e)
	return d.returns() && d.fate != fateRetried // a failed attempt gets its retry in this table
}

// stoppedByLost reports whether an ending results from a stop that only the lost table recorded.
func (t *txn) stoppedByLost(j *model.Job, e ending) bool {
	if !t.attemptOfLost(j) || j.KillRequested {
		return false
	}
	if e.end == model.EndPreempted || e.end == model.EndRequeued {
		return true
	}
	return e.warned && e.exitedItself() && !t.mayBeNearLimit(j)
}

// mayBeNearLimit reports whether a job from a lost table may have received its grace signal because
// of its time limit.
func (t *txn) mayBeNearLimit(j *model.Job) bool {
	if submissionLost(j) {
		return true
	}
	grace, err := model.ParseGraceSignal(j.Env[model.GraceSignalEnv])
	if err != nil || j.MaxRuntimeS == 0 {
		return false
	}
	startMS := t.mustLease(j.Lease).AcquiredAtMS
	if startMS >= t.ReplacedAt().Add(-replacedWithin).UnixMilli() { // it may be the time of an adoption
		startMS = j.QueuedAtMS
	}
	return t.NowMS() >= startMS+j.MaxRuntimeS*secondMS-grace.Before.Milliseconds()
}

// completeLostStop reconstructs the stop that stoppedByLost detected, and returns the updated row
// and ending. A drain may have caused the stop, so the job runs again only if its options allow
// that or its host reports a requeue.
func (t *txn) completeLostStop(j *model.Job, e ending) (*model.Job, ending) {
	const reason = "stopped before the lease table was replaced"
	mayRequeue := t.checkRequeue(j).Code == command.OK
	switch {
	case e.end == model.EndRequeued && mayRequeue:
		return t.flagKill(j, reason, model.KillRequeueInPlace), e
	case j.Preemptible, repeatable(j) && mayRequeue:
		return t.flagKill(j, reason, model.KillPreempted), e
	case e.exitedItself():
		e.end, e.reason = model.EndKilled, reason
	}
	return j, e
}

// finishReturned processes an outcome for which returnedInLost is true.
func (t *txn) finishReturned(j *model.Job, b *command.JobFinish) outcome {
	row := *j
	setOutput(&row, b)
	j = t.putJob(row)
	release := func(t *txn, d *model.Device) {
		updateState(t, d)
		t.addSharedFaults(d, faultsOf(d, b, j)...)
	}
	if t.awaitsHosts() {
		t.awaitLaterAttempt(j, release)
	} else {
		t.loseLease(t.mustLease(j.Lease), laterAttemptLost, release)
	}
	return outcome{jobs: []uint64{j.Number}}
}

// awaitLaterAttempt ends the lease of a job, and queues the job at model.GateRestore. after updates the devices.
func (t *txn) awaitLaterAttempt(j *model.Job, after func(*txn, *model.Device)) {
	d := decideEnd(t.attemptOf(j), returnedWhileLost)
	// End the jobs inside j first, so that j is the last to leave the lease.
	for _, inside := range slices.Backward(t.mustLease(j.Lease).Jobs[1:]) {
		t.endJob(t.mustJob(inside), endedWhileLost)
		t.leaveLease(t.mustLease(j.Lease), inside, after)
	}
	t.leaveLease(t.mustLease(j.Lease), j.Number, after)
	ended := *j
	ended.End, ended.EndReason, ended.Origin, ended.FinishedAtMS = d.end, d.reason, d.origin, t.NowMS()
	t.endRun(&ended)
	next := t.nextAttempt(&ended, d)
	next.Requeues = min(next.Requeues, model.MaxRequeues)
	next.Gates |= model.GateRestore
	t.putJob(next)
	t.meta.RestoreGates = true
	t.emit(command.Event{Kind: command.EventJobRequeued, Job: j.Number, Lease: j.Lease, Host: j.Host, Reason: d.reason})
}

// awaitsHosts reports whether any host has neither registered nor been written off since the
// restore.
func (v *View) awaitsHosts() bool {
	return slices.ContainsFunc(v.Agents(), func(a *model.Agent) bool { return a.Instance == "" && !a.WrittenOff })
}

// settleLaterAttempts ends the jobs at model.GateRestore when no host is left that could report them.
func (t *txn) settleLaterAttempts() {
	if !t.meta.RestoreGates || t.awaitsHosts() {
		return
	}
	t.meta.RestoreGates = false
	for _, j := range slices.Collect(t.Gated()) {
		if j.Gates&model.GateRestore != 0 {
			t.endJob(j, laterAttemptLost)
		}
	}
}
