package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// setQuota sets or removes the soft quota and the hard limit of a user.
func (s *server) setQuota(ctx context.Context, c *call, in wire.QuotaChange) (any, error) {
	if in.Devices != nil && in.UnsetDevices || in.Max != nil && in.UnsetMax {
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

func (v *view) listQuotas(*http.Request, Identity) (any, error) {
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
	for user := range counted { // a user may only have claims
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

// maxLimitWaits limits the jobs of one list whose reasons are computed. Each costs a scan of the devices.
const maxLimitWaits = 100

// limitWaits finds the jobs of a list that wait for a hard limit. The zero value is ready for use.
type limitWaits struct {
	counted map[string]int64
	reached map[string]bool // by user: an earlier job waits for the limit, and can hold back later ones
	known   map[limitShape]bool
}

// limitShape is what jobs of one user have in common that wait for the limit alike.
type limitShape struct {
	user, selector, pinned string
	perHost, hosts         int
	service, behind        bool
}

// includes reports whether a queued job waits for its owner's hard limit. Call it in the order of the queue.
func (w *limitWaits) includes(v *view, j *model.Job) bool {
	most, limited := v.HardLimit(j.Submitter)
	if !limited || j.Preemptible || j.NoGPU || j.Gates != 0 {
		return false
	}
	if w.known == nil {
		*w = limitWaits{counted: v.Counted(), reached: map[string]bool{}, known: map[limitShape]bool{}}
		if r := v.Reservation(); r != nil && r.Promise {
			w.counted[v.Job(r.Job).Submitter] += int64(len(r.Devices)) // at most these count
		}
	}
	shape := limitShape{
		user: j.Submitter, selector: j.Selector, pinned: j.Pinned, perHost: max(j.PerHost(), len(j.PinnedDevices())), hosts: int(max(j.Hosts, 1)),
		service: j.Serves != nil, behind: w.reached[j.Submitter],
	}
	if !shape.behind && w.counted[j.Submitter]+int64(shape.hosts*shape.perHost) <= most {
		return false
	}
	waits, known := w.known[shape]
	if !known && len(w.known) < maxLimitWaits {
		waits = slices.ContainsFunc(v.WaitingAt(j.Number, v.now.UnixMilli()), func(r fsm.WaitReason) bool { return r.Code == fsm.WaitLimit })
		w.known[shape], w.reached[j.Submitter] = waits, waits || shape.behind
	}
	return waits
}

// quotaText describes a command in words.
func quotaText(b *command.QuotaSet) string {
	user := b.User
	if user == model.EveryUser {
		user = "every user"
	}
	var parts []string
	switch {
	case b.KeepDevices:
	case b.Off:
		parts = append(parts, "removed the quota of "+user)
	default:
		parts = append(parts, "set the quota of "+user+" to "+textfmt.Count(int(b.Devices), "device"))
	}
	switch {
	case b.MaxOff:
		parts = append(parts, "removed the hard limit of "+user)
	case b.SetMax:
		parts = append(parts, "set the hard limit of "+user+" to "+textfmt.Count(int(b.Max), "device"))
	}
	return strings.Join(parts, ", and ")
}

// limitTarget describes a command that changes a hard limit, for the audit.
func limitTarget(b *command.QuotaSet) string {
	text := shown("User", reflect.ValueOf(b.User))
	switch {
	case b.KeepDevices:
	case b.Off:
		text += " devices=off"
	default:
		text += fmt.Sprintf(" devices=%d", b.Devices)
	}
	if b.MaxOff {
		return text + " max=off"
	}
	return text + fmt.Sprintf(" max=%d", b.Max)
}
