package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"rcd/internal/sorted"
	"rcd/model"
)

// Three rules keep a job off devices that match its selector. From strongest to weakest:
//
//   - A job never uses a host that has refused it, lacks a required ability, pauses its submitter,
//     cannot fetch its files, or belongs to a group that does not admit it (bars).
//   - An array member avoids hosts on which its program or directory is missing, unless no other
//     in-service host could run it (shuns).
//   - A retried job returns to the host that failed only if it cannot start elsewhere now.
//
// Jobs with different restrictions use different classes of one target, so their selector is
// matched only once.

// restriction describes which hosts a class's jobs must avoid. The zero value restricts nothing.
type restriction struct {
	abilities model.Ability
	refused   string // hosts that refused the job, each enclosed in separators
	paused    bool   // model.Job.PausedForFileServer
	pausable  bool   // model.Job.Pausable
	array     uint64 // a key of Scheduler.shunned, or 0
	failed    string // model.Job.FailedHost
	source    string // model.Job.FetchFrom; see fetch.go
	groups    string // a byte for each group, which is 1 if the owner is a member; see groups.go
	borrows   bool   // model.JobSpec.MayBorrow, if there are groups
}

// separator is not part of the name of any host.
const separator = "\x00"

func (a restriction) compare(b restriction) int {
	if a == b {
		return 0
	}
	return cmp.Or(cmp.Compare(a.abilities, b.abilities), cmp.Compare(a.refused, b.refused), cmp.Compare(a.array, b.array),
		cmp.Compare(a.failed, b.failed), cmp.Compare(a.source, b.source), cmp.Compare(a.groups, b.groups), compareBools(a.borrows, b.borrows),
		compareBools(a.paused, b.paused), compareBools(a.pausable, b.pausable))
}

// classNeeds returns the needs that determine j's class. It extends needsOf with the fields that
// depend on the scheduler's switches and state.
func (s *Scheduler) classNeeds(j *model.Job) needs {
	n := needsOf(j)
	if s.Promises && n.role.competes() {
		n.priority, n.large = s.priorityOf(j), s.isLarge(j)
		n.promised = j.Number == s.promised && n.role == ordinary && n.devices() > 1
	}
	if s.Invisible && n.role == claimant {
		n.job = j.Number
	}
	if j.Serves != nil && s.users.of(j.Submitter).isLimited() {
		n.service = j.Serves.Service
	}
	n.only.source = j.FetchFrom()
	s.fleet.groups.restrict(&n.only, j)
	s.classTiers(&n, YieldsWhenIdle(j), j.NoWait)
	if !s.Abilities {
		return n
	}
	n.only.abilities, n.only.failed = j.Needs(), j.FailedHost
	n.only.paused = s.FileServers && j.PausedForFileServer()
	n.only.pausable = s.PausesUsers && j.Pausable()
	for _, r := range j.RefusedBy {
		n.only.refused += separator + r.Host + separator
	}
	if _, ok := s.shunned.Get(j.Array); ok && j.InArray() {
		n.only.array = j.Array
	}
	return n
}

// SameRestriction reports whether two rows of a job avoid the same hosts.
func SameRestriction(a, b *model.Job) bool {
	return a.FailedHost == b.FailedHost && slices.EqualFunc(a.RefusedBy, b.RefusedBy, func(x, y model.HostRefusal) bool { return x.Host == y.Host })
}

// pauseUsers records which users a device's host pauses. Only these users get classes of their own,
// so that the queue has no extra classes until a host pauses somebody.
func (s *Scheduler) pauseUsers(slot int) {
	if !s.PausesUsers {
		return
	}
	d := &s.fleet.slots[slot]
	d.pausedUsers = d.device.PausedUsers()
	for _, name := range d.pausedUsers {
		s.separate(name)
	}
}

