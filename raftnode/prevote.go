package raftnode

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// rivals breaks the tie between two nodes that request pre-votes (Raft's trial round before an
// election) at nearly the same time. Without it, an election has no winner in two cases, and the
// next election begins one or two timeouts later:
//
//   - Each grants the pre-vote of the other, and then votes for itself.
//   - The first is rejected because the second still has a leader, and the second because its log is shorter.
//
// To avoid this, the node with the more up-to-date log denies the other's request and resends its
// own. If the logs are equal, the order function picks the node. Pre-votes change no state, so this
// cannot affect Raft's safety. A node denies each peer only once per term, so a node that cannot
// win delays the other by at most one election.
type rivals struct {
	window time.Duration         // how long a request counts as part of the current election
	order  func(a, b string) int // compares two node IDs; see candidate.compare

	mu      sync.Mutex         // guards ballots, and the denied field of each ballot
	ballots map[string]*ballot // by peer
}

// ballot is the latest pre-vote request that this node has sent to a peer.
type ballot struct {
	request raft.RequestPreVoteRequest
	until   time.Time
	denied  bool          // this node has denied the peer's request in this term
	repeat  chan struct{} // closed on that denial, to make RequestPreVote resend the request
}

// open records a pre-vote request that this node is sending to a peer.
func (r *rivals) open(peer string, request *raft.RequestPreVoteRequest) *ballot {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := &ballot{request: *request, until: time.Now().Add(r.window), repeat: make(chan struct{})}
	if old := r.ballots[peer]; old != nil && old.request.Term == request.Term {
		b.denied = old.denied
	}
	r.ballots[peer] = b
	return b
}

// deny reports whether this node should deny a peer's pre-vote request. If so, it also tells
// RequestPreVote to resend this node's own request to that peer.
func (r *rivals) deny(theirs *raft.RequestPreVoteRequest) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.ballots[string(theirs.ID)]
	if b == nil || b.denied || b.request.Term != theirs.Term || !time.Now().Before(b.until) {
		return false
	}
	ours := &b.request
	if cmp.Or(cmp.Compare(ours.LastLogTerm, theirs.LastLogTerm), cmp.Compare(ours.LastLogIndex, theirs.LastLogIndex),
		r.order(string(theirs.ID), string(ours.ID))) < 0 {
		return false
	}
	b.denied = true
	close(b.repeat)
	return true
}

// RequestPreVote implements raft.WithPreVote. If the pre-vote is not granted, it waits briefly in
// case the peer also becomes a candidate, and may then resend the request. See rivals.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	b := t.rivals.open(string(id), args)
	err := t.NetworkTransport.RequestPreVote(id, target, args, resp)
	if err == nil && (resp.Granted || resp.Term > args.Term) {
		return nil
	}
	over := time.NewTimer(time.Until(b.until))
	defer over.Stop()
	select {
	case <-b.repeat:
		return t.NetworkTransport.RequestPreVote(id, target, args, resp)
	case <-over.C:
	case <-t.done:
	}
	return err
}
