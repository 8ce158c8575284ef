package raftnode

import (
	"cmp"
	"sync"
	"time"

	"rcd/fsm/command"
)

// maxEarlierLeaders limits how many leaders a node remembers, besides the most recent one.
const maxEarlierLeaders = 16

// observedLeader is what this node has observed about the leader of one term.
type observedLeader struct {
	id      string // "" if this node has seen no leader since it started
	term    uint64
	contact time.Time           // when the leader's last message arrived, or when this node started
	end     command.Observation // the evidence that it stopped leading, or "" if there is none
	endedAt time.Time
}

// lastLeader tracks the most recent leaders. When this node becomes the leader, it uses these
// observations to report the cause and duration of the failover.
type lastLeader struct {
	timeout time.Duration // the heartbeat timeout

	mu sync.Mutex // guards the next fields
	observedLeader
	earlier []observedLeader // oldest first
	first   uint64           // the first term in which this node saw a leader
}

// recordContact records that node id is the leader of term.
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
	// A leader's last messages can arrive just after this node saw it stop, so they do not clear
	// that observation. A new term does, and so does a message that arrives more than a heartbeat
	// timeout later, which shows that the sender is still the leader.
	if term > l.term || l.contact.Sub(l.endedAt) > l.timeout {
		l.end = ""
	}
	l.id, l.term = id, term
	l.first = cmp.Or(l.first, term)
}

// isFirst reports whether the leader of term is the first one that this node has seen since it
// started.
func (l *lastLeader) isFirst(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return term == l.first
}

// recordEnd records evidence that node id is no longer the leader. Only the first piece of evidence
// is kept: a leader that shuts down transfers leadership and then refuses connections, and the
// transfer is the cause to report.
func (l *lastLeader) recordEnd(id string, sign command.Observation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if id == l.id && l.end == "" {
		l.end, l.endedAt = sign, time.Now()
	}
}

// transferredTo reports whether this node became the leader of term because the previous leader
// transferred leadership to it.
func (l *lastLeader) transferredTo(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end == command.ObservedTransfer && l.term+1 == term
}

// explain returns why this node has become the leader. epochTerm is the Raft term of the last
// leader that began serving requests. Leaders of later terms are skipped: they served none, so they
// neither caused nor ended the outage.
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
	// The previous leader was working until endedAt, so the outage began then.
	case previous.end == command.ObservedStepDown, previous.endedAt.Sub(previous.contact) < l.timeout:
		since = previous.endedAt
	}
	return command.Failover{Previous: previous.id, Observed: observed, LeaderlessMS: time.Since(since).Milliseconds()}
}

// Failover explains why this node has become the leader. It is valid only during a call of Deps.EpochBegin.
func (n *Node) Failover() command.Failover {
	r := n.running()
	return r.transport.last.explain(max(n.store.lastCommand(0).Term, r.counter("last_snapshot_term")))
}

// latestTerm returns the latest term in which this node has seen a leader, or 0.
func (l *lastLeader) latestTerm() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}
