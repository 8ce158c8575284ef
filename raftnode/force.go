package raftnode

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
	"rcd/internal/clock"
)

const (
	// refusedWait and refusedPause: a process that is being killed closes its sockets one after
	// the other. Its port may still accept connections shortly after the existing ones have ended.
	refusedWait  = 200 * time.Millisecond
	refusedPause = 16 * time.Millisecond // maximum between two tries
	// refusedDial is the timeout of one try. A refusal arrives at once; if there is no response,
	// the normal election timeout applies.
	refusedDial = 200 * time.Millisecond
	// lastEntriesWait limits the wait for the last entries of a dead leader.
	lastEntriesWait = 100 * time.Millisecond
	// sightingTimeout is the timeout of the requests to the other voters.
	sightingTimeout = 400 * time.Millisecond

	// rankPause is the pause between the ranks. In this time the request for votes of the previous rank arrives, also on a
	// busy host: it needs a new TLS connection. Two candidates at the same time share the votes.
	rankPause = 200 * time.Millisecond

	// At most maxForced elections are forced within forcedWindow. Otherwise a leader that restarts
	// in a loop would cause a new holdoff each time.
	maxForced    = 3
	forcedWindow = time.Minute

	lostBacklog = 16
)

// Sighting is what a voter has observed about a leader that may be dead, and the position of the
// voter's log.
type Sighting struct {
	Refused   bool // a new connection was refused, and there is no later term
	LastTerm  uint64
	LastIndex uint64
	// TieBreaker is Config.TieBreaker of the voter.
	TieBreaker bool
}

// forcer replaces a leader whose process has ended, without waiting for the election timeout.
// DESIGN.md lists the conditions.
type forcer struct {
	node     *Node
	instance *instance
	lost     chan string
	// confirm asks a voter whether the leader of a term refuses its connections, too.
	confirm func(ctx context.Context, voter, leader string, term uint64) (Sighting, error)

	// These fields are used by run only.
	forcedTerm uint64
	forcedAt   []time.Time
}

func newForcer(n *Node, r *instance) *forcer {
	return &forcer{node: n, instance: r, lost: make(chan string, lostBacklog), confirm: n.requestRefused}
}

// connectionLost is called for every connection that a peer has closed. It never blocks. A leader
// that dies closes several, and one call is enough.
func (f *forcer) connectionLost(peerID string) {
	select {
	case f.lost <- peerID:
	default:
	}
}

func (f *forcer) run(ctx context.Context) {
	for {
		select {
		case peer := <-f.lost:
			f.consider(ctx, peer)
		case <-ctx.Done():
			return
		}
	}
}

// consider forces an election if peer is the leader of the current term and a majority of voters
// confirms that it is dead.
func (f *forcer) consider(ctx context.Context, peer string) {
	r := f.instance
	term := r.raft.CurrentTerm()
	if !f.mayForce(peer, term) || !f.node.refuses(ctx, peer) {
		return
	}
	r.transport.last.recordEnd(peer, command.ObservedRefused)
	position, ok := f.agreement(ctx, peer, term)
	if !ok {
		return
	}
	_ = clock.Sleep(ctx, time.Duration(position)*rankPause)
	if ctx.Err() != nil || !f.mayForce(peer, term) {
		return
	}
	f.forcedTerm = term
	f.forcedAt = append(f.forcedAt, time.Now())
	f.node.logger.Warn("the leader process has ended, starting an election", "leader", peer, "term", term, "rank", position)
	f.announce(term + 1)
	ctx, cancel := context.WithTimeout(ctx, r.config.heartbeat())
	defer cancel()
	if err := r.transport.timeoutNow(ctx); err != nil {
		f.node.logger.Warn("election not started", "err", err)
	}
}

// announce tells the other voters that this node is about to run for term, so that they force no
// election of their own. Raft requests votes only after three writes, which can take longer than
// rankPause. The notice is a pre-vote request, which changes no state.
func (f *forcer) announce(term uint64) {
	r := f.instance
	self, last := []byte(r.config.NodeID), r.position()
	request := &raft.RequestPreVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self},
		Term:      term, LastLogIndex: last.LastIndex, LastLogTerm: last.LastTerm,
	}
	others, _ := r.otherVoters()
	for _, id := range others {
		f.node.life.wait.Go(func() {
			// A lost notice only risks a split vote.
			_ = r.transport.NetworkTransport.RequestPreVote(raft.ServerID(id), raft.ServerAddress(id), request, &raft.RequestPreVoteResponse{})
		})
	}
}

