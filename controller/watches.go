package controller

import (
	"rcd/internal/net/mux"
	"rcd/relay/session"
	"rcd/wire"
)

const (
	// maxWatches is the most hosts to which a controller announces new leaders. It equals the
	// maximum number of agent sessions.
	maxWatches = 16_384
	// The connections on which agents wait for news of a new leader may use at most 1/watchShare of
	// the limit on open connections.
	watchShare = 3
)

// serveWatches accepts the connections on which agents wait for news of a leader change, and
// announces each new leader on them. open is the controller's limit on open connections.
func (c *Controller) serveWatches(open int) {
	announcer := session.NewAnnouncer(c.announcement, min(open/watchShare, maxWatches))
	watches := c.ports.streams.Channel(mux.Watch)
	c.spawn(func() { c.acceptAgents(watches, announcer.Serve) })
}

// announcement returns the message that tells agents which controller leads, as far as this
// controller knows, and a channel that is closed when that information changes.
func (c *Controller) announcement() (wire.Announcement, <-chan struct{}) {
	role, changed := c.role.Get()
	return wire.Announcement{Generation: c.machine.View().Generation(), Term: role.Term, Leader: role.Leader, Addr: role.Addr}, changed
}
