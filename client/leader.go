package client

import (
	"context"
	"net/http"
	"sync"

	"rcd/internal/clock"
	"rcd/wire"
)

// learnLeader stores the ID of the leader from the header of a response.
func (c *Client) learnLeader(h http.Header) {
	if id := h.Get(wire.HeaderLeader); id != "" {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.leader = id
	}
}

// preferLeader makes later requests go to the leader first, if it is at one of the client's
// addresses and responds within connectHedge. This avoids a follower, which would have to decrypt
// and re-encrypt every byte that it forwards.
func (c *Client) preferLeader(ctx context.Context) {
	c.mu.Lock()
	leader := c.leader
	c.mu.Unlock()
	nodes := c.inOrder()
	if leader == "" || nodes[0].label() == leader {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, connectHedge)
	defer cancel()
	var probes sync.WaitGroup
	for _, n := range nodes[1:] {
		if n.fallback {
			continue
		}
		probes.Go(func() {
			a, err := c.exchange(ctx, n, &call{method: http.MethodGet, path: pathHealth}, func() {})
			if err == nil && a.header.Get(wire.HeaderNode) == leader {
				c.prefer(n)
				cancel()
			}
		})
	}
	probes.Wait()
}

// Prepare opens n connections to the leader (at most four) ahead of time, so that the next streams
// or file transfers need no handshake. Unused connections stay open for half a minute.
func (c *Client) Prepare(ctx context.Context, n int) {
	c.preferLeader(ctx)
	for range min(n, objectsAtOnce) {
		// Leave the responses unread until Prepare returns. Their connections stay busy, so each
		// request has to open a new one.
		resp, err := c.open(ctx, ctx, c.preferred(), &call{method: http.MethodGet, path: pathHealth}, func() {})
		if err != nil {
			return
		}
		defer func() {
			_, _ = resp.readAll()
			_ = resp.Close()
		}()
	}
}

// KeepPrepared is like Prepare, but keeps the connections open until ctx ends, and only then
// returns. It uses them often enough that neither side closes them as idle, and replaces those that
// are lost. It switches to a new leader once the response to another request has named it.
func (c *Client) KeepPrepared(ctx context.Context, n int) {
	for ctx.Err() == nil {
		c.Prepare(ctx, n)
		_ = clock.Sleep(ctx, idleTimeout*2/3) // the loop checks ctx
	}
}
