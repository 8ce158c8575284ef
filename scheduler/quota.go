package scheduler

import (
	"slices"
	"strings"

	"rcd/internal/defect"
	"rcd/model"
)

// users contains the users with a quota, and those for whom a device was paused.
type users struct {
	quotas []*model.Quota
	known  map[string]*user // never iterated
}

// user is a submitter with classes of its own.
type user struct {
	name    string
	quota   int64
	used    int64    // devices under live leases
	classes []*class // with queued jobs
	limit   *limit   // nil without a hard limit
}

func newUsers(quotas []*model.Quota) users { return users{quotas: quotas, known: map[string]*user{}} }

// of returns a submitter, or nil if it has no classes of its own.
func (u *users) of(name string) *user {
	if len(u.quotas) == 0 {
		return u.known[name]
	}
	known, ok := u.known[name]
	if !ok {
		quota, soft := quotaOf(u.quotas, name)
		hard := quotaWith(u.quotas, name, hasMax)
		if soft || hard != nil {
			known = &user{name: name, quota: quota}
		}
		if hard != nil {
			known.limit = &limit{max: hard.Max}
			if defect.Max {
				known.limit.max++
			}
		}
		u.known[name] = known
	}
	return known
}

func (u *user) text() string {
	if u == nil {
		return ""
	}
	return u.name
}

func (u *user) add(c *class) {
	if u != nil {
		u.classes = append(u.classes, c)
	}
}

func (u *user) drop(c *class) {
	if u != nil {
		u.classes = slices.DeleteFunc(u.classes, func(other *class) bool { return other == c })
	}
}

// Use adds devices to those that a party holds under live leases, or subtracts them. See PartyOn.
func (s *Scheduler) Use(name string, devices int) {
	if o := s.turns.owner(name); o != nil {
		o.Devices += int64(devices)
		s.reserve.reordered = true
		s.turns.update(o)
	}
	if user, _ := UserOf(name); user != name {
		return // slots and preemptible jobs count for no quota
	}
	u := s.users.of(name)
	if u == nil {
		return
	}
	u.used += int64(devices)
	s.reserve.reordered = s.reserve.reordered || s.reserve.over
	for _, c := range u.classes {
		if devices < 0 {
			s.recheck(c) // it may be within the quota again
		}
		s.reserve.stale = s.reserve.stale || c.needs.devices() > 1
	}
}

// Exceeds reports whether a job with this many devices is over the quota of a user who holds some. With
// largeJobs, a user who holds none can start one job of any size, unless the quota is 0. Otherwise the
// single devices of other users, each within the quota, would always come first.
func Exceeds(quota, held, devices int64, largeJobs bool) bool {
	return devices > 0 && held+devices > quota && (!largeJobs || held > 0 || quota == 0)
}

// over reports whether the next job of a class would exceed the quota of its submitter.
func (s *Scheduler) over(c *class) bool {
	return c.user != nil && Exceeds(c.user.quota, c.user.used, int64(c.needs.counted()), s.LargeJobs)
}

// excess returns by how many devices the next job of a class that is over its quota exceeds it.
func (c *class) excess() int64 { return c.user.used + int64(c.needs.counted()) - c.user.quota }

// quotaOf returns the soft quota of a user, or unlimited. quotas is sorted by user.
func quotaOf(quotas []*model.Quota, user string) (devices int64, ok bool) {
	if q := quotaWith(quotas, user, func(q *model.Quota) bool { return !q.NoDevices }); q != nil {
		return q.Devices, true
	}
	return unlimited, false
}

func hasMax(q *model.Quota) bool { return q.HasMax }

// quotaWith returns the row of a user if it has a value, else that of every user if that has it, or nil.
func quotaWith(quotas []*model.Quota, user string, has func(*model.Quota) bool) *model.Quota {
	for _, name := range [...]string{user, model.EveryUser} {
		i, found := slices.BinarySearchFunc(quotas, name, func(q *model.Quota, name string) int { return strings.Compare(q.User, name) })
		if found && has(quotas[i]) {
			return quotas[i]
		}
	}
	return nil
}
