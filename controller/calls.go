package controller

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"rcd/controller/api"
	"rcd/internal/net/mux"
	"rcd/internal/net/progress"
	"rcd/relay/session"
)

// callDialTimeout limits each step of a follower's connection attempt to the leader. It is short
// because service requests wait for the attempt, and the leader may change in the meantime.
const callDialTimeout = time.Second

// callSessions implements api.CallSessions. It provides the connections over which HTTP requests
// for users' services travel from a follower to the leader, and from the leader to a host.
type callSessions struct {
	c       *Controller
	dialing singleflight.Group
	leader  atomic.Pointer[leaderSession] // may be nil
}

// leaderSession is a follower's connection for relaying service requests, with the ID of the leader
// at its other end.
type leaderSession struct {
	*session.CallSession
	id string
}

// serveCalls starts accepting the connections from hosts and followers that carry HTTP requests for
// users' services. It returns the gateway, which routes each request over those connections.
func (c *Controller) serveCalls(config api.Config) *api.Gateway {
	gateway := api.NewGateway(config, c.backend(), &callSessions{c: c})
	hosts, followers := c.ports.streams.Channel(mux.Services), c.identity.Members(c.ports.streams.Channel(mux.Calls))
	c.spawn(func() { c.acceptAgents(hosts, c.hub.ServeServices) })
	c.spawn(func() { c.acceptFollowers(followers, gateway) })
	return gateway
}

func (c *Controller) acceptFollowers(l net.Listener, gateway *api.Gateway) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return // the listener is closed
		}
		serve := func() {
			c.log.Debug("session of a follower for services ended", "err", gateway.ServeFollower(c.life.ctx, conn))
		}
		if !c.spawn(serve) {
			_ = conn.Close() // nothing was sent
		}
	}
}

// ToHost returns the connection that relays service requests to a host.
func (s *callSessions) ToHost(ctx context.Context, host string) (*session.CallSession, error) {
	return s.c.hub.Services(ctx, host)
}

// ToLeader returns the connection that relays service requests to the leader id, dialing if needed.
func (s *callSessions) ToLeader(_ context.Context, id string) (*session.CallSession, error) {
	if calls := s.current(id); calls != nil {
		return calls, nil
	}
	calls, err, _ := s.dialing.Do(id, func() (any, error) { return s.dial(id) })
	return calls.(*session.CallSession), err
}

func (s *callSessions) current(id string) *session.CallSession {
	if l := s.leader.Load(); l != nil && l.id == id && !l.Ended() {
		return l.CallSession
	}
	return nil
}

// dial connects to the leader, whose node ID is id. The connection is closed as soon as another
// controller becomes leader, because an unreachable former leader would never close it.
func (s *callSessions) dial(id string) (*session.CallSession, error) {
	if calls := s.current(id); calls != nil {
		return calls, nil
	}
	c := s.c
	ofLeader, end := context.WithCancel(c.life.ctx)
	c.spawn(func() {
		defer end()
		c.awaitSuccessor(ofLeader, id)
	})
	ctx, cancel := progress.WithTimeout(ofLeader, callDialTimeout)
	defer cancel()
	conn, err := c.forwarding.dialer.Dial(ctx, c.node.Address(id), mux.Calls)
	var calls *session.CallSession
	if err == nil {
		calls, err = session.NewCallSession(conn, true, c.log)
	}
	if err != nil {
		end()
		return nil, err
	}
	own := func() {
		select {
		case <-ofLeader.Done():
		case <-calls.Done():
		}
		end()
		calls.Close()
	}
	if !c.spawn(own) {
		end()
		own()
	}
	s.leader.Store(&leaderSession{calls, id})
	return calls, nil
}
