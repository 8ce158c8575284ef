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

// recordAction writes an audit record for an action that does not change the replicated state, such
// as deleting files on a host. It writes at most one per caller and id. The action must proceed
// even if this fails, because a full disk can delay the Raft log entry and older controllers cannot
// decode it. A failure is logged as a warning.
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
	index, next uint64 // the page covers Raft log indexes in [index, next)
	since       time.Time
	who         string // "" matches all users
}

// withRecords merges the lease table's audit records into the changes that were read from the log.
// If a command appears in both, the audit record wins, so that all controllers give the same
// response no matter how much of the log each has retained.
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
			continue // cannot happen: the lease table encoded this command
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
	// Sort stably, because records restored from a lost cluster all have index 0.
	slices.SortStableFunc(changes, func(a, b wire.Change) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Position, b.Position))
	})
	return changes
}
