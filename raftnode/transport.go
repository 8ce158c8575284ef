package raftnode

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
	"rcd/internal/clock"
)

// transport extends raft's network transport. It uses node IDs as addresses, records the terms of
// vote requests and the last response of each peer, and can simulate an RPC from a peer.
//
// Raft determines the features of a transport by type assertion. Without RequestPreVote it would
// disable pre-vote and only log that.
type transport struct {
	*raft.NetworkTransport
	self     raft.ServerID
	joinedAt uint64
	streams  *streams
	rpcs     chan raft.RPC
	done     chan struct{}
	wait     sync.WaitGroup
	appended *appended
	rivals   *rivals
	last     lastLeader
	early    *early // set before raft starts
	machine  *machine
	spawn    func(func())              // runs a function in a goroutine that the node waits for
	raft     atomic.Pointer[raft.Raft] // nil until it has started

	mu      sync.Mutex // guards the next fields
	acks    map[string]ack
	maxVote uint64    // highest term of a received vote or pre-vote request
	votedAt time.Time // when the last one arrived
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// ack is the last successful response of a peer to an AppendEntries that was not pipelined, which
// includes heartbeats.
type ack struct {
	term     uint64
	sentAt   time.Time // monotonic time of the request
	accepted bool
}

// newTransport returns the transport of a node. In configurations before joinedAt the node has no
// vote; see withoutVote. order is for rivals.
func newTransport(self string, joinedAt uint64, s *streams, timeout, election time.Duration, order func(a, b string) int, logger *slog.Logger) *transport {
	inner := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider:   idAddresses{},
		Logger:                  raftLogger(logger),
		Stream:                  s,
		MaxPool:                 maxPool,
		MaxRPCsInFlight:         maxRPCsInFlight,
		Timeout:                 timeout,
		MsgpackUseNewTimeFormat: true,
	})
	inner.TimeoutScale = timeoutScale
	t := &transport{
		NetworkTransport: inner, self: raft.ServerID(self), joinedAt: joinedAt, streams: s,
		rpcs: make(chan raft.RPC), done: make(chan struct{}), acks: map[string]ack{}, appended: newAppended(),
		rivals: newRivals(order),
		last:   lastLeader{timeout: election, observedLeader: observedLeader{contact: time.Now()}},
	}
	t.wait.Go(t.forward)
	return t
}

// idAddresses uses the ID of every server as its address. streams resolves it.
type idAddresses struct{}

func (idAddresses) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// forward passes incoming RPCs to raft. It records the terms of vote requests, and removes the vote
// of this node from configurations of the time before it joined.
func (t *transport) forward() {
	for {
		select {
		case rpc := <-t.NetworkTransport.Consumer():
			switch r := rpc.Command.(type) {
			case *raft.RequestVoteRequest:
				t.recordVote(r.Term)
			case *raft.RequestPreVoteRequest:
				t.recordVote(r.Term)
				t.answerPreVote(rpc, r)
				continue
			case *raft.TimeoutNowRequest:
				t.last.recordEnd(string(r.ID), command.ObservedTransfer)
			case *raft.AppendEntriesRequest:
				t.last.recordContact(string(r.ID), r.Term)
				for _, entry := range r.Entries {
					if entry.Type == raft.LogConfiguration && entry.Index < t.joinedAt {
						entry.Data = withoutVote(t.self, entry.Data)
					}
				}
			case *raft.InstallSnapshotRequest:
				if r.ConfigurationIndex < t.joinedAt {
					r.Configuration = withoutVote(t.self, r.Configuration)
				}
				rpc.Reader = &incoming{rpc.Reader, t.streams, string(r.ID)}
			}
			select {
			case t.rpcs <- rpc:
			case <-t.done:
				return
			}
		case <-t.done:
			return
		}
	}
}

func (t *transport) recordVote(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.maxVote, t.votedAt = max(t.maxVote, term), time.Now()
}

// electionTime is how long a candidate may need. A controller that restarts is a candidate until the leader reaches it, and
// must not count for the rest of the term.
const electionTime = time.Second

