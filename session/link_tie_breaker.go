package session

import (
	"slices"

	"rcd/wire"
)

// avoidTieBreaker replaces a tie-breaker in a route with another follower, because the route
// carries all of the host's logs. It proposes each follower at most once until the next welcome,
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

// down reports whether an address has a watch that is not connected.
func (ws *watches) down(addr string) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.find(addr)
	return w != nil && !w.connected
}
