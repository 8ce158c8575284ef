package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
	"rcd/internal/ident"
	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
)

// formInterval is the interval at which a node without a cluster contacts the others.
const formInterval = 250 * time.Millisecond

const firstGeneration = 1

// keyCurrentTerm is the key of the current term in raft's stable store.
var keyCurrentTerm = []byte("CurrentTerm")

// hasState reports whether the directory contains a log or a snapshot. Raft's HasExistingState also
// accepts a term, which remains if BootstrapCluster is killed between its two writes.
func (n *Node) hasState() (bool, error) {
	last, err := n.store.LastIndex()
	if err != nil {
		return false, fmt.Errorf("check for raft state in %s: %w", n.config.Dir, err)
	}
	snaps, err := n.snaps.List()
	if err != nil {
		return false, fmt.Errorf("check for raft state in %s: %w", n.config.Dir, err)
	}
	return last > 0 || len(snaps) > 0, nil
}

// HasLog reports whether a data directory contains the file of the Raft log. If in doubt, it does. An
// empty file, as after the repair of a file system, does not count.
func HasLog(dir string) bool {
	info, err := os.Stat(logPath(dir))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size() > 0
}

// form makes a node without raft state part of a cluster and then starts raft. It returns when raft
// runs, or when ctx ends.
//
// Only the node with the lowest ID in the join list creates a cluster, after all others have
// confirmed that they have no state and the same list. So there is at most one cluster for a list,
// and a node whose directory was deleted does not create another one.
func (n *Node) form(ctx context.Context) {
	for ctx.Err() == nil {
		if n.tryForm(ctx) {
			if err := n.start(); err != nil && !errors.Is(err, ErrClosed) {
				n.logger.Error("failed to start raft", "err", err)
				n.setDetail(err.Error())
			}
			return
		}
		_ = clock.Sleep(ctx, formInterval)
	}
}

// tryForm reports whether this node is a member of a cluster, after one try.
func (n *Node) tryForm(ctx context.Context) bool {
	list := n.config.Join
	if n.identity.joinedAt() > 0 {
		return true // the leader will send the log
	}
	if len(list) > 0 && list[0].ID == n.config.NodeID {
		return n.tryBootstrap(ctx)
	}
	if n.identity.Self().ClusterID != "" {
		return true // adopted by the first node, which will send the log
	}
	if to := n.config.JoinCluster; len(to.Addresses) > 0 {
		err := n.join(ctx, to)
		if err != nil {
			n.setDetail("waiting to join the cluster: " + err.Error())
		}
		return err == nil
	}
	_, formed, joined := n.survey(ctx)
	if formed {
		n.setDetail("waiting for " + list[0].ID + " to form the cluster")
	}
	return joined
}

// setDetail sets what a forming node waits for. A new text is logged once.
func (n *Node) setDetail(detail string) {
	n.life.mu.Lock()
	changed := n.life.detail != detail
	n.life.detail = detail
	n.life.mu.Unlock()
	if changed && detail != "" {
		n.logger.Warn("no cluster yet", "reason", detail)
	}
}

// survey queries all other nodes in the list. If all are without state and have the same list, it
// returns their incarnations and true. If some are members of a running cluster, this node tries to
// join it, and joined is whether it has.
func (n *Node) survey(ctx context.Context) (incarnations map[string]string, ok, joined bool) {
	self := n.identity.Self()
	incarnations = map[string]string{self.NodeID: self.Incarnation}
	replies, errs := n.queryAll(ctx, probeRequest{Op: opState})
	var waiting, belongs, differ []string
	var running JoinCluster
	stale := false
	for _, p := range n.config.Join {
		got, answered := replies[p.ID]
		switch {
		case p.ID == n.config.NodeID:
		case !answered && errors.Is(errs[p.ID], pki.ErrNotMember):
			waiting = append(waiting, p.ID+" (it has a different RCD_CLUSTER_KEY)")
		case !answered && errors.Is(errs[p.ID], mux.ErrUnauthorized):
			stale = true // this node has accepted the certificate, so that CA is a successor of its own
		case !answered:
			waiting = append(waiting, p.ID)
			n.logger.Debug("no response", "peer", p.ID, "err", errs[p.ID])
		case got.HasState:
			belongs = append(belongs, fmt.Sprintf("%s already belongs to cluster %s", p.ID, got.ClusterID))
			if running.ClusterID = cmp.Or(running.ClusterID, got.ClusterID); running.ClusterID == got.ClusterID {
				running.Addresses = append(running.Addresses, p.Addr)
			}
		case !slices.Equal(got.List, n.config.Join):
			differ = append(differ, fmt.Sprintf("%s has %q, this node has %q", p.ID, listText(got.List), listText(n.config.Join)))
		default:
			incarnations[p.ID] = got.Incarnation
		}
	}
	switch {
	case ctx.Err() != nil:
		return nil, false, false
	case len(belongs) > 0:
		err := errors.New("these are different clusters")
		if len(running.Addresses) == len(belongs) {
			err = n.join(ctx, running)
		}
		if err != nil {
			n.setDetail(strings.Join(belongs, ", ") + ", but this data directory is new: " + err.Error())
		}
		return nil, false, err == nil
	case stale:
		n.setDetail("the cluster_key (RCD_CLUSTER_KEY) of this controller is stale, because rc ca rotate has replaced it; " +
			"set the present key, or choose a new one with rc ca rotate --key-file FILE, and restart this controller")
		return nil, false, false
	case len(differ) > 0:
		n.setDetail("the join lists differ: " + strings.Join(differ, "; "))
		return nil, false, false
	case len(waiting) > 0:
		n.setDetail("waiting for " + strings.Join(waiting, ", "))
		return nil, false, false
	}
	return incarnations, true, false
}

