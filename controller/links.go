package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/mux"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	// peersWithin is how long RaftPeers may take to collect the state of all controllers.
	peersWithin = 2 * time.Second
	// linkWithin is how long LinkedPeers may take to probe the other controllers. It is shorter
	// than peersWithin, so that the result reaches the controller that runs RaftPeers in time.
	linkWithin = 1300 * time.Millisecond
	// connectAfter is how long reach waits for a member's response before it also probes the
	// member's port.
	connectAfter = 200 * time.Millisecond
)

// RaftPeers implements api.Backend. It returns the state of every controller. Each call makes every
// controller test its connections to the others, so the result is never stale and an idle cluster
// needs no probe traffic.
func (c *Controller) RaftPeers(ctx context.Context) []wire.RaftPeer {
	ctx, cancel := context.WithTimeout(ctx, peersWithin)
	defer cancel()
	var mu sync.Mutex // guards views
	views := map[string][]wire.RaftPeer{}
	peers := c.directPeers(ctx, func(ctx context.Context, id string) {
		view, _ := c.peerClient.LinkedPeers(ctx, id) // on error, assume that id can reach all other controllers
		mu.Lock()
		defer mu.Unlock()
		views[id] = view
	})
	views[c.config.NodeID] = slices.Clone(peers)
	for i := range peers {
		if peers[i].Halted == "" {
			addView(peers, &peers[i], views[peers[i].ID])
		}
	}
	return peers
}

// addView merges view, which is what the controller from knows about the other controllers, into
// peers. It records the voters that from cannot reach. If from can reach a voter that this
// controller cannot, addView takes that voter's state from view.
func addView(peers []wire.RaftPeer, from *wire.RaftPeer, view []wire.RaftPeer) {
	for _, seen := range view {
		at := slices.IndexFunc(peers, func(p wire.RaftPeer) bool { return p.ID == seen.ID })
		switch {
		case at < 0 || !peers[at].Voter || peers[at].TooOld:
		case !seen.Reachable:
			from.Unreachable = append(from.Unreachable, seen.ID)
			if seen.Slow {
				peers[at].Slow = !peers[at].Reachable
			}
		case !peers[at].Reachable && !peers[at].OtherCluster:
			seen.Through, seen.Voter = from.ID, true
			peers[at] = seen
		}
	}
}

// LinkedPeers returns each member's state as seen from this controller. Other controllers call it
// from RaftPeers.
func (c *Controller) LinkedPeers(ctx context.Context) []wire.RaftPeer {
	ctx, cancel := context.WithTimeout(ctx, linkWithin)
	defer cancel()
	return c.directPeers(ctx, func(context.Context, string) {})
}

// directPeers asks each controller directly for its state. For each other controller, it runs the
// callback beside concurrently with the request. It cancels the callback's context if the request
// fails, and always waits for the callback to return.
func (c *Controller) directPeers(ctx context.Context, beside func(ctx context.Context, id string)) []wire.RaftPeer {
	members := c.node.Members()
	peers := make([]wire.RaftPeer, len(members))
	leader := c.node.Leader().ID
	var wait sync.WaitGroup
	for i, m := range members {
		wait.Go(func() {
			var peer wire.RaftPeer
			request := func(ctx context.Context) (err error) {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				var other sync.WaitGroup
				other.Go(func() { beside(ctx, m.ID) })
				if peer, err = c.peerClient.Peer(ctx, m.ID); err != nil {
					cancel()
				}
				other.Wait()
				return err
			}
			if m.ID == c.config.NodeID {
				peer = c.Peer()
			} else if slow, err := c.reach(ctx, m, request); err != nil {
				peer = wire.RaftPeer{Rack: m.Rack, TieBreaker: m.TieBreaker, OtherCluster: errors.Is(err, mux.ErrOtherCluster), TooOld: m.TooOld, Slow: slow && !m.TooOld}
			}
			peer.ID, peer.Voter, peer.Address, peer.Build = m.ID, m.Voter, m.Addr, cmp.Or(peer.Build, m.Build)
			peer.Self = m.ID == c.config.NodeID
			if leader != "" {
				peer.Leader = m.ID == leader
			} // otherwise keep what the peer reported: a halted controller knows no leader
			peers[i] = peer
		})
	}
	wait.Wait()
	return peers
}

// reach sends a request to another controller. If the request fails, slow reports whether that
// controller is probably just short of CPU time. The kernel accepts connections even for a process
// that gets no CPU time, so a port that still accepts them rules out a firewall, a power failure
// and a process that has exited.
func (c *Controller) reach(ctx context.Context, m raftnode.Member, request func(context.Context) error) (slow bool, err error) {
	checking, cancel := context.WithCancel(ctx)
	var check sync.WaitGroup
	check.Go(func() {
		if clock.Sleep(checking, connectAfter) != nil {
			return
		}
		conn, err := c.forwarding.dialer.Connect(checking, m.Addr)
		if err == nil {
			_ = conn.Close() // nothing was sent
		}
		// If this controller is itself short of CPU time, the connection attempt may time out
		// although the port is open.
		slow = err == nil || (checking.Err() != nil && c.starvation.isRecent())
	})
	err = c.node.Reach(ctx, m.ID, request)
	cancel()
	check.Wait()
	return slow && err != nil && !errors.Is(err, mux.ErrOtherCluster), err
}

// unresponsive returns the controllers to which the last request timed out. Another request to them
// would probably time out too.
func (c *Controller) unresponsive() []string {
	return slices.DeleteFunc(parts{c}.Members(), func(id string) bool { return !c.node.IsSilent(id) })
}
