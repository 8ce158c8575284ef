package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/fair"
	"rcd/internal/text/steps"
	"rcd/model"
)

// This file uses package fair to keep one user from exhausting the lease table's limits. As with
// quotas, users are identified by submitter name.

// queueLimit is one queue limit, with its current total and the amount that a submission would add.
type queueLimit struct {
	resource           resource
	limit, total, more int64
}

// admitToQueue rejects jobs that exceed their submitter's share of a queue limit. A single job that
// can start immediately is accepted anyway. For a templated array, one row represents all members.
func (t *txn) admitToQueue(rows []model.Job, jobs, bytes int64) outcome {
	limits := [...]queueLimit{
		{heldQueued, t.settings.MaxQueued, int64(t.queueLen() + t.gated.len()), jobs},
		{heldQueuedBytes, t.settings.MaxQueuedBytes, t.queuedBytes, bytes},
		t.selectorLimit(rows),
	}
	for _, l := range limits {
		if l.more == 0 || t.admits(l, rows) {
			continue
		}
		// An earlier command in this entry may take the free device, leaving this job queued. Cap
		// the exception so that such entries cannot grow the queue forever. Scheduler.Pending
		// cannot be used here, because it can differ on a controller that restored a snapshot.
		bounded := len(t.events) == 0 || l.total < 2*fair.Ceiling(l.limit)
		if jobs == 1 && rows[0].Gates == 0 && bounded && t.sched.Placeable(new(rows[0]), t.UptimeMS()) {
			continue
		}
		return t.queueFull(l)
	}
	return outcome{}
}

// selectorLimit returns the limit on distinct selectors. A selector used by both blocked and
// competing jobs counts once. Finding those duplicates requires a scan, so the total is corrected
// only if it would exceed the limit.
func (t *txn) selectorLimit(rows []model.Job) queueLimit {
	l := queueLimit{heldSelectors, t.settings.MaxSelectors, int64(t.sched.Selectors() + t.held.gated.Len()), int64(t.newSelectors(rows))}
	if l.more == 0 || l.total+l.more <= l.limit {
		return l
	}
	for key := range t.held.gated.Scan {
		if pinned, selector, _ := strings.Cut(key, "\x00"); t.sched.Uses(pinned, selector) { // see targetKey
			l.total--
		}
	}
	return l
}

// admits reports whether a submission fits within a limit, whichever of its submitters is charged.
func (t *txn) admits(l queueLimit, rows []model.Job) bool {
	if l.total+l.more <= l.limit {
		return true
	}
	return !slices.ContainsFunc(rows, func(j model.Job) bool {
		return !fair.Admits(l.limit, l.total, t.held.of(j.Submitter)[l.resource], l.more)
	})
}

func (t *txn) queueFull(l queueLimit) outcome {
	top := t.held.largest(l.resource)
	switch l.resource {
	case heldSelectors:
		return reject(command.TooManySelectors, "the queued jobs use too many different selectors and lists of devices (max_selectors is %d)%s; use one of them, or try again when some jobs have started",
			l.limit, whose(top, "selector"))
	case heldQueuedBytes:
		return reject(command.QueueFull, "the queue is full (max_queued_bytes is %d)%s; try again when some jobs have started, or shorten environments and commands", l.limit, whose(top, "byte")).
			with(steps.ShowQueue)
	}
	return reject(command.QueueFull, "the queue is full (max_queued is %d)%s; try again when some jobs have started", l.limit, whose(top, "job")).
		with(steps.ShowQueue)
}

// admitCopy rejects a file transfer that exceeds the user's share on a host. submitters contains
// one name for each transfer already on that host.
func admitCopy(host, user string, submitters []string) outcome {
	count := map[string]int64{} // never iterated
	for _, name := range submitters {
		count[name]++
	}
	if fair.Admits(maxCopies, int64(len(submitters)), count[user], 1) {
		return outcome{}
	}
	var top []holder
	for _, name := range slices.Compact(slices.Sorted(slices.Values(submitters))) {
		top = addHolder(top, holder{name, count[name]})
	}
	return reject(command.CopiesFull, "host %s has too many copies of files at once (the limit is %d)%s; try again when some have ended", host, maxCopies, whose(top, "transfer"))
}

// requester returns the user who is charged for a command's request IDs, or "" if nobody is.
func (t *txn) requester(c command.Command) string {
	if b, ok := c.Body.(*command.JobEnqueue); ok && len(b.Jobs) > 0 && t.meta.Feature >= levelFair {
		return b.Jobs[0].Submitter
	}
	if b, ok := c.Body.(*command.ServiceSet); ok {
		return b.Spec.Submitter
	}
	return ""
}

// admitsRequests reports whether a user can add request IDs when the table is full of recent ones.
// Only submissions count, so that other commands cannot exhaust the reserve.
func (t *txn) admitsRequests(user string, ids int) bool {
	return user != "" && fair.Admits(t.settings.MaxRequests, t.held.total[heldRequests], t.held.of(user)[heldRequests], int64(ids))
}

// admitsWebhook reports whether j's owner may queue another webhook. sort selects the webhook kinds
// that share the limit.
func (t *txn) admitsWebhook(j *model.Job, limit int64, sort func(model.WebhookKind) bool) bool {
	if int64(t.webhooks.len()) < limit {
		return true
	}
	var total, own int64
	for _, w := range t.webhooks.scan {
		if !sort(w.Kind) {
			continue
		}
		total++
		// Charge the webhooks of pruned jobs to the current user. If they counted for nobody, a
		// user could keep drawing on the reserve.
		if other := t.jobs.get(w.Job); other == nil || other.Submitter == j.Submitter {
			own++
		}
	}
	if total < limit {
		return true
	}
	return t.meta.Feature >= levelFair && fair.Admits(limit, total, own, 1)
}
