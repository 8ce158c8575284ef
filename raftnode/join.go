package raftnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
	"rcd/internal/net/mux"
)

const (
	// maxMembers is the maximum number of controllers, as in the lease table.
	maxMembers = 64
	// membershipInterval is the interval at which a node checks its connections and its membership.
	membershipInterval = time.Second
	// removedAfter is how long a node waits for a leader before it requests whether it was removed.
	// An election takes less.
	removedAfter = 3 * time.Second
	// commitCheck is the interval of the checks for the commit of a configuration.
	commitCheck = 10 * time.Millisecond
)

// JoinCluster makes a node without raft state join a cluster that already runs.
type JoinCluster struct {
	ClusterID string
	Addresses []string // HOST:PORT of controllers of the cluster; one that responds is enough
}

// join requests the membership in a running cluster from its leader and stores it. A follower
// responds with the address of the leader. Every request can be repeated.
func (n *Node) join(ctx context.Context, to JoinCluster) error {
	request := probeRequest{Op: opJoin, ClusterID: to.ClusterID, Address: n.ownAddress()}
	addresses := slices.Clone(to.Addresses)
	var refused, failed []string
	for i := 0; i < len(addresses) && i < maxMembers; i++ {
		got, err := n.probes.exchange(ctx, addresses[i], request)
		switch {
		case err != nil:
			failed = append(failed, fmt.Sprintf("no response from %s (%v)", addresses[i], err))
		case got.Refusal != "":
			refused = append(refused, got.Refusal)
		case got.LeaderAddr == "":
			n.logger.Info("joined the cluster", "cluster", to.ClusterID, "through", addresses[i])
			return n.identity.join(to.ClusterID, got.Generation, got.Members, got.Index)
		case !slices.Contains(addresses, got.LeaderAddr):
			addresses = append(addresses, got.LeaderAddr)
		}
	}
	if len(refused) > 0 {
		failed = refused
	}
	return errors.New(strings.Join(slices.Compact(failed), "; "))
}

// admit responds to opJoin: the leader adds the peer as a non-voter.
func (n *Node) admit(ctx context.Context, peer mux.Identity, q probeRequest) (probeResponse, error) {
	self, r := n.identity.Self(), n.running()
	if r == nil || self.ClusterID != q.ClusterID {
		return probeResponse{}, fmt.Errorf("%s is not in cluster %s", self.NodeID, q.ClusterID)
	}
	if _, leads := n.Epoch(); !leads {
		if leader := r.leader(); leader.Addr != "" && leader.ID != self.NodeID {
			return probeResponse{LeaderAddr: leader.Addr}, nil
		}
		return probeResponse{}, fmt.Errorf("cluster %s has no leader at the moment", q.ClusterID)
	}
	if err := checkAddress(q.Address); err != nil {
		return probeResponse{}, err
	}
	release, err := n.lockMembers(ctx)
	if err != nil {
		return probeResponse{}, err
	}
	defer release()
	servers := r.servers()
	at := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == peer.NodeID })
	address := joinedAddress(peer.Incarnation, q.Address)
	switch {
	case at < 0 && len(servers) >= maxMembers:
		return probeResponse{}, fmt.Errorf("the cluster already has %d controllers, which is the limit; remove one first", maxMembers)
	case at >= 0 && (n.identity.member(peer) != nil || servers[at].Suffrage == raft.Voter):
		return probeResponse{}, fmt.Errorf("%s is already a member of the cluster, with a data directory that it no longer has; run: rc raft remove %[1]s. Then it joins as a new controller",
			peer.NodeID)
	case at < 0 || servers[at].Address != address:
		if err := await(ctx, r.raft.AddNonvoter(raft.ServerID(peer.NodeID), address, 0, enqueueTimeout)); err != nil {
			return probeResponse{}, fmt.Errorf("add %s to the cluster: %w", peer.NodeID, err)
		}
		n.logger.Info("controller joined as a non-voter", "controller", peer.NodeID, "address", q.Address)
	}
	return probeResponse{Generation: self.Generation, Members: n.identity.members(), Index: r.raft.LastIndex()}, nil
}

// checkAddress rejects an address that other hosts cannot use.
func checkAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err == nil && host != "" && port != "" && port != "0" {
		if ip, err := netip.ParseAddr(host); err != nil || !ip.IsUnspecified() {
			return nil
		}
	}
	return fmt.Errorf("the other controllers cannot connect to the address %q; set an address of this host with --advertise", address)
}

// loopback reports whether only this host can use an address.
func loopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback()
}

// joinedAddress returns the address of a controller that has joined a running cluster, as stored in
// the raft configuration. It contains the incarnation, so that both change in one entry, and a
// restored lease table does not change who is a member.
func joinedAddress(incarnation, address string) raft.ServerAddress {
	return raft.ServerAddress(incarnation + "@" + address)
}

