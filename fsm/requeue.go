package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// A job returns to the queue without using a retry after a stop, which is a kill whose cause Returns, and
// with JobSpec.Requeue at its time limit. It takes the path of a retry (retry.go), so no other command sees
// it as ended.

// jobRequeue stops a placed job on all its hosts, so that it returns to the queue. It changes nothing for a
// job that is queued or already being stopped.
func (t *txn) jobRequeue(b *command.JobRequeue) outcome {
	if b.FromJob != nil {
		if _, runs := t.JobCaller(*b.FromJob); !runs {
			return attemptEnded(command.NotRequeueable, *b.FromJob)
		}
	}
	j, a := t.owned(b.Job, b.By, b.Identity, b.Admin)
	if j == nil {
		return a
	}
	accepted := outcome{jobs: []uint64{j.Number}}
	if a := t.checkRequeueKind(j); a.Code != command.OK {
		return a
	}
	if phase := j.Phase(); phase.Queued() || phase.Yielding() {
		return accepted
	}
	if a := t.checkRequeue(j); a.Code != command.OK {
		return a
	}
	cause := model.KillRequeue
	if !j.OwnedBy(b.Identity, b.By) { // administrators wait like other users with their own jobs
		cause = model.KillRequeueInPlace
	}
	t.killRanks(j, killReason("requeued", j, b.By, b.Admin), cause)
	return accepted
}

// checkRequeueKind rejects what never returns to the queue.
func (t *txn) checkRequeueKind(j *model.Job) outcome {
	switch {
	case j.Kind == model.KindHold:
		return reject(command.NotRequeueable, "%s is a hold, and only jobs can be requeued; release it and create a new one", j.ID())
	case j.Kind == model.KindCopy:
		return reject(command.NotRequeueable, "%s copies files, and only jobs can be requeued; kill it and copy again", j.ID())
	case j.State.Terminal():
		return reject(command.NotRequeueable, "job %s has already ended (%s); to run it as a new job, use: rc again %[1]s", j.ID(), j.State)
	case j.Hold != 0:
		return reject(command.NotRequeueable, "job %s runs inside %s and has no place in the queue; kill it and use: rc again %[1]s", j.ID(), model.JobID(j.Hold))
	}
	return outcome{}
}

// checkRequeue rejects the stop of a placed job that could not return, or would lose its work.
func (t *txn) checkRequeue(j *model.Job) outcome {
	const instead = "let it finish, or kill it and use: rc again %[1]s"
	switch {
	case j.KillRequested:
		return reject(command.NotRequeueable, "job %s is ending (%s); when it has ended, use: rc again %[1]s", j.ID(), j.KillBy)
	case submissionLost(j):
		return reject(command.NotRequeueable, "job %s cannot start again, because %s; let it finish, or kill it and submit it again", j.ID(), lostSubmission)
	case j.Stdio != model.StdioLogs:
		return reject(command.NotRequeueable, "job %s has a terminal or reads stdin, and its input cannot be repeated; "+instead, j.ID())
	case j.Requeues >= model.MaxRequeues:
		return reject(command.NotRequeueable, "job %s was requeued %d times, which is the limit; "+instead, j.ID(), model.MaxRequeues)
	case t.endedElsewhere(j):
		return reject(command.NotRequeueable, "job %s has already ended on another host; "+instead, j.ID())
	case j.Template != nil && startsNoMore(t.Array(j.Array)):
		return reject(command.NotRequeueable, "job %s would be cancelled, because array %s starts no more jobs; "+instead, j.ID(), model.ArrayID(j.Array))
	}
	for _, each := range t.Ranks(j) {
		if each.KillRequested || !each.State.Active() {
			return reject(command.NotRequeueable, "job %s is ending on another host; wait for its end", j.ID())
		}
		// An older agent would kill the job without its grace signal, and keep no files for the next attempt.
		if !scheduler.Supports(t.mustDevice(each.Devices[0]), &model.JobSpec{Requeue: true}) {
			return reject(command.NotRequeueable, "job %s runs on host %s, whose version of rcd cannot requeue it; upgrade the host, or kill the job and use: rc again %[1]s", j.ID(), each.Host)
		}
	}
	return outcome{}
}

