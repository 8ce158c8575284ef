package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// When a host becomes unreachable, retrying its job immediately would discard the work that exists
// only there. The job therefore keeps its lease for about as long as redoing that work would take.
// If the host returns in time, the job either continues or ends with its files still available.

// RetryWait describes a running job that waits for its unreachable host before returning to the
// queue.
type RetryWait struct {
	// Job is the rank on that host.
	Job *model.Job
	// AtRiskMS is the running time that would be lost with the host.
	AtRiskMS int64
	// EndUptimeMS is the earliest end of the wait. The holdoff or a mass outage can delay it.
	EndUptimeMS int64
	// Stopped is set if the owner canceled the wait, which then ends when the host is written off.
	Stopped bool
}

// RetryWaits returns a RetryWait for each of a job's waiting ranks, in rank order.
func (v *View) RetryWaits(j *model.Job) (waits []RetryWait) {
	for _, rank := range v.Ranks(j) {
		if w, ok := v.RetryWaitOf(rank); ok {
			waits = append(waits, w)
		}
	}
	return waits
}

// RetryWaitOf returns the wait of one rank, or false if it has none.
func (v *View) RetryWaitOf(j *model.Job) (RetryWait, bool) {
	reader := txn{View: v} // between two commands, no return to the queue is pending
	return reader.retryWait(j)
}

func (t *txn) retryWait(j *model.Job) (w RetryWait, ok bool) {
	if !t.countsProgress() || j.State != model.JobRunning || j.Work == nil || j.NoResults {
		return w, false
	}
	a := t.agents.get(j.Host)
	if a == nil || !a.Silent {
		return w, false
	}
	if !j.Work.Run.Served && !t.storesResults(j.Host) {
		return w, false
	}
	// Wait only if losing the host would return the job to the queue.
	lost := hostGone("")
	lost.inputRead = j.Stdio != model.StdioLogs // as in loseLease
	if d := decideEnd(t.attemptOf(j), lost); !d.returns() {
		return w, false
	}
	w = RetryWait{Job: j, AtRiskMS: t.progressAtRisk(j), Stopped: j.Work.WaitStoppedUptimeMS > a.ContactUptimeMS}
	waitMS := t.settings.WriteOffAfterMS
	if t.settings.RetainDisconnected && !w.Stopped {
		waitMS = max(waitMS, min(w.AtRiskMS, releaseAfterMS, t.settings.LostAfterMS))
	}
	w.EndUptimeMS = a.ContactUptimeMS + waitMS
	return w, true
}

// awaitsReturn reports whether a lease's first job keeps the lease despite its host's write-off.
// epochMS is the age of the current epoch.
func (t *txn) awaitsReturn(l *model.Lease, epochMS int64) bool {
	w, ok := t.retryWait(t.mustJob(l.Jobs[0]))
	return ok && t.EpochUptimeMS()+epochMS < w.EndUptimeMS
}

// stopOtherRanks kills a multi-node job's ranks to free their devices while one rank waits for its
// host. The waiting rank is also killed, because it cannot continue alone.
func (t *txn) stopOtherRanks(waiting *model.Job) {
	if waiting.Hosts <= 1 {
		return
	}
	reason := fmt.Sprintf("no contact with host %s of rank %d", waiting.Host, waiting.Rank)
	for _, each := range t.Ranks(waiting) {
		if each.State.Active() && !each.KillRequested {
			t.flagKill(each, reason, model.KillByHost)
		}
	}
}

// onlyStopsWaiting reports whether a change sets only StopWaiting, which a running job can accept.
func onlyStopsWaiting(b *command.JobChange) bool {
	others := *b
	others.StopWaiting = false
	return b.StopWaiting && !changesJobs(&others) && !b.SetAtOnce
}

func (t *txn) anyRetryWaits(rows []*model.Job) bool {
	return slices.ContainsFunc(rows, func(j *model.Job) bool {
		_, waits := t.retryWait(j)
		return waits
	})
}

// stopRetryWaits cancels the jobs' waits for unreachable hosts, which a later liveness sweep acts
// on. Future outages are unaffected.
func (t *txn) stopRetryWaits(rows []*model.Job) {
	for _, row := range rows {
		j := t.mustJob(row.Number)
		if _, waits := t.retryWait(j); waits {
			w := *j.Work
			w.WaitStoppedUptimeMS = max(t.UptimeMS(), t.agents.get(j.Host).ContactUptimeMS+1)
			t.putWork(j, w)
			t.emit(command.Event{Kind: command.EventJobChanged, Job: j.Number, Reason: "no wait for host " + j.Host})
		}
	}
}

// hasWaitedFor reports whether j already lost an attempt on host, which holds the input in. That
// attempt's wait also covered its fallback and the job it resumes, so j does not wait for them
// again.
func (v *View) hasWaitedFor(j *model.Job, in input, host string) bool {
	if first := in.of.FirstRank(); first != j.FirstRank() && first != j.Resume {
		return false
	}
	return slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool {
		w := rank.Work
		return w != nil && w.Run.Host == host && w.Unsaved == model.UnsavedHostLost && w.Run.ProgressMS != 0
	})
}
