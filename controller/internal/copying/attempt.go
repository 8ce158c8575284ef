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
	if store == nil || row == nil || row.Lease != o.Lease || row.State != model.JobRunning || row.Hold != 0 {
		return
	}
	stopped := row.KillRequested && row.KillCause.Returns()
	atLimit := row.Requeue && (o.Warned || o.End == model.EndTimedOut)
	if !stopped && !atLimit || !needsCopy(store, row) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, attemptAwait)
	defer cancel()
	k.start(o.Job) // ends a pause
	for store.Stopped() == "" {
		if state, _ := store.State(o.Job); state.Length >= int64(o.OutputLength) || clock.Sleep(ctx, attemptPoll) != nil {
			return
		}
	}
}