// splitAddress returns the incarnation and the address of a server. The incarnation is "" if the
// controller took part in forming the cluster.
func splitAddress(stored raft.ServerAddress) (incarnation, address string) {
	if incarnation, address, joined := strings.Cut(string(stored), "@"); joined {
		return incarnation, address
	}
	return "", string(stored)
}

// withoutVote returns an encoded configuration in which the server has no vote.
//
// A controller that returns with a new data directory receives the old log, and raft uses the last
// configuration that it has received. If that is the one of a cluster whose only voter had the same
// ID, the controller would elect itself. So it has no vote before the entry with which it joined.
func withoutVote(id raft.ServerID, encoded []byte) []byte {
	c := raft.DecodeConfiguration(encoded)
	for i := range c.Servers {
		if c.Servers[i].ID == id {
			c.Servers[i].Suffrage = raft.Nonvoter
		}
	}
	return raft.EncodeConfiguration(c)
}

// lockMembers excludes other changes of the configuration by this node. Raft would accept one that
// is based on an older configuration.
func (n *Node) lockMembers(ctx context.Context) (release func(), err error) {
	select {
	case n.changing <- struct{}{}:
		return func() { <-n.changing }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// change executes a change of the raft configuration for one of its servers. It returns false if
// there is no such server. The errors are those of Propose.
func (n *Node) change(ctx context.Context, id string, start func(*raft.Raft, raft.Server) raft.IndexFuture) (bool, error) {
	r := n.running()
	if _, leads := n.Epoch(); !leads {
		return false, ErrNotLeader
	}
	release, err := n.lockMembers(ctx)
	if err != nil {
		return false, fmt.Errorf("%w: %w", ErrOverloaded, err)
	}
	defer release()
	for _, s := range r.servers() {
		if string(s.ID) == id {
			return true, proposeError(await(ctx, start(r.raft, s)))
		}
	}
	return false, nil
}

// Promote gives a non-voter a vote. Only on the leader. The errors are those of Propose.
func (n *Node) Promote(ctx context.Context, id string) error {
	_, err := n.change(ctx, id, func(r *raft.Raft, s raft.Server) raft.IndexFuture {
		return r.AddVoter(s.ID, s.Address, 0, enqueueTimeout)
	})
	return err
}

// Remove removes a member; the caller has checked that the others have a quorum. Only on the
// leader, and not for the leader itself. It does nothing if there is no such member. The errors are
// those of Propose. The removed node halts when it receives the news from the leader.
func (n *Node) Remove(ctx context.Context, id string) error {
	removed, err := n.change(ctx, id, func(r *raft.Raft, s raft.Server) raft.IndexFuture {
		return r.RemoveServer(s.ID, 0, enqueueTimeout)
	})
	if removed && err == nil {
		n.logger.Info("controller removed", "controller", id)
	}
	return err
}

// watchMembership closes the connections of removed and outdated controllers. If there is no leader
// for some time, it also checks whether this node was removed, and then halts it.
func (n *Node) watchMembership(ctx context.Context) {
	r := n.running()
	var old map[string]bool
	for clock.Tick(ctx, membershipInterval) == nil {
		n.identity.closeRejected()
		old = n.dropOldMembers(old)
		if r.raft.State() == raft.Leader || time.Since(r.raft.LastContact()) < removedAfter {
			continue
		}
		removed, generation := n.removed(ctx)
		if !removed {
			continue
		}
		if generation > n.identity.Self().Generation {
			n.haltRecovered()
			return
		}
		n.haltRemoved(fmt.Sprintf("%s was removed from the cluster; to add it again, stop it, delete the contents of %s, run rcd join with a new code, and start it", n.config.NodeID, n.config.Dir))
		return
	}
}

// removed requests from all known controllers whether this node was removed, and the generation of the cluster
// without it. Only the leader knows.
func (n *Node) removed(ctx context.Context) (removed bool, generation uint64) {
	for _, address := range n.possibleAddresses() {
		if got, err := n.probes.exchange(ctx, address, probeRequest{Op: opRemoved}); err == nil && got.Removed {
			return true, got.Generation
		}
	}
	return false, 0
}

// isRemoved responds to opRemoved. It returns an error unless this node is the leader, or the peer has
// missed a recovery of the cluster.
func (n *Node) isRemoved(ctx context.Context, peer mux.Identity) (bool, error) {
	self, r := n.identity.Self(), n.running()
	if r == nil || self.ClusterID != peer.ClusterID || self.Generation < peer.Generation {
		return false, fmt.Errorf("%s and %s are in different clusters", peer.NodeID, self.NodeID)
	}
	if self.Generation > peer.Generation {
		return true, nil // the cluster was recovered without it
	}
	if n.identity.member(peer) == nil {
		return false, nil
	}
	// The configuration that does not contain the peer must be committed.
	for last := r.raft.LastIndex(); r.raft.CommitIndex() < last; {
		if err := clock.Sleep(ctx, commitCheck); err != nil {
			return false, err
		}
	}
	_, err := r.readLeader(ctx)
	return err == nil && n.identity.member(peer) != nil, err
}
