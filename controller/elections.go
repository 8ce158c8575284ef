package controller

import (
	"slices"
	"sync"
	"time"

	"rcd/fsm/command"
	"rcd/wire"
)

// elections records the leader changes that this controller has witnessed since it started.
type elections struct {
	mu sync.Mutex // guards the fields below
	// term is the Raft term of the latest leader change, or of the first leader that this process
	// saw. Leader changes up to that term are not counted, because they are old entries that are
	// being replayed from the log. term is 0 until there is a leader.
	term     uint64
	timeouts []time.Time // when timeouts caused leader changes, oldest first
}

// begin records the term of the first leader that this process sees. Later calls do nothing.
func (e *elections) begin(term uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term == 0 {
		e.term = term
	}
}

// record records the leader change that began a term. It returns false if the change was already
// recorded or is being replayed from the Raft log.
func (e *elections) record(term uint64, cause command.Observation) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term == 0 || term <= e.term {
		return false
	}
	e.term = term
	// Count only changes that longer Raft timeouts could have prevented, which excludes leadership
	// transfers, crashes and restarts.
	if cause == command.ObservedSilence || cause == command.ObservedStepDown {
		e.forgetOld()
		e.timeouts = append(e.timeouts, time.Now())
	}
	return true
}

// recentTimeouts returns how many leader changes were caused by timeouts within
// wire.ElectionWindow, for wire.RaftPeer.Elections.
func (e *elections) recentTimeouts() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgetOld()
	return len(e.timeouts)
}

func (e *elections) forgetOld() {
	e.timeouts = slices.DeleteFunc(e.timeouts, func(at time.Time) bool { return time.Since(at) > wire.ElectionWindow })
}

// decoded is called for each Raft log entry. It passes the entry to the journal (the readable
// history of the log) and counts leader changes. It runs on the state machine's goroutine and must
// not block.
func (c *Controller) decoded(entry command.Entry, commands []command.Command) {
	c.journal.Decoded(entry, commands)
	if len(commands) != 1 { // a new leader's first command is never batched with others
		return
	}
	begin, ok := commands[0].Body.(*command.EpochBegin)
	if ok && begin.Failover != nil && c.elections.record(entry.Term, begin.Failover.Observed) {
		c.metrics.leaderChanges.Count(string(begin.Failover.Observed))
	}
}
