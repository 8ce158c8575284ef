package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/singleflight"

	"rcd/controller/api/auth"
	"rcd/controller/turns"
	"rcd/internal/net/overload"
	"rcd/internal/net/progress"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// readQueueWait limits how long a read request waits for a slot, one of the limited permits to
// compute a response. Clients retry on another controller after 1 s, and the rest of that time is
// needed to compute the response.
const readQueueWait = 500 * time.Millisecond

// Estimates of the memory that a read holds while it waits for another machine or for its client.
// They count toward turns.MaxUserBytes, which limits how many such reads a user can have.
const (
	// rowBytes is the estimate for each device or array job in a response that is not encoded yet.
	rowBytes = 1 << 10
	// listedBytes is the estimate for each job in a list, excluding the job's encoded JSON.
	listedBytes = 64
	// hostRequestBytes covers the goroutine, stream and response of one request to a host.
	hostRequestBytes = 16 << 10
	// peerRequestBytes is charged for a request that queries all controllers. It is chosen so that
	// each user can have 64 such requests at once.
	peerRequestBytes = turns.MaxUserBytes / 64
	// scrapeBytes is charged for a metrics scrape, so that each user can have 4 at once. Scrapes
	// need this limit because they do not count toward the limit on concurrently computed
	// responses.
	scrapeBytes = turns.MaxUserBytes / 4
	// logWalkBytes is charged for a search of the log history, so that each user can have 4 at
	// once.
	logWalkBytes = turns.MaxUserBytes / 4
	// backupBytes is charged for a backup, so that each user can have only one at a time. A backup
	// holds a snapshot of the entire cluster state in memory.
	backupBytes = turns.MaxUserBytes
)

// readClass selects which concurrency limit applies to a route's requests.
type readClass uint8

const (
	// byMethod, the default, treats GET requests as bulk reads and does not limit other methods.
	byMethod readClass = iota
	// bulk is for reads whose cost grows with the queue, the history or the cluster.
	bulk
	// quick is for the cheap reads that rc needs to follow and stop a job, and that operators need
	// to diagnose an overload. They have a separate limit, so they never wait behind a bulk read.
	quick
	// exempt routes are not limited here, because they take constant time or have their own limit.
	exempt
)

// readClass returns the concurrency limit that applies to the route. It never returns byMethod.
func (r route) readClass() readClass {
	switch {
	case r.class != byMethod:
		return r.class
	case r.plain == nil && strings.HasPrefix(r.pattern, http.MethodGet):
		return bulk
	}
	return exempt
}

// Reads limits how many read requests a controller processes at once, and shares that capacity
// among users. It is safe for concurrent use.
type Reads struct {
	limiters map[readClass]*turns.Limiter
	history  turns.History
	pages    pageSlots
	records  singleflight.Group // see recordRead
}

// NewReads returns a Reads whose limits are derived from this machine's number of CPU cores.
func NewReads() *Reads { return newReads(turns.Slots()) }

func newReads(slots int) *Reads {
	r := &Reads{}
	r.limiters = map[readClass]*turns.Limiter{
		bulk:  turns.New(slots, readQueueWait, &r.history),
		quick: turns.New(slots, readQueueWait, &r.history),
	}
	return r
}

// UserReads summarizes one user's recent reads.
type UserReads struct {
	// User is a person's name. For a token that does not belong to a person, it is Identity.Scope,
	// an opaque key for the token.
	User     string
	Requests int // including the rejected ones
	Rejected int
	Used     time.Duration // time spent computing responses
}

// Overload returns how many reads were rejected in about the last minute, and the users who sent
// reads in that time. Those whose reads took the most time come first.
func (r *Reads) Overload() (rejected int, users []UserReads) {
	for _, c := range r.history.Recent() {
		rejected += c.Rejected
		users = append(users, UserReads{strings.TrimPrefix(c.User, model.UserScope("")), c.Requests, c.Rejected, c.Used})
	}
	return rejected, users
}

var errTooManyReads = refuse(wire.CodeOverloaded,
	"the controller is receiving more reads than it can serve; try again in a few seconds, "+
		"and if a script polls in a loop, add a pause or use rc wait").with(steps.ShowLoad)

// turnKey is the context key for an HTTP request's handle in the limiter for concurrent reads, a
// *turns.Request.
type turnKey struct{}

// waitingKey is the context key of a function that tells the client that its request is queued
// behind other reads. Without that signal, the client would suspect a failure and connect to all
// controllers.
type waitingKey struct{}

// turnOf returns the request's handle in the limiter for concurrent reads. For a route without a
// limit it returns nil, which is safe to use.
func turnOf(ctx context.Context) *turns.Request {
	turn, _ := ctx.Value(turnKey{}).(*turns.Request)
	return turn
}

