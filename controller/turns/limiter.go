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
	// MaxUserBytes limits the memory that one user's requests hold while they have no slot, and
	// maxBytes limits the total for all users. Above either limit, a user can have only one such
	// request for each route. Allowing that one request means that a response of any size can be
	// delivered, and that slow readers cannot lock out other users.
	MaxUserBytes = 16 << 20
	maxBytes     = 64 << 20

	// Once the requests together hold growthBytes of memory, unfinished responses of at least
	// largeBytes are computed one at a time. Smaller responses are not affected.
	growthBytes = maxBytes / 2
	largeBytes  = 1 << 20

	// coreShare is the fraction (1/3) of the CPU cores for which a limiter has slots.
	coreShare = 3

	// halfLife is how quickly a user's recorded time in slots decays. A user who stops flooding the
	// controller regains equal priority after a few seconds.
	halfLife = 2 * time.Second

	// timeSlice is how long a request that calls Yield keeps its slot. Users do not notice a wait
	// of this length.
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
	// finishing is the only large response that may grow beyond growthBytes, or nil. Otherwise
	// the responses of many users would all approach their full size together.
	finishing *Request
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

// New returns a limiter with the given number of slots, of which one user can hold half, rounded
// up. patience is how long a request can wait for its first slot before it is rejected. Requests
// are counted in history, unless it is nil.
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
	growing bool // it has yielded with at least largeBytes, and has not called Release since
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
	r.limiter.enqueue(r, r.kept)
	return r.await(ctx)
}

// await waits until a request in a queue has a slot. It returns the same errors as Wait.
func (r *Request) await(ctx context.Context) error {
	l := r.limiter
	var expired <-chan time.Time
	if !r.admitted {
		timer := time.NewTimer(l.patience)
		defer timer.Stop()
		expired = timer.C
	}
	select {
	case <-r.granted:
	case <-expired:
	case <-ctx.Done():
	}
	granted := l.leaveQueue(r)
	gone := ctx.Err() != nil
	if !r.admitted {
		count := Count{User: r.user, Requests: 1}
		if !granted && !gone {
			count.Rejected = 1
		}
		l.history.add(count)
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
	if !r.running && !r.growing && kept == r.kept {
		return
	}
	l := r.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	r.growing = false
	if l.finishing == r {
		l.finishing = nil
	}
	l.vacate(r, kept, now)
	l.assign(now)
}

// vacate frees the slot of a request, if it has one, and records the memory that the request keeps.
func (l *Limiter) vacate(r *Request, kept int64, now time.Time) {
	u, q := l.queueOf(r, now)
	if r.running {
		r.running = false
		l.running--
		u.running--
		used := now.Sub(r.since)
		u.used.add(now, used)
		q.used.add(now, used)
		l.history.add(Count{User: r.user, Used: used})
	}
	more := kept - r.kept
	r.kept = kept
	l.kept += more
	u.kept += more
	u.keptByRoute[r.source.route] += more
}

// Pause returns the slot of the request, if it has one. The request keeps the same memory as before.
func (r *Request) Pause() {
	if r != nil {
		r.Release(r.kept)
	}
}

// Yield is like Wait, but once the request has held its slot for a time slice, it gives up the slot
// and waits for its next turn. A long computation calls it between steps. kept is the memory, in
// bytes, that the request holds while it waits.
func (r *Request) Yield(ctx context.Context, kept int64) error {
	if r == nil || !r.running || time.Since(r.since) < timeSlice {
		return r.Wait(ctx)
	}
	r.limiter.enqueue(r, kept)
	return r.await(ctx)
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

// enqueue adds a request to its queue. If the request is running (see Yield), enqueue also releases
// its slot and records that it still holds kept bytes of memory. Releasing and queuing in one step
// prevents the same user's next request from starting in its place.
func (l *Limiter) enqueue(r *Request, kept int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.forgetIdle(now)
	if r.running {
		r.growing = kept >= largeBytes
		l.vacate(r, kept, now)
	}
	u, q := l.queueOf(r, now)
	r.granted = make(chan struct{})
	// A request that holds memory goes first, because the others may be waiting for that memory.
	if r.kept > 0 {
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
		r := l.next(now)
		if r == nil {
			return
		}
		u, q := l.queueOf(r, now)
		l.dequeue(u, q, r)
		if r.growing && l.kept >= growthBytes {
			l.finishing = r
		}
		r.running, r.since = true, now
		l.running++
		u.running++
		close(r.granted)
	}
}

// next returns the request whose turn it is, or nil if no request can run.
func (l *Limiter) next(now time.Time) (next *Request) {
	least := math.Inf(1)
	for u := range l.waiting {
		used := u.used.at(now)
		if used >= least || u.running == l.userSlots {
			continue
		}
		if r := l.nextOf(u, now); r != nil {
			next, least = r, used
		}
	}
	return next
}

// nextOf returns the request of a user whose turn it is, or nil if all wait for memory.
func (l *Limiter) nextOf(u *user, now time.Time) (next *Request) {
	least := math.Inf(1)
	for _, q := range u.queues {
		r := l.firstOf(u, q)
		if r == nil {
			continue
		}
		if used := q.used.at(now); used < least {
			next, least = r, used
		}
	}
	return next
}

// firstOf returns the first request in a queue that the memory limits allow to run, or nil.
func (l *Limiter) firstOf(u *user, q *queue) *Request {
	for place := q.waiting.Front(); place != nil; place = place.Next() {
		r := place.Value.(*Request)
		if r.kept == 0 && place != q.waiting.Front() {
			break // starting another request would only add to the memory that the earlier ones wait for
		}
		if l.hasMemoryFor(u, r) {
			return r
		}
	}
	return nil
}

func (l *Limiter) hasMemoryFor(u *user, r *Request) bool {
	if r.growing {
		return l.kept < growthBytes || l.finishing == nil || l.finishing == r
	}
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
