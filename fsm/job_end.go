package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// This file carries out what decideEnd decides: endJob writes the end, and retryAll the next attempt.

// returning is a job that has ended in this command and returns to the queue after it.
type returning struct {
	job uint64
	decision
}

// endJob makes a job terminal, until the end of the command if it returns to the queue. The caller
// releases the lease.
func (t *txn) endJob(j *model.Job, e ending) *model.Job {
	assert(!j.State.Terminal(), "a terminal state is final")
	d := decideEnd(t.attemptOf(j), e)
	if d.returns() {
		t.retries = append(t.retries, returning{j.Number, d})
	}
	row := *j
	row.State, row.End, row.EndReason = d.state(), d.end, d.reason
	row.Origin, row.ExitCode, row.Signal = d.origin, d.code, d.signal
	row.FinishedAtMS, row.EndUptimeMS = t.NowMS(), t.UptimeMS()
	row.Retrying, row.Idle = false, nil
	if d.refusal != nil {
		row.RefusedBy = d.refusal.by
	}
	row.CutShort = d.cutShort
	row.SetupFailed = d.setupFailed && d.end == model.EndExited && row.State == model.JobFailed // a stop can interrupt a build
	if row.Lease != 0 {
		row.Output = model.OutputPartial // until the host reports the length
		t.endRun(&row)
	}
	now := t.putJob(row)
	t.emit(command.Event{Kind: command.EventJobEnded, Job: j.Number, Host: j.Host, Reason: d.reason})
	if d.webhook != model.WebhookNone {
		t.addWebhook(model.Webhook{Kind: d.webhook, Device: j.Device(), Job: j.Number, Reason: d.reason})
	}
	if !d.returns() {
		t.notifyEnd(j, now)
		t.noteEnd(now)
		t.forgetMissing(now)
	}
	if t.endsRanks(now, d) {
		t.endRanks(now, d.returns())
	}
	return now
}

// attemptOf returns what decideEnd must know of a job.
func (t *txn) attemptOf(j *model.Job) attempt {
	a := attempt{Job: j, level: t.meta.Feature}
	if j.Hosts <= 1 {
		a.rankRetried = t.retried(j)
		return a
	}
	ranks := t.Ranks(j)
	a.endedElsewhere = t.endedElsewhere(j)
	a.rankReturned = t.returnedRank(j) != nil
	a.rankRefused = t.rankRefused(j)
	a.rankRetried = slices.ContainsFunc(ranks, t.retried)
	a.rankUnreachable = slices.ContainsFunc(ranks, func(other *model.Job) bool {
		return other.Number != j.Number && other.State.Active() && t.unreachable(other.Host)
	})
	return a
}

// unreachable reports whether a host is silent or going down.
func (v *View) unreachable(host string) bool {
	a := v.agents.get(host)
	return a != nil && (a.Silent || shuttingDown(a))
}

// retried reports whether a job has ended its attempt and returns to the queue.
func (t *txn) retried(j *model.Job) bool {
	return j.Retrying || slices.ContainsFunc(t.retries, func(r returning) bool { return r.job == j.Number })
}

