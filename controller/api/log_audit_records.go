package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// recordAction adds an action to the audit log (rc audit) even though the action does not change
// the replicated state, such as deleting files on a host. body is the command that describes the
// action. Repeated calls with the same caller and id write only one record. Callers must perform
// the action even after an error, because a full disk can delay the Raft log entry and the
// feature level may be too low for it. Errors are also logged as warnings.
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
		s.Logger.Warn("an action is missing from the audit log", "action", logtext.ChangeText(body, ""), "by", c.who.Name, "role", c.who.Role, "err", err)
	}
	return err
}

var errOldControllers = errors.New("the cluster's feature level is too low; upgrade all controllers")

// recordFilter selects the audit records that belong on one page of the rc audit output.
type recordFilter struct {
	index, next uint64 // the page covers Raft log indexes in [index, next)
	since       time.Time
	who         string // "" matches all users
}

// withRecords merges two sources of audit data: logged, which was read from this controller's log
// history, and the audit records kept in the replicated state (view). If a command appears in both,
// the audit record wins, so that all controllers give the same response no matter how much of the
// log each has retained.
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
			continue // cannot happen: the state machine itself encoded row.Command
		}
		recorded[place{row.Index, row.Position}] = true
		cmd.Caller.Role = cmp.Or(cmd.Caller.Role, model.RoleController)
		at := time.UnixMilli(row.AtMS)
		change := logtext.ChangeOf(cmd, row.Index, row.Position, at, wire.DecisionAccepted)
		if !at.Before(f.since) && (f.who == "" || change.Who == f.who) {
			changes = append(changes, change)
		}
	}
	for _, change := range logged {
		if !recorded[place{change.Index, change.Position}] {
			changes = append(changes, change)
		}
	}
	// The sort must be stable: records restored from another cluster's backup all have index 0, and
	// must keep their order.
	slices.SortStableFunc(changes, func(a, b wire.Change) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Position, b.Position))
	})
	return changes
}
