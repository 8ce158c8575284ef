package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"rcd/internal/overload"
	"rcd/internal/progress"
	"rcd/internal/turns"
	"rcd/model"
	"rcd/wire"
)

// readQueueWait limits how long a read waits for a slot. It leaves time to compute the response,
// because clients repeat a read at another controller after 1 s.
const readQueueWait = 500 * time.Millisecond

// Estimates of the memory that a read keeps while it waits for another machine or for its client.
// Together with turns.MaxUserBytes, they limit the number of such reads.
const (
	// rowBytes is for each device or array member of a response that is not encoded yet.
	rowBytes = 1 << 10
	// hostRequestBytes is for each request to a host: a goroutine, a stream and the response.
	hostRequestBytes = 16 << 10
	// peerRequestBytes is for a request that queries all controllers: 64 for each user.
	peerRequestBytes = turns.MaxUserBytes / 64
	// scrapeBytes is for the metrics, which are collected outside a slot: 4 for each user.
	scrapeBytes = turns.MaxUserBytes / 4
	// logWalkBytes is for a search of the Raft log and the journal: 4 for each user.
	logWalkBytes = turns.MaxUserBytes / 4
	// backupBytes is for a backup, which keeps a whole view: one for each user.
	backupBytes = turns.MaxUserBytes
)

// readClass selects the limiter of a route.
type readClass uint8

const (
	// byMethod is bulk for GET, and exempt for other methods.
	byMethod readClass = iota
	// bulk is for reads whose cost grows with the queue, the history or the cluster.
	bulk
	// quick is for the reads that commands need to follow and stop a job, and that operators need to
	// diagnose an overload. They have separate slots, so they never wait for a bulk read.
	quick
	// exempt is for routes that take constant time or have another limit.
	exempt
)

// readClass returns bulk, quick or exempt.
func (r route) readClass() readClass {
	switch {
	case r.class != byMethod:
		return r.class
	case r.plain == nil && strings.HasPrefix(r.pattern, http.MethodGet):
		return bulk
	}
	return exempt
}

// Reads limits the concurrent reads of a controller. It is safe for concurrent use.
type Reads struct {
	limiters map[readClass]*turns.Limiter
	history  turns.History
}

// NewReads returns limits that suit the CPU cores of this machine.
func NewReads() *Reads { return newReads(turns.Slots()) }

func newReads(slots int) *Reads {
	r := &Reads{}
	r.limiters = map[readClass]*turns.Limiter{
		bulk:  turns.New(slots, readQueueWait, &r.history),
		quick: turns.New(slots, readQueueWait, &r.history),
	}
	return r
}

// UserReads contains the number of recent reads of one user.
type UserReads struct {
	// User is a person's name, or the scope of another token; see Identity.
	User     string
	Requests int // including the rejected ones
	Rejected int
}

// Overload returns how many reads were rejected in about the last minute, and the users who sent
// reads in that time. Those with the most rejections come first, then those with the most requests.
func (r *Reads) Overload() (rejected int, users []UserReads) {
	for _, c := range r.history.Recent() {
		rejected += c.Rejected
		users = append(users, UserReads{strings.TrimPrefix(c.User, model.UserScope("")), c.Requests, c.Rejected})
	}
	return rejected, users
}

var errTooManyReads = refuse(wire.CodeOverloaded,
	"the controller is receiving more reads than it can serve; try again in a few seconds, "+
		"and if a script polls in a loop, add a pause or use rc wait")

// turnKey is the context key of a request's *turns.Request.
type turnKey struct{}

// waitingKey is the context key of a function that tells the client that its request waits for a slot.
// Otherwise the client would suspect a failure, and connect to all controllers.
type waitingKey struct{}

// turnOf returns the turn of a request. It is nil, which has no limit, for an exempt route.
func turnOf(ctx context.Context) *turns.Request {
	turn, _ := ctx.Value(turnKey{}).(*turns.Request)
	return turn
}

// limitReads subjects a route's handler to the route's limiter. The request has no slot until it
// calls takeSlot, which send does at the latest.
//
// The user is the token's scope. So a person's tokens and jobs count as one user, and so does a
// shared token, whatever names it claims.
func (s *server) limitReads(route route, h handler) handler {
	limiter := s.Reads.limiters[route.readClass()]
	if limiter == nil {
		return h
	}
	return func(w http.ResponseWriter, r *http.Request, who Identity) error {
		source := who.Address
		if r.Header.Get(overload.Header) == overload.HeaderUrgent {
			source += " urgent" // a separate queue within the user's share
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

// takeSlot waits until a request may compute its response, or returns a refusal. Until send or
// releaseSlot, the request must not wait for anything, because other users wait for it.
func takeSlot(ctx context.Context) error {
	stop := func() {}
	if signal, ok := ctx.Value(waitingKey{}).(func() (stop func())); ok {
		stop = signal()
	}
	err := turnOf(ctx).Wait(ctx)
	stop()
	if err == nil {
		err = turnOf(ctx).Wait(ctx) // stop has released the slot if it had to wait for the client
	}
	if err == nil {
		return nil
	}
	if refused, ok := errors.AsType[*refusal](err); ok {
		return refused // the token was revoked
	}
	return errTooManyReads // also if ctx has ended: a client that is still there should retry
}

// releaseSlot lets other requests run while this one waits and keeps some bytes of memory.
func releaseSlot(ctx context.Context, kept int) { turnOf(ctx).Release(int64(kept)) }

// admit waits for the turn of a request that will wait for something else next, and keep some bytes
// of memory meanwhile.
func admit(ctx context.Context, kept int) error {
	if err := takeSlot(ctx); err != nil {
		return err
	}
	releaseSlot(ctx, kept)
	return nil
}

// admitted calls admit before a handler.
func admitted(kept int, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request, who Identity) error {
		if err := admit(r.Context(), kept); err != nil {
			return err
		}
		return h(w, r, who)
	}
}

// inSlot runs a handler that waits for nothing in a slot.
func inSlot(h handler) handler {
	return func(w http.ResponseWriter, r *http.Request, who Identity) error {
		if err := takeSlot(r.Context()); err != nil {
			return err
		}
		return h(w, r, who)
	}
}

// limitedContext returns the context of the request that w responds to, for takeSlot and releaseSlot.
func limitedContext(w http.ResponseWriter) context.Context {
	if tracked, ok := w.(*trackedWriter); ok && tracked.limited != nil {
		return tracked.limited
	}
	return context.Background()
}

// sharedPeers is Backend.RaftPeers for concurrent requests, which share one query. Otherwise a flood of
// status requests would also flood the other controllers. The caller may change the slice, but not
// what its elements refer to.
func (s *server) sharedPeers(ctx context.Context) []wire.RaftPeer {
	peers, _, _ := s.peerProbes.Do("peers", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), peersWithin)
		defer cancel()
		return s.backend.RaftPeers(ctx), nil
	})
	return slices.Clone(peers.([]wire.RaftPeer))
}
