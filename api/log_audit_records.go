package api

import (
	"cmp"
	"slices"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// recordFilter selects the audit records of one page.
type recordFilter struct {
	index, next uint64 // the page has the entries from index to before next
	since       time.Time
	who         string // "": everyone
}

// withRecords merges the audit records of the lease table into the changes from the log. A record replaces the change
// of its command, so that all controllers show the same, whatever their logs still contain.
func withRecords(logged []wire.Change, view *fsm.View, f recordFilter) []wire.Change {
	type place struct {
		index    uint64
		position int
	}
	changes, recorded := []wire.Change{}, map[place]bool{}
	for _, row := range view.AuditRecords() {
		if row.Index < f.index || row.Index >= f.next {
			continue
		}
		cmd, err := command.Decode(row.Command)
		if err != nil {
			continue // impossible, because the lease table has encoded it
		}
		recorded[place{row.Index, row.Position}] = true
		cmd.Caller.Role = cmp.Or(cmd.Caller.Role, model.RoleController)
		at := time.UnixMilli(row.AtMS)
		change := changeOf(cmd, row.Index, row.Position, at, wire.DecisionAccepted)
		if !at.Before(f.since) && (f.who == "" || change.Who == f.who) {
			changes = append(changes, change)
		}
	}
	for _, change := range logged {
		if !recorded[place{change.Index, change.Position}] {
			changes = append(changes, change)
		}
	}
	// The records of a lost cluster all have the index 0, and keep their order.
	slices.SortStableFunc(changes, func(a, b wire.Change) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Position, b.Position))
	})
	return changes
}
