package raftnode

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
	poll "rcd/internal/testing/await"
)

// TestTheDisksOfALeaderAndItsFollowersWriteAtTheSameTime: an entry reaches the followers during the write of the
// leader, but no controller applies it before the end of that write. Else the cluster would lose it with one disk.
func TestTheDisksOfALeaderAndItsFollowersWriteAtTheSameTime(t *testing.T) {
	var slow atomic.Value
	slow.Store("")
	change := func(c *Config, d *Deps) {
		d.Disk = func(op func() error) error {
			if slow.Load() == c.NodeID {
				time.Sleep(time.Second)
			}
			return op()
		}
	}
	virtual(t, change, three, func(t *testing.T, r *rig) {
		r.startAll()
		h := r.leader()
		h.propose(t, "before")
		time.Sleep(time.Second)
		slow.Store(h.id)
		begun := time.Now()
		go func() {
			time.Sleep(500 * time.Millisecond)
			last := h.node.Stats().LastIndex
			for _, other := range r.hosts {
				if got := other.node.Stats().LastIndex; got != last {
					t.Errorf("during the write of the leader, the log of %s ends at %d, want %d", other.id, got, last)
				}
				if other.state.count("x") != 0 {
					t.Errorf("%s has applied an entry that the leader has not written", other.id)
				}
			}
		}()
		h.propose(t, "x")
		if took := time.Since(begun); took < time.Second || took > 1100*time.Millisecond {
			t.Errorf("the commit took %v, want that of one write", took)
		}
		slow.Store("")
		poll.True(t, "the entry on all nodes", func() bool {
			for _, other := range r.hosts {
				if other.state.count("x") != 1 {
					return false
				}
			}
			return true
		})
	})
}

// TestATermIsNeverReplacedByAnEarlierOne: while the disk of a leader is slow, it receives the heartbeat of the next leader and
// the request for a vote in the term after that. If it grants the vote, it must not follow the leader of the earlier term.
func TestATermIsNeverReplacedByAnEarlierOne(t *testing.T) {
	var slow atomic.Value
	slow.Store("")
	change := func(c *Config, d *Deps) {
		d.Disk = func(op func() error) error {
			if slow.CompareAndSwap(c.NodeID, "") {
				time.Sleep(100 * time.Millisecond) // one write
			}
			return op()
		}
	}
	virtual(t, change, three, func(t *testing.T, r *rig) {
		r.startAll()
		old := r.leader()
		old.propose(t, "before")
		time.Sleep(time.Second)
		var others []*transport
		for _, h := range r.hosts {
			if h.id != old.id {
				others = append(others, h.node.running().transport)
			}
		}
		next, later := others[0], others[1]
		in := old.node.running().raft
		term := in.CurrentTerm()
		header := func(from *transport) raft.RPCHeader {
			return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.self), Addr: []byte(from.self)}
		}
		to, addr := raft.ServerID(old.id), raft.ServerAddress(old.id)
		slow.Store(old.id)
		go func() { _, _, _ = old.node.Propose(t.Context(), []byte("x")) }()
		time.Sleep(10 * time.Millisecond)
		go func() {
			heartbeat := &raft.AppendEntriesRequest{RPCHeader: header(next), Term: term + 1, Leader: []byte(next.self)}
			_ = next.NetworkTransport.AppendEntries(to, addr, heartbeat, &raft.AppendEntriesResponse{})
		}()
		time.Sleep(20 * time.Millisecond)
		var vote raft.RequestVoteResponse
		if err := later.NetworkTransport.RequestVote(to, addr, &raft.RequestVoteRequest{
			RPCHeader: header(later), Term: term + 2, Candidate: []byte(later.self), LastLogIndex: 1000, LastLogTerm: term + 1,
		}, &vote); err != nil {
			t.Fatal(err)
		}
		var entry raft.AppendEntriesResponse
		last := in.LastIndex()
		if err := next.NetworkTransport.AppendEntries(to, addr, &raft.AppendEntriesRequest{
			RPCHeader: header(next), Term: term + 1, Leader: []byte(next.self), PrevLogEntry: last, PrevLogTerm: term,
			Entries: []*raft.Log{{Index: last + 1, Term: term + 1, Type: raft.LogNoop}},
		}, &entry); err != nil {
			t.Fatal(err)
		}
		if vote.Granted && entry.Success {
			t.Errorf("%s has voted in term %d, and then accepted an entry of term %d", old.id, term+2, term+1)
		}
	})
}

// slowMachine is a state machine whose Apply can wait.
type slowMachine struct {
	StateMachine
	before func()
}

func (m slowMachine) Apply(index, term uint64, data []byte) ([]command.Result, []command.Event, error) {
	m.before()
	return m.StateMachine.Apply(index, term, data)
}

// TestNoFollowerIsAheadOfTheLeader: a reader would see a change on the follower, and then an older state on
// another node, because reads start from what the leader has applied.
func TestNoFollowerIsAheadOfTheLeader(t *testing.T) {
	var slow atomic.Value
	slow.Store("")
	change := func(c *Config, d *Deps) {
		d.StateMachine = slowMachine{d.StateMachine, func() {
			if slow.Load() == c.NodeID {
				time.Sleep(time.Second)
			}
		}}
	}
	virtual(t, change, three, func(t *testing.T, r *rig) {
		r.startAll()
		leader := r.leader()
		leader.propose(t, "before")
		time.Sleep(time.Second)
		slow.Store(leader.id)
		go func() {
			time.Sleep(500 * time.Millisecond)
			for _, h := range r.hosts {
				if h.state.count("x") != 0 {
					t.Errorf("%s has applied an entry before the leader", h.id)
				}
			}
		}()
		leader.propose(t, "x")
		slow.Store("")
		for _, h := range r.hosts {
			poll.True(t, "the entry on "+h.id, func() bool { return h.state.count("x") == 1 })
		}
	})
}

// TestOldEntriesAreReadDuringAWrite: a follower that catches up needs thousands of them, and a busy leader always writes.
func TestOldEntriesAreReadDuringAWrite(t *testing.T) {
	var slow atomic.Value
	slow.Store("")
	change := func(c *Config, d *Deps) {
		d.Disk = func(op func() error) error {
			if slow.CompareAndSwap(c.NodeID, "") {
				time.Sleep(time.Second) // one write
			}
			return op()
		}
	}
	virtual(t, change, three, func(t *testing.T, r *rig) {
		r.startAll()
		h := r.leader()
		old := h.propose(t, "before")
		time.Sleep(time.Second)
		store := newRaftStore(h.node, t.Context(), nil)
		store.early = h.node.running().transport.early
		slow.Store(h.id)
		go func() { _, _, _ = h.node.Propose(t.Context(), []byte("x")) }()
		time.Sleep(10 * time.Millisecond)
		begun := time.Now()
		if err := store.GetLog(old, new(raft.Log)); err != nil || time.Since(begun) > 0 {
			t.Errorf("reading an old entry took %v: %v", time.Since(begun), err)
		}
		if err := store.GetLog(old+1, new(raft.Log)); err != nil {
			t.Errorf("the entry that is being written: %v", err)
		}
	})
}