// queryAll sends a request to every other node in the list.
func (n *Node) queryAll(ctx context.Context, q probeRequest) (map[string]probeResponse, map[string]error) {
	var wait sync.WaitGroup
	var mu sync.Mutex
	replies, errs := map[string]probeResponse{}, map[string]error{}
	for _, p := range n.config.Join {
		if p.ID == n.config.NodeID {
			continue
		}
		wait.Go(func() {
			got, err := n.probes.ask(ctx, p.ID, q)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[p.ID] = err
			} else {
				replies[p.ID] = got
			}
		})
	}
	wait.Wait()
	return replies, errs
}

// tryBootstrap creates the cluster if every other node agrees. If it is interrupted at any point,
// it leaves nodes without state, which a later try includes again.
func (n *Node) tryBootstrap(ctx context.Context) bool {
	self := n.identity.Self()
	clusterID := cmp.Or(self.ClusterID, ident.New())
	members, ok, joined := n.survey(ctx)
	if !ok {
		return joined
	}
	list := n.config.Join
	_, errs := n.queryAll(ctx, probeRequest{Op: opAdopt, List: list, ClusterID: clusterID, Generation: firstGeneration, Members: members})
	for id, err := range errs {
		n.setDetail(fmt.Sprintf("%s did not join: %v", id, err))
		return false
	}
	if err := n.bootstrap(clusterID, members); err != nil {
		n.setDetail(err.Error())
		return false
	}
	n.logger.Info("cluster formed", "cluster", clusterID, "voters", len(list))
	return true
}

func (n *Node) bootstrap(clusterID string, members map[string]string) error {
	if err := n.identity.join(clusterID, firstGeneration, members, 0); err != nil {
		return err
	}
	// BootstrapCluster fails if an earlier try was interrupted between its two writes.
	if err := n.store.SetUint64(keyCurrentTerm, 0); err != nil {
		return fmt.Errorf("finish an interrupted bootstrap: %w", err)
	}
	var servers []raft.Server
	for _, p := range n.config.Join {
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(p.ID), Address: raft.ServerAddress(p.Addr)})
	}
	// With protocol version 3 this does not use the transport.
	err := raft.BootstrapCluster(n.config.raftConfig(nil, n.logger), n.store, n.store, n.snaps, nil, raft.Configuration{Servers: servers})
	if err != nil {
		return fmt.Errorf("bootstrap raft in %s: %w", n.config.Dir, err)
	}
	return nil
}

// describe responds to opState.
func (n *Node) describe() probeResponse {
	has, err := n.hasState()
	if err != nil {
		return probeResponse{Refusal: err.Error()}
	}
	self := n.identity.Self()
	response := probeResponse{List: n.config.Join, HasState: has, ClusterID: self.ClusterID, Incarnation: self.Incarnation, Generation: self.Generation}
	if r := n.running(); r != nil {
		last := r.position()
		response.Index, response.Term = last.LastIndex, last.LastTerm
	}
	if halt, permanently := n.machine.haltError().(*permanent); permanently {
		response.Halted = halt.reason
	}
	return response
}

// adopt responds to opAdopt: the first node of the same join list makes this node a member of its
// cluster. If this node is a member and has no state yet, the first try was interrupted, and it can
// become a member again.
func (n *Node) adopt(from mux.Identity, q probeRequest) error {
	self := n.identity.Self()
	list := n.config.Join
	switch {
	case len(list) == 0 || !slices.Equal(q.List, list):
		return fmt.Errorf("%s has a different join list (%s)", self.NodeID, listText(list))
	case from.NodeID != list[0].ID:
		return fmt.Errorf("%s is not the first in the join list", from.NodeID)
	case q.ClusterID == "" || q.Generation == 0 || len(q.Members) != len(list):
		return errors.New("incomplete request")
	case q.Members[self.NodeID] != self.Incarnation:
		return fmt.Errorf("%s was restarted with another data directory", self.NodeID)
	case q.Members[from.NodeID] != from.Incarnation:
		return fmt.Errorf("the member list of %s does not contain %[1]s", from.NodeID)
	}
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	has, err := n.hasState()
	if err != nil {
		return err
	}
	if has {
		return fmt.Errorf("%s already belongs to cluster %s", self.NodeID, self.ClusterID)
	}
	return n.identity.join(q.ClusterID, q.Generation, q.Members, 0)
}
