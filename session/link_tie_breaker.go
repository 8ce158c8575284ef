package session

import (
	"slices"

	"rcd/wire"
)

// avoidTieBreaker changes a route that reaches the leader through a tie-breaker (a controller that
// votes but should carry little traffic) to use another follower, because the route carries all of
// the host's logs. It proposes each follower at most once until a leader next accepts the agent,
// and skips those for which down returns true.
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

// down reports whether the agent wants leader announcements from the controller at addr, but is not
// connected to it.
func (ws *watches) down(addr string) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.find(addr)
	return w != nil && !w.connected
}
