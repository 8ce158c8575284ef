package raftnode

import (
	"cmp"
	"sync"
	"time"

	"rcd/fsm/command"
)

// maxEarlierLeaders limits the leaders that a node remembers before the most recent one.
const maxEarlierLeaders = 16

// observedLeader is what a node has observed of the leader of a term.
type observedLeader struct {
	id      string // "" if there was none since the start
	term    uint64
	contact time.Time           // its last message, or the start
	end     command.Observation // "" if nothing shows that its term has ended
	endedAt time.Time
}

// lastLeader is what a node has observed of the most recent leaders. It explains the next epoch of this node.
type lastLeader struct {
	timeout time.Duration // of heartbeats

	mu sync.Mutex // guards the next fields
	observedLeader
	earlier []observedLeader // oldest first
	first   uint64           // the first term with a leader since the start
}

// recordContact records that a node leads a term.
func (l *lastLeader) recordContact(id string, term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if term < l.term {
		return
	}
	if term > l.term {
		l.earlier = append(l.earlier, l.observedLeader)
		l.earlier = l.earlier[max(0, len(l.earlier)-maxEarlierLeaders):]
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

// transferredTo reports whether the previous leader has asked this node to lead a term.
func (l *lastLeader) transferredTo(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end == command.ObservedTransfer && l.term+1 == term
}

// explain returns why this node is the leader now. epochTerm is the term of the previous epoch.
// Leaders of later terms have served no request, so they neither caused nor ended the outage.
func (l *lastLeader) explain(epochTerm uint64) command.Failover {
	l.mu.Lock()
	defer l.mu.Unlock()
	previous := l.observedLeader
	for i := len(l.earlier) - 1; i >= 0 && previous.term > epochTerm; i-- {
		previous = l.earlier[i]
	}
	observed, since := previous.end, previous.contact
	switch {
	case previous.id == "":
		observed = command.ObservedStart
	case previous.end == "":
		observed = command.ObservedSilence
	case previous.end == command.ObservedStepDown, previous.endedAt.Sub(previous.contact) < l.timeout: // it worked until then
		since = previous.endedAt
	}
	return command.Failover{Previous: previous.id, Observed: observed, LeaderlessMS: time.Since(since).Milliseconds()}
}

// Failover explains why this node has become the leader. It is valid only during a call of Deps.EpochBegin.
func (n *Node) Failover() command.Failover {
	r := n.running()
	return r.transport.last.explain(max(n.store.lastCommand(0).Term, r.counter("last_snapshot_term")))
}