// limitReads wraps h with the route's limit on concurrent reads. The request does not count toward
// the limit until h calls takeSlot, either directly or through send.
//
// The limit is shared fairly among users, who are told apart by Identity.Scope. All of a person's
// tokens and jobs therefore count as one user. So do all clients of a shared token, whatever names
// they declare.
func (s *server) limitReads(route route, h handler) handler {
	limiter := s.Reads.limiters[route.readClass()]
	if limiter == nil {
		return h
	}
	return func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		source := who.Address
		if r.Header.Get(overload.Header) == overload.HeaderUrgent {
			source += " urgent" // so that it does not queue behind the user's other reads
		}
		turn := limiter.Request(who.Scope, route.pattern, source)
		defer turn.Release(0)
		ctx := context.WithValue(r.Context(), turnKey{}, turn)
		if tracked, ok := w.(*trackedWriter); ok {
			ctx = context.WithValue(ctx, waitingKey{}, func() (stop func()) {
				if tracked.started {
					return func() {}
				}
				return progress.Waiting(w, r, turn.Pause)
			})
			tracked.limited = ctx
			defer func() { tracked.limited = nil }()
		}
		return h(w, r.WithContext(ctx), who)
	}
}

// takeSlot waits for a slot, one of the limited permits to compute a response, or returns an API
// error. After it succeeds, the handler must call send or releaseSlot before doing anything that
// can block, because other users are waiting for the slot.
func takeSlot(ctx context.Context) error {
	stop := signalWaiting(ctx)
	err := turnOf(ctx).Wait(ctx)
	stop()
	if err == nil {
		// The call to stop releases the slot if it has to wait for a write to a slow client.
		// Reacquire the slot in that case.
		err = turnOf(ctx).Wait(ctx)
	}
	return slotError(err)
}

// yieldSlot lets other reads run if the request has had its slot for a time slice. A long
// computation calls it between its steps. kept is the memory, in bytes, that the request holds.
func yieldSlot(ctx context.Context, kept int) error {
	return slotError(turnOf(ctx).Yield(ctx, int64(kept)))
}

// signalWaiting tells the client that its request is still in progress, until stop is called. See
// waitingKey.
func signalWaiting(ctx context.Context) (stop func()) {
	if signal, ok := ctx.Value(waitingKey{}).(func() (stop func())); ok {
		return signal()
	}
	return func() {}
}

// slotError converts the result of a wait for a slot to an API error, or nil.
func slotError(err error) error {
	if err == nil {
		return nil
	}
	if refused, ok := errors.AsType[*refusal](err); ok {
		return refused // the token was revoked
	}
	return errTooManyReads // even if ctx is canceled, since a client that is still connected should retry
}

// releaseSlot returns the permit from takeSlot, so that another read can run while this request
// blocks. kept is the memory, in bytes, that the request holds in the meantime.
func releaseSlot(ctx context.Context, kept int) { turnOf(ctx).Release(int64(kept)) }

// admit applies the limit on concurrent reads to a request that is about to block: it waits for a
// permit (see takeSlot) and returns it immediately. kept is the memory, in bytes, that the request
// holds while it blocks, which counts toward its user's limit.
func admit(ctx context.Context, kept int) error {
	if err := takeSlot(ctx); err != nil {
		return err
	}
	releaseSlot(ctx, kept)
	return nil
}

// admitted wraps h, a handler that blocks while holding kept bytes of memory, so that each request
// must first pass the limit on concurrent reads. See admit.
func admitted(kept int, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		if err := admit(r.Context(), kept); err != nil {
			return err
		}
		return h(w, r, who)
	}
}

// inSlot wraps h so that it counts toward the limit on concurrent reads while it runs. h must not
// block.
func inSlot(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
		if err := takeSlot(r.Context()); err != nil {
			return err
		}
		return h(w, r, who)
	}
}

// limitedContext returns the context to pass to takeSlot and releaseSlot, for code that has only
// the request's ResponseWriter.
func limitedContext(w http.ResponseWriter) context.Context {
	if tracked, ok := w.(*trackedWriter); ok && tracked.limited != nil {
		return tracked.limited
	}
	return context.Background()
}

// sharedPeers calls Backend.RaftPeers, sharing one call among concurrent requests so that a flood
// of status requests does not also flood the other controllers. The caller may modify the slice,
// but not the data that its elements point to.
func (s *server) sharedPeers(ctx context.Context) []wire.RaftPeer {
	peers, _, _ := s.peerProbes.Do("peers", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), peersWithin)
		defer cancel()
		return s.backend.RaftPeers(ctx), nil
	})
	return slices.Clone(peers.([]wire.RaftPeer))
}
