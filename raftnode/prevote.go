package raftnode

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// rivals lets only one of the nodes that request pre-votes (Raft's trial round before an election)
// for a term proceed. Without it, an election has no winner in these cases, and the next election
// begins one or two timeouts later:
//
//   - Each grants the pre-vote of the other, and then votes for itself.
//   - The first is rejected because the second still has a leader, and the second because its log is shorter.
//   - The second passes its pre-vote while the first is still writing its term and vote to a slow disk.
//
// To avoid this, the node with the more up-to-date log denies the other's request and resends its
// own. If the logs are equal, the order function picks the node. A node that has granted a pre-vote
// yields: it postpones its own candidacy for one election timeout.
//
// Pre-votes change no state, so this cannot affect Raft's safety. In each term, a node yields once
// and denies each peer once, so a node that cannot win delays the others only for a limited time.
type rivals struct {
	order func(a, b string) int // compares two node IDs; see candidate.compare

	mu      sync.Mutex         // guards the next fields
	ballots map[string]*ballot // by peer
	denied  map[string]uint64  // by peer, the latest term in which this node denied its request
	// yieldTerm is the latest term for which this node has granted a pre-vote. The node does not run
	// for that term before yieldUntil.
	yieldTerm  uint64
	yieldUntil time.Time
}

func newRivals(order func(a, b string) int) *rivals {
	return &rivals{order: order, ballots: map[string]*ballot{}, denied: map[string]uint64{}}
}

// ballot is the latest pre-vote request that this node has sent to a peer.
type ballot struct {
	request raft.RequestPreVoteRequest
	until   time.Time     // when the request no longer counts as part of the current election
	repeat  chan struct{} // closed when this node denies the peer, to make RequestPreVote resend the request
}

// open records a pre-vote request that this node is sending to a peer.
func (r *rivals) open(peer string, request *raft.RequestPreVoteRequest, timeout time.Duration) *ballot {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := &ballot{request: *request, until: time.Now().Add(timeout), repeat: make(chan struct{})}
	r.ballots[peer] = b
	return b
}

// deny reports whether this node should deny a peer's pre-vote request. running means that this node
// has passed its own pre-vote, and is a candidate in the requested term. If it is still collecting
// pre-votes, deny also tells RequestPreVote to resend this node's own request to that peer.
func (r *rivals) deny(theirs *raft.RequestPreVoteRequest, running bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	peer := string(theirs.ID)
	if r.denied[peer] >= theirs.Term {
		return false
	}
	if !running {
		b := r.ballots[peer]
		if b == nil || b.request.Term != theirs.Term || !time.Now().Before(b.until) {
			return false
		}
		ours := &b.request
		if cmp.Or(cmp.Compare(ours.LastLogTerm, theirs.LastLogTerm), cmp.Compare(ours.LastLogIndex, theirs.LastLogIndex),
			r.order(peer, string(ours.ID))) < 0 {
			return false
		}
		close(b.repeat)
	}
	r.denied[peer] = theirs.Term
	return true
}

// recordGrant records that this node has granted a pre-vote for term.
func (r *rivals) recordGrant(term uint64, timeout time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if term > r.yieldTerm {
		r.yieldTerm, r.yieldUntil = term, time.Now().Add(timeout)
	}
}

// yieldTime returns how much longer this node must yield in term, or 0.
func (r *rivals) yieldTime(term uint64) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if term != r.yieldTerm {
		return 0
	}
	return max(time.Until(r.yieldUntil), 0)
}

// RequestPreVote implements raft.WithPreVote. If the pre-vote is not granted, it waits in case the
// peer also becomes a candidate, and may then resend the request. See rivals.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	// Raft randomizes the length of a round up to twice its timeout. The ballot must last that long, or
	// a peer that returns with a shorter log would have to wait for this node's next round.
	b := t.rivals.open(string(id), args, 2*t.electionTimeout())
	err := t.sendPreVote(id, target, args, resp)
	if err == nil && (resp.Granted || resp.Term > args.Term) {
		return nil
	}
	over := time.NewTimer(time.Until(b.until))
	defer over.Stop()
	select {
	case <-b.repeat:
		return t.sendPreVote(id, target, args, resp)
	case <-over.C:
	case <-t.done:
	}
	return err
}

// sendPreVote sends one pre-vote request. If this node has granted a peer's pre-vote for the same
// term, it first waits to let that peer win (see yield). It does so again after its own request is
// granted, because a peer's request may have arrived in the meantime. If the term begins or a
// leader appears during either wait, sendPreVote reports the request as denied.
func (t *transport) sendPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !t.yield(args.Term) {
		return nil
	}
	err := t.NetworkTransport.RequestPreVote(id, target, args, resp)
	if err == nil && resp.Granted {
		resp.Granted = t.yield(args.Term)
	}
	return err
}

// yield waits while a peer that has this node's pre-vote may be running for term. It reports whether
// this node should still run for that term.
func (t *transport) yield(term uint64) bool {
	wait := t.rivals.yieldTime(term)
	if wait == 0 {
		return true
	}
	over := time.NewTimer(wait)
	defer over.Stop()
	select {
	case <-over.C:
		r := t.raft.Load()
		return r != nil && r.State() == raft.Candidate && r.CurrentTerm() < term
	case <-t.done:
		return false
	}
}

// answerPreVote lets raft decide on a peer's pre-vote request, and then applies the rules of rivals.
// That order matters: raft may become a candidate while the request waits for its main loop.
func (t *transport) answerPreVote(rpc raft.RPC, request *raft.RequestPreVoteRequest) {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.rpcs <- raft.RPC{Command: request, RespChan: answer}:
	case <-t.done:
		return
	}
	got := <-answer // raft responds to every request that it has accepted, without a disk access
	if response, ok := got.Response.(*raft.RequestPreVoteResponse); ok {
		r := t.raft.Load()
		running := r != nil && r.State() == raft.Candidate && r.CurrentTerm() == request.Term
		if t.rivals.deny(request, running) {
			response.Granted = false
		}
		if response.Granted {
			t.rivals.recordGrant(request.Term, t.electionTimeout())
		}
	}
	rpc.Respond(got.Response, got.Error)
}

// electionTimeout returns raft's current election timeout, which grows while elections fail.
func (t *transport) electionTimeout() time.Duration {
	if r := t.raft.Load(); r != nil {
		return r.ReloadableConfig().ElectionTimeout
	}
	return t.last.timeout
}
