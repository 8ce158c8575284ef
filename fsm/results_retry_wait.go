package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// A running job that would return to the queue keeps its lease on a silent host for as long as the work took that
// only this host has. So a retry never throws away more than it saves. If the host returns, the usual rules apply:
// the job continues, or its attempt ends on a host in contact, which has its files.

// RetryWait describes a running job on a silent host that returns to the queue when the wait is over.
type RetryWait struct {
	// Job is the rank on that host.
	Job *model.Job
	// AtRiskMS is how long the work took that only the host has.
	AtRiskMS int64
	// EndUptimeMS is the earliest end of the wait. The holdoff and a mass silence delay it.
	EndUptimeMS int64
	// Stopped: the owner has ended the wait, so it lasts only until the host is written off.
	Stopped bool
}

// RetryWaits returns the waits of the ranks of a job, by rank.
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

// awaitsReturn reports whether the first job of a lease keeps it although its host is written off. The epoch is
// epochMS old.
func (t *txn) awaitsReturn(l *model.Lease, epochMS int64) bool {
	w, ok := t.retryWait(t.mustJob(l.Jobs[0]))
	return ok && t.EpochUptimeMS()+epochMS < w.EndUptimeMS
}

// stopOtherRanks frees the devices of a job whose rank waits for its host. That rank is killed too, because it cannot
// continue alone.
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

// onlyStopsWaiting reports whether a change is one that a running job accepts.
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

// stopRetryWaits lets the next sweep give up the silent hosts of some jobs. It has no effect on a later silence.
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

// hasWaitedFor reports whether an attempt of a job was lost with the host that has an input. The wait for that
// attempt has covered its fallback and the job that it resumes, so the job does not wait for them again.
func (v *View) hasWaitedFor(j *model.Job, in input, host string) bool {
	if first := in.of.FirstRank(); first != j.FirstRank() && first != j.Resume {
		return false
	}
	return slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool {
		w := rank.Work
		return w != nil && w.Run.Host == host && w.Unsaved == model.UnsavedHostLost && w.Run.ProgressMS != 0
	})
}
