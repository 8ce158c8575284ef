package raftnode

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// rivals chooses between two nodes that request pre-votes at nearly the same time. Without it, an election
// has no winner in two cases, and the next one begins one or two timeouts later:
//
//   - Each grants the pre-vote of the other, and then votes for itself.
//   - The first is rejected because the second still has a leader, and the second because its log is shorter.
//
// So the node with the longer log, or else the first in order, denies the request of its rival and repeats its own.
// Pre-votes change no state, so this cannot harm the safety of Raft. A node does it once for each rival and
// term: if it cannot win, it delays the other one by one election at most.
type rivals struct {
	window time.Duration         // in which a request belongs to the current election
	order  func(a, b string) int // of two IDs; see candidate.compare

	mu      sync.Mutex         // guards ballots, and denied in each
	ballots map[string]*ballot // by peer
}

// ballot is the last request for a pre-vote that this node has sent to a peer.
type ballot struct {
	request raft.RequestPreVoteRequest
	until   time.Time
	denied  bool          // the request of the peer for this term
	repeat  chan struct{} // closed when this ballot has denied it
}

// open records a request to a peer.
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

// deny reports whether this node denies the request of a peer, and then lets it repeat its own.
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

// RequestPreVote implements raft.WithPreVote. Without a grant, it waits whether the peer becomes a
// candidate too; see rivals.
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
