package turns

import (
	"container/list"
	"context"
	"errors"
	"math"
	"runtime"
	"sync"
	"time"
)

const (
	// MaxUserBytes and maxBytes limit the memory that the requests of one user and of all users keep
	// outside their slots. Above either limit, a user can have only one such request for each route.
	// So a response of any size can be delivered, and slow readers cannot lock out other users.
	MaxUserBytes = 16 << 20
	maxBytes     = 64 << 20

	// coreShare is the fraction (1/3) of the CPU cores for which a limiter has slots.
	coreShare = 3

	// halfLife is the time after which the use of a slot counts half. A user who stops a flood competes
	// equally again after a few seconds.
	halfLife = 2 * time.Second

	// timeSlice is how long a request that calls Yield keeps its slot: about the time for a long list.
	timeSlice = 20 * time.Millisecond

	// forgetAfter is how long the use of an idle user is remembered. By then it is negligible.
	forgetAfter = 10 * halfLife
)

// ErrBusy means that a request did not get a slot in time.
var ErrBusy = errors.New("too many reads")

// Slots returns the number of slots for a limiter on this machine.
func Slots() int { return max(runtime.GOMAXPROCS(0)/coreShare, 1) }

// Limiter assigns slots to requests. It needs no cleanup, and is safe for concurrent use.
type Limiter struct {
	slots, userSlots int
	patience         time.Duration
	history          *History

	mu      sync.Mutex // guards the fields below, and those of users, queues and requests
	running int
	kept    int64
	users   map[string]*user
	waiting map[*user]struct{} // the users with waiting requests
	swept   time.Time
}

type user struct {
	running, waiting int
	kept             int64
	keptByRoute      map[string]int64
	used             usage
	queues           map[source]*queue
}

// source identifies the requests of a user that share a queue.
type source struct{ route, address string }

type queue struct {
	used    usage
	waiting list.List // of *Request
}

// usage is time in slots, which decays with halfLife.
type usage struct {
	seconds float64
	updated time.Time
}

func (u *usage) at(now time.Time) float64 {
	return u.seconds * math.Exp2(-float64(now.Sub(u.updated))/float64(halfLife))
}

func (u *usage) add(now time.Time, d time.Duration) {
	u.seconds, u.updated = u.at(now)+d.Seconds(), now
}

// New returns a limiter. One user can have half of the slots, rounded up. A request is rejected if
// it has waited for patience. Requests are counted in history, unless it is nil.
func New(slots int, patience time.Duration, history *History) *Limiter {
	return &Limiter{
		slots: slots, userSlots: (slots + 1) / 2, patience: patience, history: history,
		users: map[string]*user{}, waiting: map[*user]struct{}{},
	}
}

// Request is one read. Its methods must not be called concurrently. A nil Request has no limit.
type Request struct {
	limiter  *Limiter
	user     string
	source   source
	admitted bool // it has had a slot

	granted chan struct{} // closed when the current wait has succeeded
	place   *list.Element // in its queue; nil unless it waits
	running bool
	since   time.Time // when it got its slot
	kept    int64
}

// Request returns a request without a slot. Call Release(0) when it has ended. address identifies
// the client's machine and may be "". It affects only the order of the user's own requests.
func (l *Limiter) Request(user, route, address string) *Request {
	return &Request{limiter: l, user: user, source: source{route, address}}
}

