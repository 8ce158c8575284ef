package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"rcd/api/internal/auth"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// recordAction adds an action that takes effect outside the lease table to the audit log, once for
// each caller and id. The action must not depend on it: a full disk can delay the entry, and older
// controllers cannot decode it. A missing record is therefore reported in this controller's log.
func (s *server) recordAction(ctx context.Context, c *call, id string, body any) error {
	table := auth.Table(s.Access)
	request := command.Request{Scope: c.request().Scope, ID: storedRequestID("a:", id)}
	if table.RequestFor(request.Scope, request.ID) != nil {
		return nil
	}
	err := errOldControllers
	if table.FeatureLevel() >= command.Level(body) {
		ctx, cancel := context.WithTimeout(ctx, recordWithin)
		defer cancel()
		_, err = s.proposeBoth(ctx, c, request, command.Request{}, body)
	}
	if err != nil {
		s.Logger.Warn("an action is missing from the audit log", "action", changeText(body, ""), "by", c.who.Name, "role", c.who.Role, "err", err)
	}
	return err
}

var errOldControllers = errors.New("the cluster's feature level is too low; upgrade all controllers")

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
