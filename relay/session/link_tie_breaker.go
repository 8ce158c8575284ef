package session

import (
	"slices"

	"rcd/wire"
)

// avoidTieBreaker returns the route to use in place of r. If r reaches the leader through a
// tie-breaker (a controller that votes but should carry little traffic), it substitutes another
// follower, because the route will carry all of the host's logs. It skips followers for which down
// returns true, and those that it has already proposed since a leader last accepted the agent. If
// none is left, it returns r.
func (b *addressBook) avoidTieBreaker(r Route, down func(addr string) bool) Route {
	if r.Through == "" || !slices.ContainsFunc(b.known, func(c wire.Controller) bool { return c.TieBreaker && c.Addr == r.Through }) {
		return r
	}
	for _, c := range b.known {
		if c.TieBreaker || c.Addr == "" || c.Addr == r.Addr {
			continue
		}
		if !slices.Contains(b.proposed, c.Addr) && !down(c.Addr) {
			b.proposed = append(b.proposed, c.Addr)
			return Route{Addr: r.Addr, Through: c.Addr}
		}
	}
	return r
}

// down reports whether the controller at addr appears to be down, because the agent is trying to
// keep a connection to it for leader announcements and currently has none.
func (ws *watches) down(addr string) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.find(addr)
	return w != nil && !w.connected
}