// Wait returns nil when the request has a slot. Otherwise it returns the cause of ctx, or ErrBusy.
// A request that has had a slot is never rejected with ErrBusy, because its work would be wasted.
func (r *Request) Wait(ctx context.Context) error {
	if r == nil || r.running {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	l := r.limiter
	var expired <-chan time.Time
	if !r.admitted {
		timer := time.NewTimer(l.patience)
		defer timer.Stop()
		expired = timer.C
	}
	l.enqueue(r)
	select {
	case <-r.granted:
	case <-expired:
	case <-ctx.Done():
	}
	granted := l.leaveQueue(r)
	gone := ctx.Err() != nil
	if !r.admitted {
		l.history.count(r.user, !granted && !gone)
	}
	switch {
	case gone:
		r.Release(0)
		return context.Cause(ctx)
	case !granted:
		return ErrBusy
	}
	r.admitted = true
	return nil
}

// Release returns the slot of the request, if it has one. kept is the memory in bytes that the
// request keeps until the next call of Release.
func (r *Request) Release(kept int64) {
	if r == nil {
		return
	}
	if !r.running && kept == r.kept {
		return
	}
	l := r.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	u, q := l.queueOf(r, now)
	if r.running {
		r.running = false
		l.running--
		u.running--
		u.used.add(now, now.Sub(r.since))
		q.used.add(now, now.Sub(r.since))
	}
	more := kept - r.kept
	r.kept = kept
	l.kept += more
	u.kept += more
	u.keptByRoute[r.source.route] += more
	l.assign(now)
}

// Pause returns the slot of the request, if it has one. The request keeps the same memory as before.
func (r *Request) Pause() {
	if r != nil {
		r.Release(r.kept)
	}
}

// Yield is Wait for a long computation, which calls it between its steps. After a time slice, the
// request gives up its slot and waits for its next turn. Meanwhile, it keeps some bytes of memory.
func (r *Request) Yield(ctx context.Context, kept int64) error {
	if r != nil && r.running && time.Since(r.since) >= timeSlice {
		r.Release(kept)
	}
	return r.Wait(ctx)
}

// queueOf returns the user and the queue of a request, and creates them if necessary.
func (l *Limiter) queueOf(r *Request, now time.Time) (*user, *queue) {
	u := l.users[r.user]
	if u == nil {
		u = &user{keptByRoute: map[string]int64{}, used: usage{updated: now}, queues: map[source]*queue{}}
		l.users[r.user] = u
	}
	q := u.queues[r.source]
	if q == nil {
		q = &queue{used: usage{updated: now}}
		u.queues[r.source] = q
	}
	return u, q
}

func (l *Limiter) enqueue(r *Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.forgetIdle(now)
	u, q := l.queueOf(r, now)
	r.granted = make(chan struct{})
	if r.kept > 0 { // the requests in the queue may be waiting for its memory
		r.place = q.waiting.PushFront(r)
	} else {
		r.place = q.waiting.PushBack(r)
	}
	u.waiting++
	l.waiting[u] = struct{}{}
	l.assign(now)
}

// leaveQueue ends the wait of a request, and reports whether it has a slot.
func (l *Limiter) leaveQueue(r *Request) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.place != nil {
		u := l.users[r.user]
		l.dequeue(u, u.queues[r.source], r)
	}
	return r.running
}

func (l *Limiter) dequeue(u *user, q *queue, r *Request) {
	q.waiting.Remove(r.place)
	r.place = nil
	u.waiting--
	if u.waiting == 0 {
		delete(l.waiting, u)
	}
}

// assign gives the free slots to waiting requests.
func (l *Limiter) assign(now time.Time) {
	for l.running < l.slots {
		u, q := l.next(now)
		if u == nil {
			return
		}
		r := q.waiting.Front().Value.(*Request)
		l.dequeue(u, q, r)
		r.running, r.since = true, now
		l.running++
		u.running++
		close(r.granted)
	}
}

// next returns the user and the queue whose turn it is, or nil if no request can run.
func (l *Limiter) next(now time.Time) (next *user, from *queue) {
	least := math.Inf(1)
	for u := range l.waiting {
		used := u.used.at(now)
		if used >= least || u.running == l.userSlots {
			continue
		}
		if q := l.nextOf(u, now); q != nil {
			next, from, least = u, q, used
		}
	}
	return next, from
}

// nextOf returns the queue of a user whose turn it is, or nil if all wait for memory.
func (l *Limiter) nextOf(u *user, now time.Time) (next *queue) {
	least := math.Inf(1)
	for _, q := range u.queues {
		first := q.waiting.Front()
		if first == nil || !l.hasMemoryFor(u, first.Value.(*Request)) {
			continue
		}
		if used := q.used.at(now); used < least {
			next, least = q, used
		}
	}
	return next
}

func (l *Limiter) hasMemoryFor(u *user, r *Request) bool {
	if r.kept > 0 || u.keptByRoute[r.source.route] == 0 {
		return true
	}
	return u.kept < MaxUserBytes && l.kept < maxBytes
}

// forgetIdle deletes the users and queues that have been idle for forgetAfter.
func (l *Limiter) forgetIdle(now time.Time) {
	if now.Sub(l.swept) < forgetAfter {
		return
	}
	l.swept = now
	for name, u := range l.users {
		for source, q := range u.queues {
			if q.waiting.Len() == 0 && now.Sub(q.used.updated) >= forgetAfter {
				delete(u.queues, source)
			}
		}
		if len(u.queues) == 0 && u.running == 0 && u.kept == 0 {
			delete(l.users, name)
		}
	}
}
