package client

import (
	"errors"
	"net/url"
	"slices"
	"time"

	"rcd/internal/dial"
)

// On the machine of a controller, a client must outlast a change of that machine's address. So it has
// fallbacks on loopback, for when no configured address accepts a connection.

// fallbackAfter is how long a configured address may take to accept a connection before the fallbacks are
// tried. It is longer than any round trip, because a copy of the cluster that was restored on this machine
// has the same certificate.
const fallbackAfter = time.Second

// errNotNeeded is the failure of a fallback that was not tried, because a configured node has responded.
var errNotNeeded = errors.New("not needed")

// fallbacksOf returns the fallbacks of a client with a pin. They always use TLS, so that only a controller
// of the cluster receives the token.
func fallbacksOf(nodes []*node) (fallbacks []*node) {
	var addresses []string
	for _, n := range nodes {
		if address := n.address(); address != "" {
			addresses = append(addresses, address)
		}
	}
	for _, address := range dial.Fallbacks(addresses) {
		u := &url.URL{Scheme: "https", Host: address}
		fallbacks = append(fallbacks, &node{base: u.String(), url: u, fallback: true})
	}
	return fallbacks
}

// address returns HOST:PORT, or "" if that does not describe the node.
func (n *node) address() string {
	if n.url.Scheme != "https" || n.url.Port() == "" || n.url.Path != "" {
		return ""
	}
	return n.url.Host
}

// withFallbacks adds the fallbacks to the configured nodes: first the one that has responded last, if any,
// and the others at the end.
func (c *Client) withFallbacks(nodes []*node) []*node {
	preferred := c.preferred()
	if preferred.discovered {
		nodes = slices.Insert(nodes, 0, preferred)
	}
	for _, n := range c.fallbacks {
		if n == preferred {
			nodes = slices.Insert(nodes, 0, n)
		} else {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// postponeFallback delays the attempt at a fallback while a configured node may still serve the request. It
// reports whether it has done so.
func postponeFallback(state []nodeState, at int, now time.Time) bool {
	s := &state[at]
	if !s.fallback || at == 0 {
		return false
	}
	switch {
	case slices.ContainsFunc(state, func(o nodeState) bool { return !o.fallback && o.responded() }):
		s.last, s.retryAt = errNotNeeded, now.Add(backoffMax)
	case slices.ContainsFunc(state, func(o nodeState) bool { return !o.fallback && o.mayRespond(now) }):
		s.retryAt = now.Add(connectHedge)
	default:
		return false
	}
	return true
}

// responded reports whether the last failure of a node is the response of a controller.
func (s nodeState) responded() bool {
	_, ok := errors.AsType[*APIError](s.last)
	return ok
}

// mayRespond reports whether the attempt at a node has a connection, or has only just begun.
func (s nodeState) mayRespond(now time.Time) bool {
	return s.inFlight && (s.connected || now.Sub(s.begun) < fallbackAfter)
}

// irrelevant reports whether a node is a fallback without a controller, as on most machines. Errors omit it.
func (s nodeState) irrelevant() bool { return s.fallback && !s.responded() }
