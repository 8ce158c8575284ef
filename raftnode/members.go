package raftnode

import (
	"context"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"
)

// Leader is the leader that this node knows; ID is "" if there is none.
type Leader struct {
	ID   string
	Addr string // of its shared port
	Term uint64 // current term of this node
}

// Member is a server in the raft configuration.
type Member struct {
	ID    string
	Addr  string
	Voter bool
	Build string // as last reported by the controller; "" if unknown
	Rack  string // the same; also "" if it has none
	// TieBreaker is Config.TieBreaker, as last reported.
	TieBreaker bool
	// TooOld is set if this node refuses the controller because of its version.
	TooOld bool
}

// State is the state of a node.
type State string

// The states.
const (
	Forming State = "forming" // no cluster yet; no requests are served
	Running State = "running"
	Halted  State = "halted"
	Closed  State = "closed"
)

// Status is the state of a node. Detail explains it unless the node is running.
type Status struct {
	State  State
	Detail string
}

// Status returns the state of the node.
func (n *Node) Status() Status {
	if err := n.machine.haltError(); err != nil {
		return Status{Halted, err.Error()}
	}
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	switch {
	case n.life.closing:
		return Status{Closed, "closed"}
	case n.instance.Load() == nil:
		return Status{Forming, n.life.detail}
	}
	return Status{State: Running}
}

// Leader returns the leader that this node knows.
func (n *Node) Leader() Leader {
	if r := n.running(); r != nil && n.serving() == nil {
		return r.leader()
	}
	return Leader{}
}

// Epoch returns the epoch that this node leads, and whether there is one.
func (n *Node) Epoch() (Epoch, bool) {
	r := n.running()
	if r == nil {
		return Epoch{}, false
	}
	epoch, open := r.lead.current()
	return epoch, open != nil
}

// Members returns the servers in the latest raft configuration, or nil if there is none.
func (n *Node) Members() []Member {
	r := n.running()
	if r == nil {
		return nil
	}
	var out []Member
	for _, s := range r.servers() {
		addr, _ := n.addressOf(string(s.ID)) // the configuration contains one
		last, known := n.reported(string(s.ID))
		if string(s.ID) == n.config.NodeID {
			last.Rack = n.Rack()
		}
		out = append(out, Member{ID: string(s.ID), Addr: addr, Voter: s.Suffrage == raft.Voter, Build: last.Build, Rack: last.Rack,
			TieBreaker: n.isTieBreaker(string(s.ID)), TooOld: known && last.tooOld()})
	}
	return out
}

// Addresses returns the Addr of each of Members, in less time. The result is never nil.
func (n *Node) Addresses() []string {
	r := n.running()
	if r == nil {
		return []string{}
	}
	servers := r.servers()
	out := make([]string, len(servers))
	for i, s := range servers {
		out[i], _ = n.addressOf(string(s.ID)) // the configuration contains one
	}
	return out
}

// TransferLeadership transfers leadership, if possible to a voter that does not replay its log. It
// returns nil when this node is no longer the leader, and ErrNotLeader if it was not.
func (n *Node) TransferLeadership(ctx context.Context) error {
	r := n.running()
	if r == nil {
		return ErrNotLeader
	}
	return r.transfer(ctx)
}

// TransferTo transfers leadership to a voter. It returns nil when this node is no longer the leader,
// ErrNotLeader if it was not, and an error that wraps ErrRefusedMember if the voter did not take over.
func (n *Node) TransferTo(ctx context.Context, id string) error {
	r := n.running()
	if r == nil {
		return ErrNotLeader
	}
	return r.transferTo(ctx, id)
}

// Campaign starts an election at once, without a pre-vote. On the leader it starts a new epoch. It
// returns when the election has started, or ErrRefusedMember if the node has no vote.
func (n *Node) Campaign(ctx context.Context) error {
	if err := n.serving(); err != nil {
		return err
	}
	r := n.running()
	if r == nil || !r.isVoter() {
		return fmt.Errorf("%w: this node has no vote", ErrRefusedMember)
	}
	return r.transport.timeoutNow(ctx)
}

// Snapshot writes a snapshot and compacts the log, after the end of any replay. It returns nil if
// there is nothing new to write.
func (n *Node) Snapshot(ctx context.Context) error {
	if err := n.serving(); err != nil {
		return err
	}
	r := n.running()
	if r == nil {
		return ErrNotReady
	}
	err := n.takeSnapshot(ctx, r)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("snapshot: %w", err)
}

// LogReader returns the log of the node for package inspect. It can be read without a leader, until
// Close.
func (n *Node) LogReader() raft.LogStore { return n.store.BoltStore }

// Stats are counters of a node. They are not read atomically.
type Stats struct {
	State         string // follower, candidate, leader, shutdown or forming
	Term          uint64
	FirstIndex    uint64 // in the log on disk
	LastIndex     uint64
	CommitIndex   uint64
	AppliedIndex  uint64 // last index applied by the state machine
	SnapshotIndex uint64
}

// Stats returns the counters of the node.
func (n *Node) Stats() Stats {
	r := n.running()
	if r == nil {
		return Stats{State: string(Forming)}
	}
	first, _ := n.store.FirstIndex() // 0 if it cannot be read
	state := r.raft.State()
	if state == raft.Leader && r.transport.streams.pausing() != nil {
		state = raft.Follower // raft will notice it after the pause
	}
	return Stats{
		State: strings.ToLower(state.String()), Term: r.raft.CurrentTerm(),
		FirstIndex: first, LastIndex: r.raft.LastIndex(), CommitIndex: r.transport.early.written(r.raft.CommitIndex()),
		AppliedIndex: n.machine.current(), SnapshotIndex: r.counter("last_snapshot_index"),
	}
}

// watchLeader reports each change of the leader to Deps.OnLeader. It uses raft's observations as a
// trigger only, because raft drops them if the receiver is busy.
func (n *Node) watchLeader(ctx context.Context) {
	if n.deps.OnLeader == nil {
		return
	}
	r := n.running()
	seen := make(chan raft.Observation, 1)
	observer := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		}
		return false
	})
	r.raft.RegisterObserver(observer)
	defer r.raft.DeregisterObserver(observer)
	for {
		n.deps.OnLeader(r.leader())
		select {
		case <-seen:
		case <-n.reports.changed: // the leader may have another address
		case <-ctx.Done():
			return
		}
	}
}
