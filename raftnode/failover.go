package raftnode

import (
	"cmp"
	"sync"
	"time"

	"rcd/fsm/command"
)

// lastLeader is what a node has observed of the most recent leader. It explains the next epoch of this node.
type lastLeader struct {
	timeout time.Duration // of heartbeats

	mu      sync.Mutex // guards the next fields
	id      string     // "" if there was none since the start
	term    uint64
	first   uint64              // the first term with a leader since the start
	contact time.Time           // its last message, or the start
	end     command.Observation // "" if nothing shows that its term has ended
	endedAt time.Time
}

// recordContact records that a node leads a term.
func (l *lastLeader) recordContact(id string, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term < l.term {
		return
	}
	l.contact = time.Now()
	// Its last messages can arrive after its end. Later ones show that it still leads.
	if term > l.term || l.contact.Sub(l.endedAt) > l.timeout {
		l.end = ""
	}
	l.id, l.term = id, term
	l.first = cmp.Or(l.first, term)
}

// isFirst reports whether this node has known no leader before that of a term.
func (l *lastLeader) isFirst(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return term == l.first
}

// recordEnd records a sign that a leader no longer leads. The first one counts, because a leader that shuts down
// transfers leadership and then refuses connections.
func (l *lastLeader) recordEnd(id string, sign command.Observation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id == l.id && l.end == "" {
		l.end, l.endedAt = sign, time.Now()
	}
}

// explain returns why this node is the leader now.
func (l *lastLeader) explain() command.Failover {
	l.mu.Lock()
	defer l.mu.Unlock()
	observed, since := l.end, l.contact
	switch {
	case l.id == "":
		observed = command.ObservedStart
	case l.end == "":
		observed = command.ObservedSilence
	case l.end == command.ObservedStepDown, l.endedAt.Sub(l.contact) < l.timeout: // it worked until then
		since = l.endedAt
	}
	return command.Failover{Previous: l.id, Observed: observed, LeaderlessMS: time.Since(since).Milliseconds()}
}

// Failover explains why this node has become the leader. It is valid only during a call of Deps.EpochBegin.
func (n *Node) Failover() command.Failover { return n.running().transport.last.explain() }
