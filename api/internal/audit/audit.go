// Package audit records whether the replicated state machine accepted or rejected recent commands.
// An audit needs these decisions because the Raft log contains only the commands.
//
// The package never guesses. A decision that was evicted or predates a snapshot is reported as
// unknown.
//
// Start with Decisions. That type is exported as api.Decisions, so internal operations are
// functions rather than methods, to keep them out of the public API.
package audit

import (
	"cmp"
	"slices"
	"sync"

	"rcd/fsm/command"
	"rcd/wire"
)

// maxDecisions limits the remembered decisions other than "accepted". Each needs about 50 bytes.
const maxDecisions = 16384

// Decisions contains how the lease table decided about recent commands, for audits. The log only
// contains the commands. Each controller records the decisions while it applies entries, so they
// begin after the snapshot that it started from. Its methods may be called concurrently.
type Decisions struct {
	mu    sync.Mutex // guards the fields below
	known uint64     // the decisions from this index on are known
	last  uint64     // index of the last applied entry with commands
	other []decision // that are not wire.DecisionAccepted, in the order of the log
}

// decision is the decision about the command at a position of an entry.
type decision struct {
	index    uint64
	position int
	text     string
}

func (d decision) compare(other decision) int {
	return cmp.Or(cmp.Compare(d.index, other.index), cmp.Compare(d.position, other.position))
}

// Applied records the results of an entry.
func (d *Decisions) Applied(index uint64, results []command.Result) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = index
	for i, r := range results {
		switch {
		case r.Repeat:
			d.other = append(d.other, decision{index, i, wire.DecisionRepeated})
		case r.Code != command.OK:
			d.other = append(d.other, decision{index, i, string(r.Code)})
		}
	}
	if len(d.other) > maxDecisions {
		drop := len(d.other) - maxDecisions*7/8 // a batch, so that the others are rarely moved
		d.known = d.other[drop-1].index + 1
		d.other = slices.Clone(d.other[drop:])
	}
}

// Restored forgets all decisions, because the state at index was restored from a snapshot.
func (d *Decisions) Restored(index uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.known, d.last, d.other = index+1, index, nil
}

// About returns the decision about a command, or "" if it is not known.
func About(d *Decisions, index uint64, position int) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if index < d.known {
		return ""
	}
	at, found := slices.BinarySearchFunc(d.other, decision{index: index, position: position}, decision.compare)
	if found {
		return d.other[at].text
	}
	return wire.DecisionAccepted
}

// LastApplied returns the index of the last applied entry with commands.
func LastApplied(d *Decisions) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last
}

// Known returns the first index from which on all decisions are known.
func Known(d *Decisions) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known
}
