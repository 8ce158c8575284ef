package api

import (
	"context"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	"rcd/controller/api/auth"
	"rcd/wire"
)

// maxLeaderWaiters limits the concurrent long polls of GET /v1/leader, which wait for a change of
// leader. They have a separate limit, because clients send them in addition to their streams and
// other long polls.
const maxLeaderWaiters = 4096

// leaderWaiterShare further limits those long polls to 1/16 of the controller's connection limit.
const leaderWaiterShare = 16

// leader responds with the current leader, as far as this controller knows. If the request has a
// Raft term as its "term" parameter, leader long-polls until there is something new to report (see
// awaitLeader). This lets a client detect that the controller it is using has failed, without
// waiting for a connection to time out.
func (s *server) leader(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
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

// awaitLeader waits until a leader is elected in a later term, or ctx is canceled. If this
// controller is the leader in the given term, it also returns when the unreachable controllers
// differ from the comma-separated IDs in silent.
func (s *server) awaitLeader(ctx context.Context, term uint64, silent string) wire.Leader {
	for {
		var known wire.Leader
		var recheck <-chan time.Time
		l := s.backend.Leader()
		if l.ID != "" {
			known = wire.Leader{ID: l.ID, Term: l.Term}
		}
		if l.Self && l.Term >= term {
			var next time.Duration
			if known.Silent, next = s.backend.SilentMembers(); strings.Join(known.Silent, ",") != silent {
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
