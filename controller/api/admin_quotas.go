package api

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// setQuota sets or removes a user's two GPU limits: the quota, above which the user moves back in
// the queue, and the hard limit, which cannot be exceeded.
func (s *server) setQuota(ctx context.Context, c *call, in wire.QuotaChange) (any, error) {
	quotaConflict := in.Devices != nil && in.UnsetDevices
	limitConflict := in.Max != nil && in.UnsetMax
	if quotaConflict || limitConflict {
		return nil, badRequest("the request sets and removes the same value; send only one of the two")
	}
	body := &command.QuotaSet{User: in.User, MaxOff: in.UnsetMax}
	if in.Max != nil {
		body.SetMax, body.Max = true, *in.Max
	}
	changesMax := body.SetMax || body.MaxOff
	switch {
	case in.Devices != nil:
		body.Devices = *in.Devices
	case changesMax && !in.UnsetDevices:
		body.KeepDevices = true
	default:
		body.Off = true
	}
	if changesMax {
		if _, err := s.viewWithGroups(ctx, "hard limits"); err != nil {
			return nil, err
		}
	}
	_, err := s.propose(ctx, c, body)
	return nil, err
}

func (v *view) listQuotas(*http.Request, auth.Identity) (any, error) {
	rows := map[string]wire.Quota{}
	for _, q := range v.Quotas() {
		var row wire.Quota
		if !q.NoDevices {
			row.Devices = &q.Devices
		}
		if q.HasMax {
			row.Max = &q.Max
		}
		rows[q.User] = row
	}
	for _, l := range v.Leases() {
		if l.Preemptible || slices.ContainsFunc(l.Devices, model.IsSlot) {
			continue
		}
		row := rows[l.Holder]
		row.InUse += int64(len(l.Devices))
		rows[l.Holder] = row
	}
	counted := v.Counted()
	for user := range counted { // adds users who run nothing, but have GPUs set aside for a queued job
		if _, listed := rows[user]; !listed {
			rows[user] = wire.Quota{}
		}
	}
	out := make([]wire.Quota, 0, len(rows))
	for _, user := range slices.Sorted(maps.Keys(rows)) {
		row := rows[user]
		row.User = user
		if _, limited := v.HardLimit(user); limited && user != model.EveryUser {
			row.Counted = new(counted[user])
		}
		out = append(out, row)
	}
	return out, nil
}
