package api

import (
	"context"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"rcd/wire"
)

// maxLeaderWaiters limits the requests that wait for a new leader. They have slots of their own, because
// clients send them in addition to their streams and waiting reads.
const maxLeaderWaiters = 4096

// leaderWaiterShare is the fraction (1/16) of the limit of open connections that they may use.
const leaderWaiterShare = 16

// SilenceBackend is a Backend that knows which controllers do not respond to it as the leader.
type SilenceBackend interface {
	// SilentMembers returns their IDs, sorted, and the positive time after which to call it again. It
	// never blocks.
	SilentMembers() (ids []string, next time.Duration)
}

// leader responds with the leader that this controller knows. With a term, it first waits until it knows
// more than the client. So a client learns that its controller has failed before a connection times out.
func (s *server) leader(w http.ResponseWriter, r *http.Request, who Identity) error {
	q := queryOf(r)
	term := uint64(q.int("term", 0, math.MaxInt64, 0))
	if q.err != nil {
		return q.err
	}
	var wait time.Duration
	if q.Get("term") != "" {
		if !s.leaderWaiters.Acquire(who.Scope) {
			return errOverloaded
		}
		defer s.leaderWaiters.Release(who.Scope)
		wait = defaultWait + rand.N(defaultWait/waitJitter)
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	known := s.awaitLeader(ctx, term, q.Get("silent"))
	if r.Context().Err() != nil {
		return context.Cause(r.Context())
	}
	return s.send(w, reply{status: http.StatusOK, body: known, leader: known.ID})
}

// awaitLeader returns when there is a leader of a later term, when this controller leads in term and
// finds other controllers silent than those in the list, or when ctx ends.
func (s *server) awaitLeader(ctx context.Context, term uint64, silent string) wire.Leader {
	for {
		var known wire.Leader
		var recheck <-chan time.Time
		l := s.backend.Leader()
		if l.ID != "" {
			known = wire.Leader{ID: l.ID, Term: l.Term}
		}
		if backend, ok := s.backend.(SilenceBackend); ok && l.Self && l.Term >= term {
			var next time.Duration
			if known.Silent, next = backend.SilentMembers(); strings.Join(known.Silent, ",") != silent {
				return known
			}
			recheck = time.After(next)
		}
		if known.Term > term || ctx.Err() != nil {
			return known
		}
		select {
		case <-l.Changed:
		case <-recheck:
		case <-ctx.Done():
		}
	}
}
