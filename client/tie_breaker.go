package client

import (
	"context"
	"net/http"
	"slices"
	"time"
)

// lastResortFor is how long a client keeps using a tie-breaker after all other nodes have failed.
// Without it, every request would first wait for those nodes to fail again.
const lastResortFor = 10 * time.Second

// isTieBreaker reports whether the last response of a node had wire.HeaderTieBreaker.
func (n *node) isTieBreaker() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.tieBreaker
}

// avoids reports whether a node is used only if the others fail.
func (c *Client) avoids(n *node) bool {
	c.mu.Lock()
	needed := time.Now().Before(c.lastResortUntil)
	c.mu.Unlock()
	return !needed && n.isTieBreaker()
}

// tieBreakersLast moves the nodes that the client avoids to the end of a list.
func (c *Client) tieBreakersLast(nodes []*node) []*node {
	var first, last []*node
	for _, n := range nodes {
		if c.avoids(n) {
			last = append(last, n)
		} else {
			first = append(first, n)
		}
	}
	return append(first, last...)
}

// preferResponder prefers the node that answered a search. If that node is a tie-breaker and all
// regular nodes failed, the client stops avoiding tie-breakers for lastResortFor.
func (c *Client) preferResponder(by *node, failures []Failure) {
	c.prefer(by)
	untried := func(n *node) bool {
		return !n.isTieBreaker() && !slices.ContainsFunc(failures, func(f Failure) bool { return f.Address == n.base })
	}
	if by.isTieBreaker() && !slices.ContainsFunc(c.nodes, untried) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.lastResortUntil = time.Now().Add(lastResortFor)
	}
}

// hasBetter reports whether n is a tie-breaker to avoid, and the next search would start with a
// regular node. A search can end at a tie-breaker, because the client only recognizes one from its
// first response.
func (c *Client) hasBetter(n *node) bool { return c.avoids(n) && !c.inOrder()[0].isTieBreaker() }

// findRunning returns a node that has just responded.
func (c *Client) findRunning(ctx context.Context) (*node, error) {
	for range c.nodes {
		if _, err := c.answer(ctx, &call{method: http.MethodGet, path: pathHealth, retryTimeout: c.retryTimeout}); err != nil {
			return nil, err
		}
		if !c.hasBetter(c.preferred()) {
			break
		}
	}
	return c.inOrder()[0], nil
}