// bars reports whether the class's restriction rules out a device, even as a last resort.
func (f *fleet) bars(c *class, slot int) bool {
	d, only := &f.slots[slot], &c.needs.only
	if only.pausable && c.user != nil && slices.Contains(d.pausedUsers, c.user.name) {
		return true
	}
	if only.source != "" && !d.fetches {
		return true
	}
	if f.groups.access(only, d.host) == model.AccessNone {
		return true
	}
	if only.paused || only.abilities&d.lacks != 0 {
		return true
	}
	return only.isRefusedBy(d.device.Host)
}

func (a *restriction) isRefusedBy(host string) bool {
	return a.refused != "" && strings.Contains(a.refused, separator+host+separator)
}

// shuns reports whether the band's jobs skip a device because their array avoids its host and has
// an alternative.
func (s *Scheduler) shuns(c *class, b *band, slot int) bool {
	return c.needs.only.array != 0 && s.isShunned(c, slot) && s.hasOtherHost(c, b)
}

func (s *Scheduler) isShunned(c *class, slot int) bool {
	hosts, _ := s.shunned.Get(c.needs.only.array)
	_, found := slices.BinarySearch(hosts, s.fleet.slots[slot].device.Host)
	return found
}

// hasOtherHost reports whether the band's array avoids some hosts and could run without them,
// assuming that every in-service device were free.
func (s *Scheduler) hasOtherHost(c *class, b *band) bool {
	if c.needs.only.array == 0 || c.target.pinned != nil {
		return false
	}
	if b.otherVersion != s.reserve.version {
		other := func(slot int) bool {
			return s.suits(c, b, slot) && !s.fleet.bars(c, slot) && !s.isShunned(c, slot)
		}
		b.other, b.otherVersion = s.enoughWithinMax(c, other), s.reserve.version
	}
	return b.other
}

// Shun sets the hosts that an array's members avoid. hosts must be sorted. members must return at
// least the members that were added to the scheduler, and may be nil if there are none. It is
// called only when the host list becomes empty or non-empty.
func (s *Scheduler) Shun(array uint64, hosts []string, members func() []*model.Job) {
	was, _ := s.shunned.Get(array)
	if slices.Equal(was, hosts) {
		return
	}
	var moved []*model.Job
	if members != nil && (len(was) == 0 || len(hosts) == 0) {
		moved = slices.DeleteFunc(members(), func(j *model.Job) bool { return !Considers(j) })
	}
	// Look up the current classes first, because classOf depends on s.shunned.
	from := make([]*class, len(moved))
	for i, j := range moved {
		from[i], _ = s.classOf(j)
	}
	if len(hosts) == 0 {
		s.shunned.Delete(array)
	} else {
		s.shunned.Set(array, hosts)
	}
	for i, j := range moved {
		p, to := s.placeOf(j), from[i].target.classFor(s.classNeeds(j), from[i].user)
		from[i].remove(p, s.bandEdge(p.runtime))
		to.add(p, s.bandEdge(p.runtime))
		s.shrunk(from[i])
		if at := slices.Index(s.claiming, from[i]); at >= 0 {
			s.claiming[at] = to
		}
		s.queueChanged(to)
		s.recheck(to)
	}
	s.reserve.poolChanged()
	for _, h := range s.fleet.eachHost {
		s.reserve.hostChanged(h)
	}
	s.Recheck()
}

// noteShunned makes the next pass reconsider the hosts that arrays avoid, because the last
// alternative may have gone out of service.
func (s *Scheduler) noteShunned() {
	for _, hosts := range sorted.MapTree(s.shunned).Scan {
		for _, name := range hosts {
			s.noteHost(name)
			s.noteHost(name + slotsSuffix)
		}
	}
}

func (s *Scheduler) noteHost(name string) {
	if h, ok := s.fleet.hosts.Get(name); ok {
		for _, slot := range h.slots {
			s.noteFree(slot)
		}
	}
}

// excludes reports whether a restriction keeps a job from a device now.
func (s *Scheduler) excludes(r *request, slot int) bool {
	if r.except != "" && r.except == s.fleet.slots[slot].device.Host {
		return true
	}
	if r.source != "" && !s.fleet.suitsSource(r, slot) {
		return true
	}
	return s.fleet.bars(r.class, slot) || s.shuns(r.class, r.band, slot)
}
