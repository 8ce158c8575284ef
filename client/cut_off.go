package client

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"time"

	"rcd/internal/net/dial"
	"rcd/internal/net/progress"
	"rcd/wire"
)

// A controller that is cut off from the leader still responds, but it cannot serve most requests
// and its Raft log is out of date. This file finds a controller that has a leader.

// maxDiscovered limits how many leader addresses a request may try in addition to the configured
// addresses. Four covers the other members of a five-controller cluster.
const maxDiscovered = 4

// discoverLeader asks the given controller for the leader's address, so that the client can bypass
// a controller that is cut off from the leader. It returns nil if the given controller is in
// contact with the leader, or if the client already has that address. Sending the client's token to
// the new address is safe, because both connections use TLS and verify the controller's
// certificate.
func (c *Client) discoverLeader(ctx context.Context, from *node) *node {
	if from.url.Scheme != "https" || c.dialController != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(progress.Unobserved(ctx), peersTimeout)
	defer cancel()
	a, err := c.exchange(ctx, from, &call{method: http.MethodGet, path: "/v1/raft/peers"}, func() {})
	var seen wire.RaftPeers
	if err != nil || json.Unmarshal(a.body, &seen) != nil {
		return nil
	}
	at := slices.IndexFunc(seen.Peers, func(p wire.RaftPeer) bool { return p.Leader && !p.Self })
	if at < 0 {
		return nil
	}
	leader := seen.Peers[at]
	follows := a.led() && slices.ContainsFunc(seen.Peers, func(p wire.RaftPeer) bool { return p.Self && p.LinkedWith(leader) })
	remoteLoopback := dial.IsLoopback(leader.Address) && !dial.IsLoopback(from.url.Host)
	if follows || remoteLoopback {
		return nil
	}
	n, err := c.parseNode("https://" + leader.Address)
	if err != nil || containsAddress(c.nodes, n) {
		return nil
	}
	n.fallback, n.discovered = true, true
	return n
}

func containsAddress(nodes []*node, n *node) bool {
	return slices.ContainsFunc(nodes, func(m *node) bool { return m.base == n.base })
}

// dueForDiscovery returns the controllers to ask for the leader's address: those that accept
// connections, are not overloaded, and have not been asked recently according to askedAt.
func (c *search[T]) dueForDiscovery(state []nodeState, askedAt map[*node]time.Time) (due []*node) {
	if c.discover == nil {
		return nil
	}
	for i, n := range c.nodes {
		if state[i].connected && classify(state[i].last) != overloaded && time.Since(askedAt[n]) >= peersTimeout {
			due = append(due, n)
		}
	}
	return due
}

// bypass makes the next request go directly to the leader if the controller n has lost contact with
// the leader but knows its address.
func (c *Client) bypass(ctx context.Context, n *node) {
	if leader := c.discoverLeader(ctx, n); leader != nil {
		c.prefer(leader)
	}
}

// led reports whether the responding controller has a leader.
func (a answer) led() bool { return a.header.Get(wire.HeaderLeader) != "" }

// readFromLed looks for a fresher response than original, which came from the given controller
// while it had no leader. It repeats the read concurrently at every other controller, including the
// leader if the given controller knows its address. It returns the first response from a controller
// that has a leader, along with that controller. If there is none, it returns the original response
// and controller.
func (c *Client) readFromLed(ctx context.Context, r *call, original answer, from *node) (answer, *node) {
	ctx, cancel := context.WithTimeout(ctx, peersTimeout)
	defer cancel()
	best, by := original, from
	var first sync.Once
	try := func(n *node) {
		if n == nil || n == from {
			return
		}
		if a, err := c.exchange(ctx, n, r, func() {}); err == nil && a.led() {
			first.Do(func() { best, by = a, n })
			cancel()
		}
	}
	var reads sync.WaitGroup
	for _, n := range c.nodes {
		reads.Go(func() { try(n) })
	}
	reads.Go(func() { try(c.discoverLeader(ctx, from)) })
	reads.Wait()
	return best, by
}

// warnIfUnled sends NoticeNoLeader if the responding controller has no leader. Consecutive such
// responses produce only one notice.
func (c *Client) warnIfUnled(a answer, by *node) {
	warned := c.unled.Swap(!a.led())
	if !a.led() && !warned {
		c.sendNotice(Notice{Kind: NoticeNoLeader, From: by.label()})
	}
}
