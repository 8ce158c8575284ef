package controller

import (
	"rcd/internal/mux"
	"rcd/session"
	"rcd/wire"
)

const (
	// maxWatches limits the hosts to which a controller announces new leaders. It is as many as can have a
	// session.
	maxWatches = 16_384
	// watchShare is the fraction (1/3) of the limit of open connections that their connections may use.
	watchShare = 3
)

// serveWatches announces each new leader to the agents that watch this controller. open is the limit of
// open connections.
func (c *Controller) serveWatches(open int) {
	announcer := session.NewAnnouncer(c.announcement, min(open/watchShare, maxWatches))
	watches := c.ports.streams.Channel(mux.Watch)
	c.spawn(func() { c.acceptAgents(watches, announcer.Serve) })
}

// announcement returns the leader that this controller knows, and a channel that is closed when it changes.
func (c *Controller) announcement() (wire.Announcement, <-chan struct{}) {
	role, changed := c.role.Get()
	return wire.Announcement{Generation: c.machine.View().Generation(), Term: role.Term, Leader: role.Leader, Addr: role.Addr}, changed
}
