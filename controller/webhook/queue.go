package webhook

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"sync"
	"time"

	"rcd/fsm"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// webhookTries is how often a webhook is sent that the receiver rejects for good.
const webhookTries = 3

// droppedAlarm is how long the alarm for dropped webhooks lasts after the last one.
const droppedAlarm = time.Hour

// webhookQueue determines which webhook to send next. One that the receiver rejects for good does not
// delay the others. It is dropped only if the receiver has accepted another one since then: a receiver
// that rejects everything has probably a wrong address or secret, and nothing must be lost.
type webhookQueue struct {
	last     uint64                       // all webhooks up to this number are done
	done     map[uint64]bool              // later ones that are done
	rejected map[uint64]*rejectedDelivery // by number
	pause    time.Duration                // before the second try; doubled after each
	results  int                          // number of results
	accepted int                          // the last result that was a success
}

// rejectedDelivery is a webhook that the receiver has rejected.
type rejectedDelivery struct {
	tries int
	first int       // the result of the first try
	due   time.Time // of the next try
}

func newWebhookQueue(pause time.Duration) *webhookQueue {
	return &webhookQueue{done: map[uint64]bool{}, rejected: map[uint64]*rejectedDelivery{}, pause: pause}
}

// next returns the oldest webhook that is due. Without one, it returns when a rejected one is due, or the
// zero time.
func (q *webhookQueue) next(table *fsm.View, now time.Time) (w *model.Webhook, due time.Time) {
	w = table.NextWebhook(q.last)
	// If there are too many webhooks, the table replaces the oldest ones by a gap.
	maps.DeleteFunc(q.rejected, func(number uint64, _ *rejectedDelivery) bool { return w == nil || number < w.Number })
	q.advance()
	for ; w != nil; w = table.NextWebhook(w.Number) {
		r := q.rejected[w.Number]
		switch {
		case w.Number <= q.last, q.done[w.Number] && w.Kind != model.WebhookGap:
		case r == nil, !now.Before(r.due):
			return w, time.Time{}
		case due.IsZero() || r.due.Before(due):
			due = r.due
		}
	}
	return nil, due
}

// accept records that the receiver has accepted a webhook.
func (q *webhookQueue) accept(number uint64) {
	q.results++
	q.accepted = q.results
	q.finish(number)
}

// reject records that the receiver has rejected a webhook for good, and reports whether it was dropped.
func (q *webhookQueue) reject(number uint64, now time.Time) (dropped bool) {
	q.results++
	r := q.rejected[number]
	if r == nil {
		r = &rejectedDelivery{first: q.results}
		q.rejected[number] = r
	}
	r.due = now.Add(min(q.pause<<min(r.tries, 10), webhookLastPause))
	r.tries++
	if r.tries < webhookTries || q.accepted < r.first {
		return false
	}
	q.finish(number)
	return true
}

// forgive makes all rejected webhooks due, because there is another receiver.
func (q *webhookQueue) forgive() {
	for _, r := range q.rejected {
		*r = rejectedDelivery{first: q.results + 1}
	}
}

func (q *webhookQueue) finish(number uint64) {
	delete(q.rejected, number)
	q.done[number] = true
	q.advance()
}

// advance raises last. Only rejected webhooks can be older than one that is done.
func (q *webhookQueue) advance() {
	pending := uint64(math.MaxUint64)
	for number := range q.rejected {
		pending = min(pending, number)
	}
	for number := range q.done {
		if number < pending {
			q.last = max(q.last, number)
			delete(q.done, number)
		}
	}
}

// droppedWebhooks raises an alarm for dropped webhooks, which ends an hour after the last one.
type droppedWebhooks struct {
	leader Leader

	mu    sync.Mutex // guards the fields below
	count int
	quiet *time.Timer // clears the alarm
}

// add records a dropped webhook.
func (d *droppedWebhooks) add(row *model.Webhook, why error) {
	if row.Problem != nil && row.Problem.Code == wire.AlarmWebhookDropped {
		return // otherwise the alarm would keep causing itself
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.count++
	if d.quiet != nil {
		d.quiet.Stop()
	}
	about := cmp.Or(row.Device, "the cluster")
	if row.Job != 0 {
		about = model.JobID(row.Job)
	}
	d.leader.RaiseAlarm(wire.AlarmWebhookDropped, time.UnixMilli(d.leader.View().NowMS()), "webhooks were dropped", fmt.Sprintf(
		": the receiver kept rejecting %s, most recently %s about %s (%v). The leader's log lists all of them",
		textfmt.Count(d.count, "webhook"), row.Kind, about, why))
	d.quiet = time.AfterFunc(droppedAlarm, func() { d.leader.ClearAlarm(wire.AlarmWebhookDropped) })
}

// end clears the alarm. The next leader begins without it.
func (d *droppedWebhooks) end() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.quiet != nil {
		d.quiet.Stop()
	}
	d.leader.ClearAlarm(wire.AlarmWebhookDropped)
}
