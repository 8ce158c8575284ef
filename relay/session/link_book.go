package session

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"rcd/internal/net/dial"
	"rcd/wire"
)

// Route is how an agent connects to a controller.
type Route struct {
	Addr string // of the controller
	// Through is the address of a follower that forwards the connection to the leader, whose address is
	// Addr. "": the connection is direct.
	Through string
	// Fallback: Addr is on loopback, and no list has it. See LinkConfig.Fallbacks.
	Fallback bool
}

// String returns the address and the way, for log messages.
func (r Route) String() string {
	if r.Through == "" {
		return r.Addr
	}
	return r.Addr + " through " + r.Through
}

// avoidFor is how long a route that accepted no connection is not used to the leader, even if a
// follower names it. Followers name a dead leader until they have elected another one. A route whose
// session ended is retried at once.
const avoidFor = time.Second

// failure is the last failure of a route.
type failure struct {
	at         time.Time
	noResponse bool // it did not accept a connection
	err        error
}

// errNotTried: the follower had a new leader before the agent.
var errNotTried = errors.New("not tried yet")

// addressBook determines which controller to try next, and how. Only the goroutine of Link.Run uses
// it.
type addressBook struct {
	configured []string
	known      []wire.Controller
	planned    Route  // to be tried next, once
	follower   string // that named the planned route, or ""
	// returned contains the last leader for which the agent returned to a follower, and this follower.
	// It is reset by a session with the leader, and when the agent tries the next controller.
	returned [2]string
	position int
	hops     int
	failures map[Route]failure
	// blocked contains the leaders that the agent reached only through a follower, with the error of the
	// direct connection. They are first tried that way until a direct session has begun.
	blocked map[string]error
	// proposed contains the followers that have replaced a tie-breaker since the last welcome.
	proposed []string

	fallbacks  bool // see LinkConfig.Fallbacks
	unanswered int  // consecutive attempts without a connection, since the last fallback
	fellBack   int  // attempts at fallbacks
}

func newAddressBook(configured []string, known []wire.Controller) *addressBook {
	return &addressBook{configured: configured, known: known, failures: map[Route]failure{}, blocked: map[string]error{}}
}

// addresses returns each address once: first those of the cluster, then the configured ones.
func (b *addressBook) addresses() []string {
	var all []string
	for _, c := range b.known {
		if c.Addr != "" && !slices.Contains(all, c.Addr) {
			all = append(all, c.Addr)
		}
	}
	for _, a := range b.configured {
		if !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// next returns the next route to try.
func (b *addressBook) next() Route {
	if r := b.planned; r != (Route{}) {
		b.planned = Route{}
		return r
	}
	b.follower, b.returned = "", [2]string{}
	all := b.addresses()
	if len(all) == 0 {
		return Route{}
	}
	if fallbacks := dial.Fallbacks(all); b.fallbacks && len(fallbacks) > 0 && b.unanswered >= len(all) {
		b.unanswered = 0
		b.fellBack++
		return Route{Addr: fallbacks[b.fellBack%len(fallbacks)], Fallback: true}
	}
	b.position %= len(all)
	// Try addresses that failed recently last.
	for range all {
		r := Route{Addr: all[b.position]}
		b.position = (b.position + 1) % len(all)
		if !b.failedLately(r) {
			return r
		}
	}
	r := Route{Addr: all[b.position]}
	b.position = (b.position + 1) % len(all)
	return r
}

// update replaces the list from the cluster and reports whether it has changed.
func (b *addressBook) update(list []wire.Controller) bool {
	if len(list) == 0 || slices.Equal(list, b.known) {
		return false
	}
	b.known = slices.Clone(list)
	return true
}

// toLeader returns the route to the leader that a follower names, and another one. If the first has
// just failed, wait before using the other: the leader may be dead, and another one elected.
func (b *addressBook) toLeader(leader, follower string) (first, other Route, failed bool) {
	first, other = Route{Addr: leader}, Route{Addr: leader, Through: follower}
	if _, blocked := b.blocked[leader]; blocked {
		first, other = other, first
	}
	return first, other, b.failedLately(first) && b.failures[first].noResponse
}

// lead sets the next route, which a follower has named, or "".
func (b *addressBook) lead(r Route, follower string) { b.planned, b.follower = r, follower }

// follow counts consecutive redirects and returns their number.
func (b *addressBook) follow() int {
	b.hops++
	return b.hops
}

// welcomed records a session with the leader. Through a follower, it returns why there is no direct one.
func (b *addressBook) welcomed(r Route) error {
	b.hops, b.returned = 0, [2]string{}
	b.proposed = nil
	defer clear(b.failures) // a controller that has failed until now may be the next leader
	if r.Through == "" {
		delete(b.blocked, r.Addr)
		return nil
	}
	b.blocked[r.Addr] = cmp.Or(b.failures[Route{Addr: r.Addr}].err, b.blocked[r.Addr], errNotTried)
	return b.blocked[r.Addr]
}

// failed records that an attempt failed or that its session ended. noResponse means that there was no
// connection. If a follower has named the route, the agent then returns to it, once for each leader:
// the follower reports a new leader first, and may be the only way to this one.
func (b *addressBook) failed(r Route, noResponse bool, err error) {
	now := time.Now()
	for old, f := range b.failures {
		if now.Sub(f.at) >= avoidFor {
			delete(b.failures, old)
		}
	}
	b.failures[r] = failure{at: now, noResponse: noResponse, err: err}
	b.hops = 0
	if !noResponse {
		b.unanswered = 0
	} else if !r.Fallback {
		b.unanswered++
	}
	if pair := [2]string{r.Addr, b.follower}; noResponse && b.follower != "" && pair != b.returned {
		b.returned = pair
		b.lead(Route{Addr: b.follower}, "")
	}
}

func (b *addressBook) failedLately(r Route) bool {
	f, ok := b.failures[r]
	return ok && time.Since(f.at) < avoidFor
}
