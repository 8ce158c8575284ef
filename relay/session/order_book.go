package session

import (
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/model"
	"rcd/wire"
)

// resendAfter is when an order is sent again if the reports of the agent do not show its effect.
const resendAfter = 5 * time.Second

// OrderBook contains the jobs that an agent has reported in one session, and the orders that it was
// sent. Methods may be called concurrently.
type OrderBook struct {
	mu       sync.Mutex // guards the fields below
	reported map[jobKey]wire.ReportedJob
	sent     map[sentKey]time.Time // of the last seconds
}

// sentKey identifies an order for a job.
type sentKey struct {
	kind ActionKind
	jobKey
	limit    int64           // of an extend: another limit is another order
	cause    model.KillCause // of a kill: one that overrides a stop is another order
	prepares bool            // the order to start follows one with PrepareOnly without a pause
}

// NewOrderBook returns the book for a new session of an agent with these jobs.
func NewOrderBook(jobs []wire.ReportedJob) *OrderBook {
	b := &OrderBook{sent: map[sentKey]time.Time{}}
	b.SetReported(jobs)
	return b
}

// SetReported replaces the reported jobs.
func (b *OrderBook) SetReported(jobs []wire.ReportedJob) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reported = make(map[jobKey]wire.ReportedJob, len(jobs))
	for _, j := range jobs {
		b.reported[jobKey{j.Job, j.Lease}] = j
	}
}

// AddReported adds a job that the agent has reported between two heartbeats.
func (b *OrderBook) AddReported(j wire.ReportedJob) {
	b.mu.Lock()
	defer b.mu.Unlock()
	k := jobKey{j.Job, j.Lease}
	if j.MaxRuntimeS == 0 {
		j.MaxRuntimeS = b.reported[k].MaxRuntimeS // not every message contains it
	}
	b.reported[k] = j
}

// Reported returns the reported jobs, in no particular order.
func (b *OrderBook) Reported() []wire.ReportedJob {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Values(b.reported))
}

// Ended records that the agent sends the outcome of a job, so that it need not be requested for
// now.
func (b *OrderBook) Ended(job, lease uint64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent[sentKey{kind: ActReport, jobKey: jobKey{job, lease}}] = now
}

// Acked removes a job whose outcome is in the log.
func (b *OrderBook) Acked(job, lease uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.reported, jobKey{job, lease})
}

// Due reconciles the desired jobs with the reported ones. It returns the actions without the orders
// that were sent recently, and records the others as sent.
func (b *OrderBook) Due(desired []Desired, now time.Time) []Action {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.sent, func(_ sentKey, at time.Time) bool { return now.Sub(at) >= resendAfter })
	var due []Action
	for _, a := range Reconcile(desired, slices.Collect(maps.Values(b.reported))) {
		key := sentKey{a.Kind, jobKey{a.Job, a.Lease}, a.MaxRuntimeS, a.Kill.Cause, a.Kind == ActStart && a.Start.PrepareOnly}
		if _, recently := b.sent[key]; recently {
			continue
		}
		if a.Kind != ActAdopt {
			b.sent[key] = now
		}
		due = append(due, a)
	}
	return due
}
