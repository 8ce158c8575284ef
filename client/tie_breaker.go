package client

import (
	"context"
	"net/http"
	"slices"
	"time"
)

// lastResortFor is how long a client keeps using a tie-breaker after all other controllers have
// failed. A tie-breaker is a controller that votes but avoids leading, and that clients normally
// try last. Without this period, every request would first wait for the other controllers to fail
// again.
const lastResortFor = 10 * time.Second

// isTieBreaker reports whether the controller said in its last response that it is a tie-breaker,
// which votes but avoids leading.
func (n *node) isTieBreaker() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.tieBreaker
}

// avoids reports whether the client should try the controller n last. That is so if n is a
// tie-breaker (a controller of last resort), unless all regular controllers have recently failed.
func (c *Client) avoids(n *node) bool {
	c.mu.Lock()
	needed := time.Now().Before(c.lastResortUntil)
	c.mu.Unlock()
	return !needed && n.isTieBreaker()
}

// tieBreakersLast moves the controllers that the client uses only as a last resort to the end of a
// list.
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

// preferResponder makes later requests start with the controller that answered this one. If that is
// a tie-breaker (a controller of last resort) and all regular controllers failed, the client stops
// avoiding tie-breakers for lastResortFor.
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

// hasBetter reports whether the client should switch away from n, because n is a tie-breaker (a
// controller of last resort) and a regular controller is first in line for the next request. The
// client may be using a tie-breaker by accident, because it only recognizes one from its response.
func (c *Client) hasBetter(n *node) bool { return c.avoids(n) && !c.inOrder()[0].isTieBreaker() }

// findRunning sends health checks until a controller responds, and returns that controller. It
// returns a tie-breaker (a controller of last resort) only if it finds no better one.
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