// mayForce checks the conditions that depend on this node only.
func (f *forcer) mayForce(peer string, term uint64) bool {
	r := f.instance
	_, leader := r.raft.LeaderWithID()
	f.forcedAt = slices.DeleteFunc(f.forcedAt, func(at time.Time) bool { return time.Since(at) > forcedWindow })
	return r.raft.State() == raft.Follower &&
		string(leader) == peer &&
		r.raft.CurrentTerm() == term &&
		!r.transport.candidateAfter(term) &&
		f.forcedTerm != term &&
		len(f.forcedAt) < maxForced &&
		r.isVoter()
}

// agreement asks the other voters for confirmation. It returns the rank of this node among the
// voters that confirm, including itself. They are sorted by the position of their logs, because a
// voter rejects a candidate with a shorter log, then by candidate.compare.
func (f *forcer) agreement(ctx context.Context, leader string, term uint64) (position int, ok bool) {
	r, self := f.instance, f.node.config.NodeID
	ctx, cancel := context.WithTimeout(ctx, sightingTimeout)
	defer cancel()
	others, voters := r.otherVoters()
	type vote struct {
		id string
		Sighting
	}
	var agreed []vote
	var wait sync.WaitGroup
	var mu sync.Mutex
	for _, id := range others {
		if id == leader {
			continue
		}
		wait.Go(func() {
			saw, err := f.confirm(ctx, id, leader, term)
			if err != nil || !saw.Refused {
				f.node.logger.Info("voter did not confirm that the leader is dead", "leader", leader, "voter", id, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			agreed = append(agreed, vote{id, saw})
		})
	}
	// All voters wait at the same time. After a longer wait than the others, each could consider its own log the longest.
	r.waitLastEntries(ctx, leader)
	wait.Wait()
	agreed = append(agreed, vote{self, r.position()})
	if 2*len(agreed) <= voters {
		return 0, false
	}
	slices.SortFunc(agreed, func(a, b vote) int {
		return cmp.Or(cmp.Compare(b.LastTerm, a.LastTerm), cmp.Compare(b.LastIndex, a.LastIndex),
			candidate{a.id, a.TieBreaker}.compare(candidate{b.id, b.TieBreaker}))
	})
	return slices.IndexFunc(agreed, func(v vote) bool { return v.id == self }), true
}

// refuses reports whether the port of the peer refuses connections. In that case the host is alive
// and no process listens on the port.
func (n *Node) refuses(ctx context.Context, peer string) bool {
	began := time.Now()
	for pause := time.Millisecond; time.Since(began) < refusedWait; pause = min(2*pause, refusedPause) {
		addr, err := n.addressOf(peer)
		if err != nil {
			return false
		}
		dial, cancel := context.WithTimeout(ctx, refusedDial)
		c, err := n.deps.Dialer.Connect(dial, addr)
		cancel()
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			return true
		case err == nil:
			c.Close()
		case !errors.Is(err, syscall.ECONNRESET): // a reset: the port was closed during the attempt
			return false // not reachable or no response, which can also be a network failure
		}
		_ = clock.Sleep(ctx, pause)
	}
	return false
}

// requestRefused sends opRefused to a voter.
func (n *Node) requestRefused(ctx context.Context, voter, leader string, term uint64) (Sighting, error) {
	got, err := n.probes.ask(ctx, voter, probeRequest{Op: opRefused, Leader: leader, Term: term})
	return Sighting{Refused: got.Refused, LastTerm: got.Term, LastIndex: got.Index, TieBreaker: got.TieBreaker}, err
}

// sighting responds to opRefused of another voter, based on a new connection attempt.
func (n *Node) sighting(ctx context.Context, r *instance, leader string, term uint64) Sighting {
	if leader == n.config.NodeID || r.raft.CurrentTerm() > term || !n.refuses(ctx, leader) {
		return Sighting{}
	}
	r.transport.last.recordEnd(leader, command.ObservedRefused)
	r.waitLastEntries(ctx, leader)
	saw := r.position()
	saw.Refused = true
	return saw
}

// waitLastEntries waits until the last entries of a dead leader are in the log. Otherwise the first rank could go to two
// voters, or to one that cannot win. Raft closes a connection only after it has stored all its entries.
func (r *instance) waitLastEntries(ctx context.Context, leader string) {
	ctx, cancel := context.WithTimeout(ctx, lastEntriesWait)
	defer cancel()
	for r.transport.streams.connectedFrom(leader) && ctx.Err() == nil {
		_ = clock.Sleep(ctx, time.Millisecond)
	}
}

// position returns the position of this node's log.
func (r *instance) position() Sighting {
	return Sighting{
		LastTerm:   max(r.counter("last_log_term"), r.counter("last_snapshot_term")),
		LastIndex:  r.raft.LastIndex(),
		TieBreaker: r.isTieBreaker(r.config.NodeID),
	}
}
