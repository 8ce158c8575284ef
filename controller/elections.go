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
	// term is that of the last change, or at first that of the first leader. Earlier epochs are replayed
	// from the log. 0: there was no leader yet.
	term     uint64
	timeouts []time.Time // of the changes after a timeout, oldest first
}

// begin records the term of a leader, if it is the first.
func (e *elections) begin(term uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term == 0 {
		e.term = term
	}
}

// record stores the change that began a term, and reports whether it is a new one.
func (e *elections) record(term uint64, cause command.Observation) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term == 0 || term <= e.term {
		return false
	}
	e.term = term
	// Longer Raft timeouts would not have prevented a transfer, a crash or a restart.
	if cause == command.ObservedSilence || cause == command.ObservedStepDown {
		e.forgetOld()
		e.timeouts = append(e.timeouts, time.Now())
	}
	return true
}

// recentTimeouts returns wire.RaftPeer.Elections.
func (e *elections) recentTimeouts() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgetOld()
	return len(e.timeouts)
}

func (e *elections) forgetOld() {
	e.timeouts = slices.DeleteFunc(e.timeouts, func(at time.Time) bool { return time.Since(at) > wire.ElectionWindow })
}

// decoded is called for each entry by the goroutine of the state machine, and must not block.
func (c *Controller) decoded(entry command.Entry, commands []command.Command) {
	c.journal.Decoded(entry, commands)
	if len(commands) != 1 { // epoch.begin has an entry of its own
		return
	}
	begin, ok := commands[0].Body.(*command.EpochBegin)
	if ok && begin.Failover != nil && c.elections.record(entry.Term, begin.Failover.Observed) {
		c.metrics.leaderChanges.Count(string(begin.Failover.Observed))
	}
}
