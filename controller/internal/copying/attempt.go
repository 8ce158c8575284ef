package copying

import (
	"context"
	"time"

	"rcd/internal/clock"
	"rcd/model"
)

const (
	// attemptAwait limits AwaitAttempt, because another job may wait for the devices. A copy that follows its
	// job needs milliseconds, and one that a new leader must start a copyTick.
	attemptAwait = 3 * time.Second
	attemptPoll  = 5 * time.Millisecond
)

// AwaitAttempt waits for a short time until the output of an attempt is copied, if its job may return to the
// queue after this outcome. Call it before the outcome is proposed: afterwards the lease table no longer names
// the host that has the last lines. It returns at once for other jobs.
func (k *Copier) AwaitAttempt(ctx context.Context, o model.Outcome) {
	store, row := k.store.Load(), k.c.View().Job(o.Job)
	if store == nil || row == nil {
		return
	}
	attemptIsActive := row.Lease == o.Lease && row.State.Active()
	if !attemptIsActive || row.Hold != 0 {
		return
	}
	if row.Kind != model.KindJob || row.Stdio.Attached() || !mayReturn(row, o) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, attemptAwait)
	defer cancel()
	pause := attemptPoll
	if row.State == model.JobRunning {
		k.start(o.Job) // ends a pause
	}
	for store.Stopped() == "" {
		if state, _ := store.State(o.Job); state.Length >= int64(o.OutputLength) {
			return
		}
		k.grantTurn(o.Job)
		if row.State != model.JobRunning { // its start was not recorded, so no goroutine copies it
			if _, err := k.fetch(ctx, store, row, k.c.Leader(), 0); err == nil {
				return // the host has no more
			}
			pause = copyFirst
		}
		if clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// mayReturn reports whether a job may return to the queue after an outcome. Only the state machine decides that.
func mayReturn(row *model.Job, o model.Outcome) bool {
	if row.KillRequested && row.KillCause.Returns() {
		return true
	}
	if row.Requeue && (o.Warned || o.End == model.EndTimedOut) {
		return true
	}
	byHost := o.Origin != model.OriginJob && o.Origin != model.OriginUser
	return row.RetriesUsed() < row.Retries && (byHost || row.KillCause == model.KillWithRank)
}
