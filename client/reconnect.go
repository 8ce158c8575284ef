package client

import (
	"context"
	"io"
	"slices"
	"time"
)

// establishedAfter is how long a new connection without data must exist before the client reports
// the reconnection. Some nodes accept a connection and close it again.
const establishedAfter = time.Second

// noLimit is a timeout that never ends, and to which others can be added.
const noLimit = 100 * 365 * 24 * time.Hour

// followTimeout returns how long streams and waits retry.
func (c *Client) followTimeout() time.Duration {
	if c.waitForNetwork {
		return noLimit
	}
	return c.longRetryTimeout
}

// reconnector keeps a reader connected: to any node, and to another one when the connection is
// lost. It sends one notice for each interruption.
type reconnector struct {
	client *Client
	silent bool // without notices

	from     *node     // node of the last established connection, or nil
	at       *node     // node of the current or last connection, or nil
	linkedAt time.Time // start of the current or last connection
	lostAt   time.Time // since when there is no established connection; zero if there is one
	busyAt   time.Time // when a node last responded that it was overloaded
	lostErr  error     // why the last connection was lost; nil while it exists
	moved    bool      // the connection ended because the leader changed
	declined []*node   // tie-breakers whose first connection was closed, to try the others
}

// connect opens a connection with try. The retry timeout counts from the loss of the last
// established connection, so it expires even if nodes keep accepting connections and closing them.
// The timeout restarts whenever a node responds that it is overloaded.
func connect[T io.Closer](ctx context.Context, r *reconnector, try func(ctx context.Context, n *node, connected func()) (T, error)) (T, error) {
	c := r.client
	waiting := c.waitingNotice(r.lostAt, c.followTimeout(), true)
	if r.silent {
		waiting = nil
	}
	pace := newBackoff(noLimit, func(waited time.Duration) {
		r.busyAt = time.Now()
		if !r.silent {
			c.noticeOverload(waited, noLimit)
		}
	})
	spent := min(time.Since(r.lostAt), time.Since(r.busyAt))
	if spent >= c.followTimeout() {
		var none T
		return none, c.outage(ctx, r.lostAt, []Failure{{r.at.base, r.lostErr}}, &call{})
	}
	conn, by, failures, err := (&search[T]{
		nodes: c.inOrder(), monitor: c.monitor, hedge: readHedge, retryTimeout: c.followTimeout(), spent: spent, backoff: pace,
		try: try, discard: func(conn T) { conn.Close() },
		waiting: waiting, waitAfter: c.waitAfter(), awaitRestore: c.awaitsRestore(), discover: c.discoverLeader,
	}).run(ctx)
	switch {
	case by == nil:
		return conn, c.outage(ctx, r.lostAt, failures, &call{})
	case err != nil:
		return conn, err
	}
	c.preferResponder(by, failures)
	if c.hasBetter(by) && !slices.Contains(r.declined, by) {
		_ = conn.Close() // it was not used
		r.declined = append(r.declined, by)
		return connect(ctx, r, try)
	}
	r.at, r.linkedAt, r.lostErr = by, time.Now(), nil
	return conn, nil
}

// lost records why and when the connection was lost. Another node is tried first then, except after
// a change of the leader, because the node has responded.
func (r *reconnector) lost(err error, at time.Time) {
	moved := isMoved(err)
	if r.lostAt.IsZero() {
		r.lostAt, r.moved = at, moved
	}
	r.lostErr = err
	if !moved {
		r.client.deprioritize(r.at)
		// After a change of network, the idle connections are dead too, and each would cost a timeout.
		r.client.transport.CloseIdleConnections()
	}
}

// established sends the notice about a reconnection. Call it when the new connection has delivered
// data, or has existed for establishedAfter.
func (r *reconnector) established() {
	if r.lostAt.IsZero() {
		return
	}
	if r.from != nil && !r.silent {
		r.client.sendNotice(Notice{Kind: NoticeResumed, From: r.from.label(), To: r.at.label(), Moved: r.moved, After: r.linkedAt.Sub(r.lostAt)})
	}
	r.from, r.lostAt, r.moved = r.at, time.Time{}, false
}
