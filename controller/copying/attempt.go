package copying

import (
	"context"
	"time"

	"rcd/internal/clock"
	"rcd/model"
)

const (
	// attemptAwait is the timeout of AwaitAttempt. It is short because another job may be waiting
	// for the GPUs. Logs that are already being streamed are complete within milliseconds, and a
	// newly elected leader starts copying within one copyTick.
	attemptAwait = 3 * time.Second
	attemptPoll  = 5 * time.Millisecond
)

// AwaitAttempt waits briefly until the logs of a job's current run (attempt) have been copied from
// its host. o says how the run ended; if the job cannot be requeued after that, AwaitAttempt
// returns immediately. Call it before proposing o, because once the job is requeued, the cluster
// state no longer names the host that has the last lines.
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
		k.start(o.Job) // wakes the goroutine that copies the logs, if it is waiting to retry
	}
	for store.Stopped() == "" {
		if state, _ := store.State(o.Job); state.Length >= int64(o.OutputLength) {
			return
		}
		k.grantTurn(o.Job)
		if row.State != model.JobRunning { // the start was never recorded, so no goroutine copies the logs
			if _, err := k.fetch(ctx, store, row, k.c.Leader(), 0); err == nil {
				return // the host has no more data
			}
			pause = copyFirst
		}
		if clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// mayReturn reports whether a job might return to the queue after its run ends as o describes. This
// is only a prediction, because the state machine makes the decision.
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