// candidateAfter reports whether another node has recently requested a vote for a later term.
func (t *transport) candidateAfter(term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.maxVote > term && time.Since(t.votedAt) < electionTime
}

// timeoutNow makes raft start an election at once, without pre-vote. The request has the mark that
// lets others vote although they have had contact with a leader recently.
func (t *transport) timeoutNow(ctx context.Context) error {
	answer := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{
		Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(t.self), Addr: []byte(t.self),
		}},
		RespChan: answer,
	}
	select {
	case t.rpcs <- rpc:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case r := <-answer:
		return r.Error
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ackedSince counts the peers that accepted a heartbeat of this term that was sent at or after t0.
// Raft's VerifyLeader also counts responses that were already in a socket while this process was
// suspended and another leader was elected.
func (t *transport) ackedSince(ids []string, term uint64, t0 time.Time) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	for _, id := range ids {
		if a, ok := t.acks[id]; ok && a.accepted && a.term == term && !a.sentAt.Before(t0) {
			n++
		}
	}
	return n
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.rpcs }

// SetHeartbeatHandler implements raft.Transport. Raft processes heartbeats outside its main loop. If both store a term at
// the same time, the lower one can be the last, and the node has voted in one term and follows the leader of an earlier
// one (hashicorp/raft#695). Therefore only heartbeats that change neither the term nor the state bypass the main loop.
func (t *transport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		a, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if ok {
			t.last.recordContact(string(a.ID), a.Term)
		}
		if r := t.raft.Load(); ok && r != nil && r.State() == raft.Follower && a.Term <= r.CurrentTerm() {
			handle(rpc)
			return
		}
		select {
		case t.rpcs <- rpc:
		case <-t.done:
			rpc.Respond(nil, raft.ErrTransportShutdown)
		}
	})
}

// LocalAddr implements raft.Transport.
func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.self) }

// EncodePeer implements raft.Transport.
func (t *transport) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte { return []byte(id) }

// published returns the part of a commit index that others may know.
func (t *transport) published(commit uint64) uint64 {
	return t.early.published(commit, t.machine.current())
}

// spareAfter is how long a vote may take before the candidate opens a second connection to the voter.
// A voter that responds sooner is near and fast enough for the leader to connect after it has won.
const spareAfter = 50 * time.Millisecond

// RequestVote implements raft.Transport. While a slow vote is pending, it adds a second connection
// to raft's pool. A winner needs both immediately: replication occupies one until the follower has
// written, and opening another for heartbeats takes four round trips, which can outlast the lease.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	pending, answered := context.WithCancel(context.Background())
	defer answered()
	t.spawn(func() {
		if clock.Sleep(pending, spareAfter) != nil {
			return
		}
		// The pool only grows through concurrent requests, and a pre-vote changes no state.
		request := raft.RequestPreVoteRequest{RPCHeader: args.RPCHeader, Term: args.Term, LastLogIndex: args.LastLogIndex, LastLogTerm: args.LastLogTerm}
		_ = t.NetworkTransport.RequestPreVote(id, target, &request, &raft.RequestPreVoteResponse{})
	})
	return t.NetworkTransport.RequestVote(id, target, args, resp)
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	args.LeaderCommitIndex = t.published(args.LeaderCommitIndex)
	sent := time.Now()
	err := t.NetworkTransport.AppendEntries(id, target, args, resp)
	if err == nil {
		a := ack{args.Term, sent, resp.Success}
		t.mu.Lock()
		if old := t.acks[string(id)]; a.sentAt.After(old.sentAt) {
			t.acks[string(id)] = a
		}
		t.mu.Unlock()
	}
	return err
}

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, target)
	if err != nil {
		return nil, err
	}
	return newPipeline(p, t), nil
}

// Close implements raft.WithClose.
func (t *transport) Close() error {
	select {
	case <-t.done:
	default:
		close(t.done)
	}
	err := t.NetworkTransport.Close() // closes streams, once
	t.NetworkTransport.CloseStreams()
	t.wait.Wait()
	return err
}