// startsNoMore reports whether settleArrays would cancel a member that returns to the queue.
func startsNoMore(s *model.ArraySummary) bool {
	return s.Stopped != "" || s.MaxFails > 0 && s.Failed >= s.MaxFails
}

// stopping reports whether a job is, or was at its end, being stopped to return to the queue.
func stopping(j *model.Job) bool { return j.KillRequested && j.KillCause.Returns() }

// requeuesAtLimit reports whether a job with this end returns to the queue because of JobSpec.Requeue.
func requeuesAtLimit(j *model.Job, end model.EndKind) bool {
	return j.Requeue && !j.KillRequested && end == model.EndTimedOut
}

// exitedItself reports whether rc has not ended the main process.
func exitedItself(end model.EndKind) bool {
	return end == model.EndExited || end == model.EndSignaled || end == model.EndOutOfMemory
}

// interrupted returns the end of a job whose program has exited because of a stop or of its time limit: that
// of the stop or of the limit, with the program's exit code. Programs exit with any code after they have saved
// their state, so the code does not show whether the work is complete. warned is Outcome.Warned.
func (t *txn) interrupted(j *model.Job, e ending, warned bool) ending {
	stopped := e.end == model.EndRequeued || e.end == model.EndPreempted
	if j.Hold == 0 && j.KillRequested && !stopping(j) && (stopped || warned && exitedItself(e.end) && j.KillCause.ByUser()) {
		e.end, e.reason = j.KillCause.End(), j.KillBy // the host had not received the kill that has replaced the stop
	}
	if !exitedItself(e.end) {
		return e
	}
	succeeded, last := e.state() == model.JobSucceeded, j.Requeues >= model.MaxRequeues
	switch {
	case stopping(j) && !t.endedElsewhere(j):
		// The signal may have reached another host first, and programs that lose a peer fail.
		if j.KillCause != model.KillPreempted || warned || j.Hosts > 1 && !succeeded || t.returnedRank(j) != nil {
			e.end = j.KillCause.End()
		}
	case warned && requeuesAtLimit(j, model.EndTimedOut) && (last || !t.endedElsewhere(j)):
		e.end, e.webhook = model.EndTimedOut, model.WebhookWatchdogTrip
		e.ranksDone = last && succeeded // the other hosts may still save their state, and have their own limits
	}
	return e
}

// returnsFree reports whether a stop or JobSpec.Requeue applies to the end of a placed job.
func (t *txn) returnsFree(j *model.Job, e ending) bool {
	switch {
	case !stopping(j):
		return requeuesAtLimit(j, e.end)
	case e.end == model.EndQueueTimeout: // its client has reported a timeout
		return false
	case j.KillCause != model.KillPreempted || t.returnedRank(j) != nil:
		return true
	case e.over || e.state() == model.JobSucceeded:
		return false
	case e.origin == model.OriginHost || e.origin == model.OriginDevice:
		return true
	}
	return !exitedItself(e.end) && e.end != model.EndStartFailed && e.end != model.EndIdle
}

// mayReturn is mayRetry for an end to which returnsFree applies.
func (t *txn) mayReturn(j *model.Job, e ending) (returns bool, reason string) {
	switch {
	case j.FilesHost != "" && e.webhook == model.WebhookJobLost: // see filesLost
		return false, ""
	case !stopping(j) && j.Requeues >= model.MaxRequeues:
		return false, fmt.Sprintf("not requeued, because the limit is %d times", model.MaxRequeues)
	case t.endedElsewhere(j):
		return false, "not requeued, because it has already ended on another host"
	}
	return true, ""
}

