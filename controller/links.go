package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"rcd/internal/clock"
	"rcd/internal/mux"
	"rcd/raftnode"
	"rcd/wire"
)

const (
	// peersWithin limits RaftPeers.
	peersWithin = 2 * time.Second
	// linkWithin limits the check of a link, so that its result arrives within peersWithin.
	linkWithin = 1300 * time.Millisecond
	// connectAfter is how long a request for the state of a member takes before its port is checked too.
	connectAfter = 200 * time.Millisecond
)

// RaftPeers implements api.Backend. Each member checks its links for this call, so the result is never old, and an
// idle cluster sends nothing for it.
func (c *Controller) RaftPeers(ctx context.Context) []wire.RaftPeer {
	ctx, cancel := context.WithTimeout(ctx, peersWithin)
	defer cancel()
	var mu sync.Mutex // guards views
	views := map[string][]wire.RaftPeer{}
	peers := c.directPeers(ctx, func(ctx context.Context, id string) {
		view, _ := c.peerClient.LinkedPeers(ctx, id) // without one, its links count as working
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

// addView adds to the peers what one of them has reported about the others.
func addView(peers []wire.RaftPeer, from *wire.RaftPeer, view []wire.RaftPeer) {
	for _, seen := range view {
		at := slices.IndexFunc(peers, func(p wire.RaftPeer) bool { return p.ID == seen.ID })
		switch {
		case at < 0 || !peers[at].Voter:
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

// LinkedPeers returns the members as this controller reaches them, for RaftPeers of another one.
func (c *Controller) LinkedPeers(ctx context.Context) []wire.RaftPeer {
	ctx, cancel := context.WithTimeout(ctx, linkWithin)
	defer cancel()
	return c.directPeers(ctx, func(context.Context, string) {})
}

// directPeers requests the state of each member. It also calls beside for the others, and cancels that if they do not respond.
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
				peer = wire.RaftPeer{Rack: m.Rack, TieBreaker: m.TieBreaker, OtherCluster: errors.Is(err, mux.ErrOtherCluster), Slow: slow}
			}
			peer.ID, peer.Voter, peer.Address, peer.Build = m.ID, m.Voter, m.Addr, cmp.Or(peer.Build, m.Build)
			peer.Self = m.ID == c.config.NodeID
			if leader != "" {
				peer.Leader = m.ID == leader
			} // else the peer's own value: a halted controller has no leader
			peers[i] = peer
		})
	}
	wait.Wait()
	return peers
}

// reach runs a request to a member. If that fails, slow reports whether a lack of CPU time is the likely
// cause. The kernel accepts connections even for a process that does not run, so a port that accepts them
// rules out a firewall, a machine without power and a process that has ended.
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
		// A starved controller may also miss its own connection.
		slow = err == nil || (checking.Err() != nil && c.starvation.isRecent())
	})
	err = c.node.Reach(ctx, m.ID, request)
	cancel()
	check.Wait()
	return slow && err != nil && !errors.Is(err, mux.ErrOtherCluster), err
}

// unresponsive returns the members for which a request would probably wait in vain.
func (c *Controller) unresponsive() []string {
	return slices.DeleteFunc(parts{c}.Members(), func(id string) bool { return !c.node.IsSilent(id) })
}
