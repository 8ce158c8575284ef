package controller

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/net/mux"
	"rcd/raftnode"
)

// An agent that cannot connect to the leader is served through a follower (internal/net/mux/through.go).

const (
	// maxForwarded limits the connections of agents that a controller forwards. A host uses two, and
	// each needs two file descriptors and about 100 KB.
	maxForwarded = 4096
	// forwardedShare is the fraction (1/8) of the limit of open connections that they may use.
	forwardedShare = 8
	// maxForwardedOfHost limits those of one host. More than two exist only until the leader notices
	// that the old ones are dead.
	maxForwardedOfHost = 8
	// leaderSilence is how long a leader may be silent before a follower forwards no agent to it. It has
	// probably failed. Heartbeats of Raft arrive at least every fifth of its heartbeat timeout, which is
	// 1 s by default.
	leaderSilence = 500 * time.Millisecond
)

// forwarding connects agents to the leader. Its methods may be called concurrently.
type forwarding struct {
	dialer *mux.Dialer
	limit  int
	// through is the last report of a leader, see hostsThrough. nil: none yet.
	through atomic.Pointer[map[string]string]

	mu    sync.Mutex // guards the fields below
	open  int
	hosts map[string]int
}

func newForwarding(dialer *mux.Dialer, limits mux.Limits) *forwarding {
	return &forwarding{dialer: dialer, limit: min(limits.Open/forwardedShare, maxForwarded), hosts: map[string]int{}}
}

// begin counts a connection of a host.
func (f *forwarding) begin(host string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.hosts[host] >= maxForwardedOfHost:
		return fmt.Errorf("%s has %d forwarded connections, which is the limit", host, maxForwardedOfHost)
	case f.open >= f.limit:
		return fmt.Errorf("this controller forwards %d connections, which is the limit; repair the network between the hosts and the leader", f.limit)
	}
	f.open++
	f.hosts[host]++
	return nil
}

func (f *forwarding) end(host string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open--
	if f.hosts[host]--; f.hosts[host] == 0 {
		delete(f.hosts, host)
	}
}

// serveForwarded forwards agents to the leader, and accepts those that followers forward to this
// controller.
func (c *Controller) serveForwarded() {
	toLeader := c.ports.streams.Channel(mux.ToLeader)
	c.spawn(func() { c.acceptAgents(toLeader, c.forwardAgent) })
	fromFollowers := c.identity.Members(c.ports.streams.Channel(mux.FromFollower))
	c.spawn(func() {
		for {
			conn, err := fromFollowers.Accept()
			if err != nil {
				return // the listener is closed
			}
			follower := conn.(interface{ Peer() mux.Identity }).Peer().NodeID
			if !c.spawn(func() { c.ports.streams.ServeForwarded(conn, follower) }) {
				conn.Close()
			}
		}
	})
}

// forwardAgent forwards a connection of an agent to the leader, until it ends or there is another
// leader. The former one may be silent.
func (c *Controller) forwardAgent(ctx context.Context, conn net.Conn, host string) error {
	leader, err := c.liveLeader(ctx)
	if err == nil {
		err = c.forwarding.begin(host)
	}
	if err != nil {
		mux.RejectForward(conn, err)
		return err
	}
	defer c.forwarding.end(host)
	c.log.Info("forwarding a connection of an agent, because it cannot connect to the leader", "host", host, "leader", leader)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.spawn(func() {
		defer cancel()
		c.awaitSuccessor(ctx, leader)
	})
	return c.forwarding.dialer.Forward(ctx, conn, c.hub.RemoteHost(conn), c.node.Address(leader))
}

// awaitSuccessor returns when another controller than leader is the leader, or ctx ends.
func (c *Controller) awaitSuccessor(ctx context.Context, leader string) {
	for now := c.Leader(); now.ID == "" || now.ID == leader; now = c.Leader() {
		select {
		case <-now.Changed:
		case <-ctx.Done():
			return
		}
	}
}

// hostsThrough returns the follower that forwards the connections of each host that cannot connect to the
// leader. Without leadership, this is the last report of a leader. Do not change the map.
func (c *Controller) hostsThrough() map[string]string {
	if !c.Leader().Self {
		if last := c.forwarding.through.Load(); last != nil {
			return *last
		}
		return nil
	}
	through := map[string]string{}
	for _, h := range c.hub.Contacts() {
		if h.Through != "" {
			through[h.Host] = h.Through
		}
	}
	return through
}

// liveLeader returns the ID of the leader, unless it is this controller or has probably failed.
func (c *Controller) liveLeader(ctx context.Context) (string, error) {
	leader := c.Leader()
	switch {
	case leader.ID == "":
		return "", errors.New("the cluster has no leader at the moment")
	case leader.ID == c.config.NodeID:
		return "", errors.New("this controller is the leader; connect to it directly")
	}
	reading, err := c.node.Read(ctx, raftnode.Stale)
	if err != nil {
		return "", err
	}
	if limit := time.Duration(max(c.config.RaftMultiplier, 1) * float64(leaderSilence)); reading.Age < 0 || reading.Age > limit {
		return "", fmt.Errorf("this controller has no contact with the leader %s", leader.ID)
	}
	return leader.ID, nil
}
