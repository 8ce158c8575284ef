// Package audit records whether the replicated state machine accepted or rejected recent commands.
// An audit needs these decisions because the Raft log contains only the commands.
//
// If a decision was dropped to save memory, or predates the Raft snapshot that the controller
// started from, the package reports it as unknown rather than guessing.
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

// maxDecisions limits how many rejected or duplicate commands are remembered. Each takes about 50
// bytes. Accepted commands are not stored.
const maxDecisions = 16384

// Decisions records whether the replicated state machine accepted or rejected recent commands. The
// audit log needs this because the Raft log contains only the commands, not their outcomes. Each
// controller records outcomes as it applies entries, so it has none from before the snapshot that
// it started from. All methods may be called concurrently.
type Decisions struct {
	mu    sync.Mutex // guards the fields below
	known uint64     // first index from which all decisions are known
	last  uint64     // index of the last applied entry with commands
	other []decision // all decisions except wire.DecisionAccepted, in log order
}

// decision is the outcome of one command. index is the Raft log entry that contains the command,
// and position is the command's place within that entry.
type decision struct {
	index    uint64
	position int
	text     string
}

func (d decision) compare(other decision) int {
	return cmp.Or(cmp.Compare(d.index, other.index), cmp.Compare(d.position, other.position))
}

// Applied records the outcome of each command in the Raft log entry at index.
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
		drop := len(d.other) - maxDecisions*7/8 // drop in batches, so that copying is rare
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

// About returns whether the command at a position in Raft log entry index was accepted or rejected,
// or "" if that is not known.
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

// LastApplied returns the index of the last applied Raft log entry that contained commands.
func LastApplied(d *Decisions) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last
}

// Known returns the first Raft log index from which the outcome of every command is known.
func Known(d *Decisions) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known
}