// endedElsewhere reports whether a job on several hosts has ended finally on another one.
func (t *txn) endedElsewhere(j *model.Job) bool {
	ranks := t.Ranks(j)
	if len(ranks) < int(j.Hosts) { // one that has ended was pruned
		return true
	}
	return slices.ContainsFunc(ranks, func(other *model.Job) bool {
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

// endsRanks reports whether the end of a job also ends it on its other hosts.
func (t *txn) endsRanks(ended *model.Job, d decision) bool {
	if d.ranksDone {
		return false
	}
	if ended.State != model.JobSucceeded {
		return true
	}
	if ended.Hosts > 1 && ended.Rank == 0 && ended.StartUptimeMS == 0 {
		return true // the others start at the address that rank 0 reports, so they never would
	}
	// A rank that waits for this one, to be retried with it, would wait forever.
	awaited := slices.ContainsFunc(t.Ranks(ended), func(other *model.Job) bool { return other.Retrying })
	return awaited && !d.returns() && t.meta.Feature >= levelRetry
}

// retryAll queues the jobs that return after this command, so that no other command sees them as
// ended. On several hosts, a job waits in the queue until all have ended it.
func (t *txn) retryAll() {
	for _, r := range t.retries {
		ended := t.mustJob(r.job)
		next := t.nextAttempt(ended, r.decision)
		t.putJob(next)
		t.emit(command.Event{Kind: command.EventJobRequeued, Job: r.job, Lease: ended.Lease, Host: ended.Host, Reason: ended.EndReason})
		if next.Retrying {
			continue
		}
		for _, other := range t.Ranks(&next) {
			if ready := *other; ready.Retrying {
				ready.Retrying = false
				t.putJob(ready)
			}
		}
		t.shareRestriction(&next)
	}
	t.retries = nil
}

// nextAttempt returns the queued row of a job that has ended. What describes the attempt is reset, and
// so is the deadline, which was for the first start.
func (t *txn) nextAttempt(ended *model.Job, d decision) model.Job {
	was := *ended
	if was.FilesHost != "" {
		t.stayOnHost(&was)
	}
	next := model.Job{
		Number: was.Number, JobSpec: was.UncutSpec(), State: model.JobQueued, Identity: was.Identity,
		SubmittedAtMS: was.SubmittedAtMS, QueuedAtMS: was.QueuedAtMS, QueuedUptimeMS: was.QueuedUptimeMS,
		RuntimeRequested: was.RuntimeRequested, Array: was.Array, Template: was.Template, Combination: was.Combination, Rank: was.Rank,
		Attempt: was.Attempt + 1, OutputStart: was.OutputStart, FilesHost: was.FilesHost, FilesReady: was.FilesReady, Work: was.Work,
		Large: was.Large, AdminPriority: was.AdminPriority, AddedPriority: was.AddedPriority, KeepsAll: was.KeepsAll, Typed: was.Typed,
	}
	next.NoWait = false
	if was.OutputKnown {
		next.OutputStart = max(was.OutputStart, was.OutputLength)
	}
	if t.meta.Feature >= levelBlame {
		retained := was.Earlier[max(len(was.Earlier)+1-model.MaxAttempts, 0):]
		next.Earlier = append(slices.Clone(retained), was.AsAttempt())
	}
	t.countReturn(ended, &next, d)
	t.restrictNext(ended, &next, d)
	// Without its session, a job that awaits files would keep its next device if its client is gone, and a
	// requeue would detach a job from the client that it is to end with.
	endsWithClient := !next.SessionQueue && next.RetriesUsed() == ended.RetriesUsed()
	if !next.AwaitsFiles() && !endsWithClient {
		next.SessionS, next.SessionQueue = 0, false
	}
	next.QueueAtMS = t.queueKey(next.QueuedUptimeMS, next.Priority)
	setCeiling(t.View, &next, next.PinnedDevices())
	next.Retrying = slices.ContainsFunc(t.Ranks(&next), func(other *model.Job) bool { return other.State.Active() })
	return next
}

// countReturn sets the counters and the place in the queue of the next attempt of a job. The rank that
// returns first decides for all.
func (t *txn) countReturn(ended, next *model.Job, d decision) {
	if first := t.returnedRank(ended); first != nil && t.meta.Feature >= command.LevelRequeue {
		next.Requeues, next.Preemptions, next.Refusals = first.Requeues, first.Preemptions, first.Refusals
		next.Unfetched = first.Unfetched
		next.QueuedAtMS, next.QueuedUptimeMS = first.QueuedAtMS, first.QueuedUptimeMS
		return
	}
	next.Requeues, next.Preemptions, next.Refusals = ended.Requeues, ended.Preemptions, ended.Refusals
	next.Unfetched = ended.Unfetched
	switch d.fate {
	case fateRequeued:
		next.Requeues++
	case fatePreempted:
		next.Preemptions++
	case fateRefused:
		next.Refusals++
	case fateUnfetched:
		next.Unfetched++
	}
	if d.goesBehind {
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
