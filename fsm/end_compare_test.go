package fsm

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestTheDecisionEqualsTheOldFunctions(t *testing.T) {
	for level := uint32(1); level <= 3; level++ {
		r := rand.New(rand.NewPCG(1, uint64(level)))
		one := func(n int) bool { return r.IntN(n) == 0 }
		tx := &txn{View: emptyView()}
		tx.meta.Feature, tx.meta.Now, tx.meta.Uptime = level, 7e9, 5e9
		fates := map[fate]int{}
		for range 1_000_000 {
			hosts := []uint32{0, 0, 2, 3}[r.IntN(4)]
			tx.retries = nil
			for n := uint64(1); n <= 3; n++ {
				tx.jobs.remove(n)
				if n > uint64(max(hosts, 1)) || n > 1 && one(20) {
					continue
				}
				j := model.Job{Number: n, Host: fmt.Sprint("h", n), State: model.JobRunning, Array: 1, QueuedAtMS: int64(n), QueuedUptimeMS: int64(n)}
				j.Hosts, j.Retries, j.Requeue = hosts, uint32(r.IntN(4)), one(2)
				j.Requeues, j.Preemptions = []uint32{0, 0, 0, 1, model.MaxRequeues}[r.IntN(5)], uint32(r.IntN(2))
				j.Attempt = j.Requeues + j.Preemptions + uint32(r.IntN(3))
				if one(3) {
					j.State = []model.JobState{model.JobQueued, model.JobAssigned, model.JobFailed}[r.IntN(2+min(int(n)-1, 1))]
				}
				if one(2) {
					j.KillRequested, j.KillBy = !one(20), "by"
					j.KillCause = []model.KillCause{model.KillCause(r.IntN(15)), model.KillCause(12 + r.IntN(3))}[r.IntN(2)]
				}
				if one(10) {
					j.Kind = model.KindHold
				}
				if one(10) {
					j.Hold = 9
				}
				if one(6) {
					j.FilesHost = "h"
				}
				j.Retrying = j.State == model.JobQueued && one(2)
				if j.State.Terminal() && one(2) {
					tx.retries = append(tx.retries, returning{job: n})
				}
				tx.jobs.put(j)
				tx.agents.put(model.Agent{Host: j.Host, Silent: one(4)})
			}
			tx.jobs.clean()
			tx.agents.clean()
			j, code := tx.jobs.get(1), int32(r.IntN(2))
			e := ending{end: model.EndKind(r.IntN(20)), origin: model.Origin(r.IntN(6)), reason: []string{"", "why"}[r.IntN(2)], inputRead: one(6), over: one(8)}
			if one(2) {
				e.end = []model.EndKind{model.EndExited, model.EndTimedOut}[r.IntN(2)]
			}
			if !one(4) {
				e.code = &code
			}
			if e.reported = j.State != model.JobQueued && one(2); e.reported {
				e.warned = one(2)
			} else if e.hostGone = one(3); e.hostGone {
				e.webhook = model.WebhookJobLost
			}

			want := e
			if e.reported {
				want = tx.oldInterrupted(j, e, e.warned)
			}
			retry, why := tx.oldMayRetry(j, want)
			if retry {
				want.webhook = model.WebhookNone
			} else if why != "" {
				want.reason = strings.TrimPrefix(want.reason+"; "+why, "; ")
			}
			got := decideEnd(tx.attemptOf(j), e)
			if fates[got.fate]++; got.ending != want || got.returns() != retry {
				t.Fatalf("level %d, %+v, %+v: %+v, want %+v and %t", level, j, e, got, want, retry)
			}
			if !retry {
				continue
			}
			ended := *j
			ended.End = want.end
			is := model.Job{QueuedAtMS: j.QueuedAtMS, QueuedUptimeMS: j.QueuedUptimeMS}
			was := is
			tx.oldCountReturn(&ended, &was)
			if tx.countReturn(&ended, &is, got); !reflect.DeepEqual(is, was) {
				t.Fatalf("level %d, %+v, %+v: next attempt %+v, want %+v", level, j, e, is, was)
			}
		}
		if t.Log(level, fates); len(fates) != 4 {
			t.Errorf("level %d: only these fates have occurred: %v", level, fates)
		}
	}
}

func (t *txn) oldMayRetry(j *model.Job, e ending) (retry bool, reason string) {
	if j.State != model.JobQueued && t.oldReturnsFree(j, e) {
		return t.oldMayReturn(j, e)
	}
	byHost := j.KillRequested && j.KillCause == model.KillByHost
	ranks := t.Ranks(j)
	stopped := t.meta.Feature >= levelBlame && e.end == model.EndKilled && (e.origin == model.OriginHost || e.origin == model.OriginDevice)
	failed := byHost || stopped || e.state() == model.JobLost || e.state() == model.JobFailed &&
		(e.origin == model.OriginHost || e.origin == model.OriginDevice || t.meta.Feature >= levelRetry && t.oldLacksRank(j, ranks))
	with := j.KillCause == model.KillWithRank && slices.ContainsFunc(ranks, t.retried)
	switch {
	case j.State == model.JobQueued || j.Retries == 0 || j.Hold != 0 || j.Kind != model.KindJob || !failed && !with || j.KillRequested && !with && !byHost:
		return false, ""
	case j.FilesHost != "" && e.webhook == model.WebhookJobLost: // its host is lost, see filesLost
		return false, ""
	case e.over:
		return false, "not retried, because it may have succeeded"
	case j.RetriesUsed() >= j.Retries:
		return false, "no retries are left"
	case e.inputRead:
		return false, "not retried, because the job has read input"
	case t.endedElsewhere(j):
		return false, "not retried, because it has already ended on another host"
	}
	return true, ""
}

func (t *txn) oldLacksRank(j *model.Job, ranks []*model.Job) bool {
	return slices.ContainsFunc(ranks, func(other *model.Job) bool {
		a := t.agents.get(other.Host)
		return other.Number != j.Number && other.State.Active() && a != nil && (a.Silent || shuttingDown(a))
	})
}

func (t *txn) oldInterrupted(j *model.Job, e ending, warned bool) ending {
	stopped := e.end == model.EndRequeued || e.end == model.EndPreempted
	if j.Hold == 0 && j.KillRequested && !stopping(j) && (stopped || warned && e.exitedItself() && j.KillCause.ByUser()) {
		e.end, e.reason = j.KillCause.End(), j.KillBy // the host had not received the kill that has replaced the stop
	}
	if !e.exitedItself() {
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

func (t *txn) oldReturnsFree(j *model.Job, e ending) bool {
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
	return !e.exitedItself() && e.end != model.EndStartFailed && e.end != model.EndIdle
}

func (t *txn) oldMayReturn(j *model.Job, e ending) (returns bool, reason string) {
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

func (t *txn) oldCountReturn(ended, next *model.Job) {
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
