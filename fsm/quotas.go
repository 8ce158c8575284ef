package fsm

import (
	"cmp"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// The number of quotas is limited, because the lease table is in memory.
const (
	maxQuotas       = 1000
	maxQuotaDevices = 1_000_000
)

// quotaSet sets or removes the soft quota and the hard limit of one user.
func (t *txn) quotaSet(b *command.QuotaSet) outcome {
	old := t.quotas.get(b.User)
	none := model.Quota{User: b.User, NoDevices: true}
	was := *cmp.Or(old, &none)
	q := changedQuota(was, b)
	switch {
	case q.User == "" || badName(q.User):
		return reject(command.BadRequest, "the user of a quota needs 1 to %d bytes without control characters; use * for all users without a quota of their own", model.MaxNameBytes)
	case q == was && b.MaxOff && b.KeepDevices:
		return reject(command.NotFound, "user %q has no hard limit", short(q.User)).with(steps.ListQuotas)
	case q == was && (b.Off || old == nil) && !b.SetMax:
		return reject(command.NotFound, "user %q has no quota", short(q.User)).with(steps.ListQuotas)
	case q == none:
		t.quotas.remove(q.User)
	case q.Devices < 0 || q.Devices > maxQuotaDevices:
		return reject(command.BadRequest, "a quota cannot have %d devices; use 0 to %d", q.Devices, maxQuotaDevices)
	case q.Max < 0 || q.Max > maxQuotaDevices:
		return reject(command.BadRequest, "a hard limit cannot have %d devices; use 0 to %d", q.Max, maxQuotaDevices)
	case old == nil && t.quotas.len() >= maxQuotas:
		return reject(command.LimitExceeded, "there are already %d quotas; remove some with rc quota unset, or set one for all users", maxQuotas)
	default:
		t.quotas.put(q)
	}
	t.noteRules()
	t.sched = newScheduler(t.View) // the next pass considers everything
	t.emit(command.Event{Kind: command.EventSettings})
	return outcome{}
}

func changedQuota(q model.Quota, b *command.QuotaSet) model.Quota {
	switch {
	case b.KeepDevices:
	case b.Off:
		q.Devices, q.NoDevices = 0, true
	default:
		q.Devices, q.NoDevices = b.Devices, false
	}
	switch {
	case b.MaxOff:
		q.Max, q.HasMax = 0, false
	case b.SetMax:
		q.Max, q.HasMax = b.Max, true
	}
	return q
}

// Quota returns how many devices a user can lease before jobs of other users have precedence. ok is
// false if there is no limit.
func (v *View) Quota(user string) (devices int64, ok bool) {
	for _, name := range [...]string{user, model.EveryUser} {
		if q := v.quotas.get(name); q != nil && !q.NoDevices {
			return q.Devices, true
		}
	}
	return 0, false
}

// HardLimit is Quota for the most common devices that a user can have.
func (v *View) HardLimit(user string) (devices int64, ok bool) {
	for _, name := range [...]string{user, model.EveryUser} {
		if q := v.quotas.get(name); q != nil && q.HasMax {
			return q.Max, true
		}
	}
	return 0, false
}

// Quotas returns the quotas by user. The caller owns the slice.
func (v *View) Quotas() []*model.Quota { return v.quotas.all() }