// retried reports whether a job has ended its attempt and returns to the queue.
func (t *txn) retried(j *model.Job) bool { return j.Retrying || slices.Contains(t.retries, j.Number) }

// endedElsewhere reports whether a job on several hosts has ended finally on another one.
func (t *txn) endedElsewhere(j *model.Job) bool {
	ranks := t.Ranks(j)
	return len(ranks) < int(j.Hosts) || slices.ContainsFunc(ranks, func(other *model.Job) bool { // one that has ended may have been pruned
		return other.Number != j.Number && other.State.Terminal() && !t.retried(other)
	})
}

// returnedRank returns a job on another host that is already queued for the next attempt, or nil.
func (v *View) returnedRank(j *model.Job) *model.Job {
	for _, other := range v.Ranks(j) {
		if other.Attempt > j.Attempt {
			return other
		}
	}
	return nil
}

// countReturn sets the counters and the place in the queue of next, the next attempt of a job that has ended.
// The first host that reports the end decides for all.
func (t *txn) countReturn(ended, next *model.Job) {
	next.Requeues, next.Preemptions = ended.Requeues, ended.Preemptions
	switch first := t.returnedRank(ended); {
	case first != nil && t.meta.Feature >= command.LevelRequeue:
		next.Requeues, next.Preemptions = first.Requeues, first.Preemptions
		next.QueuedAtMS, next.QueuedUptimeMS = first.QueuedAtMS, first.QueuedUptimeMS
	case stopping(ended) && ended.KillCause == model.KillPreempted:
		next.Preemptions++
	case stopping(ended) && ended.KillCause == model.KillRequeueInPlace:
		next.Requeues++
	case stopping(ended) || requeuesAtLimit(ended, ended.End):
		next.Requeues++
		next.QueuedAtMS, next.QueuedUptimeMS = t.NowMS(), t.UptimeMS()
		t.yieldTurn(next)
	}
}

// yieldTurn makes the owner of a job that goes behind the others wait from now on, unless it has other
// queued jobs. Without aging, turns ignore how long a job has waited, so the job would be first again.
func (t *txn) yieldTurn(j *model.Job) {
	party := scheduler.PartyOf(j)
	was := t.turns.get(party)
	if was == nil || t.settings.AgingMS != 0 || j.Preemptible || t.queuedOf(party) > 0 {
		return
	}
	row := *was
	row.SinceMS = t.UptimeMS()
	t.turns.put(row)
	t.sched.SetSince(party, row.SinceMS)
}

// strictLevelMS is what a level of priority is worth without aging: more than any uptime.
const strictLevelMS = 1 << 44

// queueKey returns Job.QueueAtMS. From command.LevelRequeue on, jobs of one priority are in the order of their
// waiting also without aging, because that of their numbers would keep a requeued job in front.
func (v *View) queueKey(queuedUptimeMS int64, priority int8) int64 {
	agingMS := v.settings.AgingMS
	if agingMS == 0 && v.meta.Feature >= command.LevelRequeue {
		agingMS = strictLevelMS
	}
	return scheduler.KeyAt(queuedUptimeMS, priority, agingMS)
}

// beginQueueKeys updates the keys of the jobs that were queued at an earlier feature level.
func (t *txn) beginQueueKeys(before uint32) {
	if t.settings.AgingMS == 0 && before < command.LevelRequeue && t.meta.Feature >= command.LevelRequeue {
		t.rekeyQueue()
	}
}

// attemptCause returns why a job runs again, for its owner.
func attemptCause(j *model.Job) string {
	if len(j.Earlier) > 0 {
		switch last := j.Earlier[len(j.Earlier)-1]; {
		case last.Kill.Cause == model.KillPreempted:
			return "after it was preempted"
		case last.Kill.Cause.Returns():
			return "after it was requeued"
		case last.Kill.Reason == "" && last.End == model.EndTimedOut:
			return "after it reached its time limit"
		}
	}
	return "after a failure of its host or device"
}
