package client

import (
	"errors"
	"net/url"
	"slices"
	"time"

	"rcd/internal/net/dial"
)

// A client on a controller's machine must keep working when that machine's address changes. It
// therefore falls back to loopback addresses if no configured address accepts a connection.

// fallbackAfter is how long to wait for a configured address to accept a connection before trying
// loopback addresses. It exceeds any round-trip time, so that a distant cluster always wins:
// loopback might reach a backup of the cluster that was restored on this machine and has the same
// certificate.
const fallbackAfter = time.Second

// errNotNeeded is recorded for a loopback address that was skipped because a configured address
// responded.
var errNotNeeded = errors.New("not needed")

// fallbacksOf returns the loopback addresses to try if none of the configured addresses in nodes
// can be reached. Use it only for clients that know the fingerprint of the cluster's CA. The
// returned addresses always use TLS, so the client's token cannot reach some other program that
// listens on the same port.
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

// address returns the node's HOST:PORT, or "" unless its URL is exactly https://HOST:PORT.
func (n *node) address() string {
	if n.url.Scheme != "https" || n.url.Port() == "" || n.url.Path != "" {
		return ""
	}
	return n.url.Host
}

// withFallbacks extends nodes with addresses that the user did not configure. If the client's
// current first choice is a loopback address or a leader address learned from another controller,
// that address goes first. The remaining loopback addresses go last.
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

// postponeFallback delays the attempt at state[at] if that is a loopback address, and a configured
// address may still serve the request. It reports whether it delayed the attempt.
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

// responded reports whether the node's last failure was an error response from a controller.
func (s nodeState) responded() bool {
	_, ok := errors.AsType[*APIError](s.last)
	return ok
}

// mayRespond reports whether an attempt at the node is in flight, and has either connected or only
// just started.
func (s nodeState) mayRespond(now time.Time) bool {
	return s.inFlight && (s.connected || now.Sub(s.begun) < fallbackAfter)
}

// irrelevant reports whether error messages should omit this address. That is so if the user did
// not configure it (it is a loopback address or a discovered leader) and no controller has
// responded there, which is normal on most machines.
func (s nodeState) irrelevant() bool { return s.fallback && !s.responded() }
