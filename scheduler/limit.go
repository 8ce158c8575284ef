package scheduler

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"rcd/model"
)

// A hard limit is the most common devices that a user can have. It reaches the rest of a pass as one number for
// each band: how many of the hosts of its first job must be the owner's own (band.own). That is 0 within the
// limit, and all of them at the limit. Only rows of feature level 5 have a limit, so these rules need no switch.

// Charge is the user for whom a device counts. The zero value is no user.
type Charge struct {
	User string
	// Service and Job are set for the job of a service. While a service has two jobs, only the larger counts.
	Service string
	Job     uint64
}

// ChargeOf returns the charge for the common devices of a job that is not preemptible.
func ChargeOf(j *model.Job) Charge {
	if j.Serves == nil {
		return Charge{User: j.Submitter}
	}
	return Charge{j.Submitter, j.Serves.Service, j.Number}
}

// Tally adds up the charges of one user. The zero value has none.
type Tally struct {
	plain    int64
	services []servingJob // a user has few
}

type servingJob struct {
	Charge
	devices int64
}

// Add adds devices with a charge, or subtracts them.
func (t *Tally) Add(c Charge, devices int64) {
	if c.Service == "" {
		t.plain += devices
		return
	}
	i := slices.IndexFunc(t.services, func(j servingJob) bool { return j.Charge == c })
	if i < 0 {
		i, t.services = len(t.services), append(t.services, servingJob{Charge: c})
	}
	if t.services[i].devices += devices; t.services[i].devices == 0 {
		t.services = slices.Delete(t.services, i, i+1)
	}
}

// Clone returns a copy.
func (t *Tally) Clone() *Tally { return &Tally{t.plain, slices.Clone(t.services)} }

// Devices returns the number of devices that count.
func (t *Tally) Devices() int64 { return t.plain + t.InServices() }

// InServices returns the part of Devices that services have.
func (t *Tally) InServices() (devices int64) {
	for i, j := range t.services {
		if !slices.ContainsFunc(t.services[:i], func(other servingJob) bool { return other.Service == j.Service }) {
			devices += t.OfService(j.Service)
		}
	}
	return devices
}

// OfService returns the part of Devices that one service has.
func (t *Tally) OfService(name string) int64 {
	jobs, all, least := t.jobsOf(name)
	if jobs == 2 {
		return all - least
	}
	return all
}

// Replaced returns how many devices the next job of a service can get without adding to Devices. It is negative if
// that job would be the third, so that all count.
func (t *Tally) Replaced(name string) int64 {
	switch jobs, _, least := t.jobsOf(name); jobs {
	case 1:
		return least
	case 2:
		return -least
	}
	return 0
}

// jobsOf returns the number of jobs of a service, their devices, and those of the smallest.
func (t *Tally) jobsOf(service string) (jobs int, all, least int64) {
	for _, j := range t.services {
		if j.Service == service {
			jobs, all, least = jobs+1, all+j.devices, min(cmp.Or(least, j.devices), j.devices)
		}
	}
	return jobs, all, least
}

// NextInLine is the first job of a user that waits for the hard limit. It keeps room for itself from then on, also
// while it waits for devices: otherwise later jobs would take the room whenever those are busy.
type NextInLine struct {
	Job     uint64
	Place   Order // it holds back the jobs behind this; for a service, all
	Devices int64 // the common ones that it needs
}

// limit is the state of a user with a hard limit.
type limit struct {
	Tally
	max   int64
	next  NextInLine // zero: none
	was   uint64     // its job after the last pass
	stale bool       // listed in limits.stale
}

// limits is the state of all hard limits.
type limits struct {
	exist   bool
	charges map[string]Charge // only those of users with a limit; never iterated
	stale   []*user           // users whose bands must be computed again
	version uint64            // reservation.version at the last update
	promise promisedDevices
	moved   []*user               // users whose limit.next may differ from that of the last pass
	shown   map[string]NextInLine // see InLine; replaced as a whole, and never iterated
	jobs    []uint64              // those of shown, sorted; replaced as a whole
}

// promisedDevices are the common devices of the promise, which count as held. The zero value is none.
type promisedDevices struct {
	user    *user
	service string
	devices int64
}

// HasLimits reports whether a user has a hard limit. Otherwise Charge has no effect.
func (s *Scheduler) HasLimits() bool { return s.limits.exist }

// Charge sets for whom a device counts. key is its ID, or any other text to count one more.
func (s *Scheduler) Charge(key string, c Charge) {
	if c.User == "" || !s.users.of(c.User).isLimited() {
		c = Charge{}
	}
	was := s.limits.charges[key]
	if was == c {
		return
	}
	delete(s.limits.charges, key)
	s.count(was, -1)
	s.count(c, 1)
	if c.User != "" {
		s.limits.charges[key] = c
	}
}

func (s *Scheduler) count(c Charge, devices int64) {
	if c.User != "" {
		u := s.users.of(c.User)
		u.limit.Add(c, devices)
		s.limitChanged(u)
	}
}

func (u *user) isLimited() bool { return u != nil && u.limit != nil }

// isLimited reports whether the jobs of a class count for a hard limit.
func (c *class) isLimited() bool {
	return c.user.isLimited() && !c.needs.slot && c.needs.role != background
}

// limitChanged makes updateLimits consider a user, who can be nil.
func (s *Scheduler) limitChanged(u *user) {
	if u.isLimited() && !u.limit.stale {
		u.limit.stale = true
		s.limits.stale = append(s.limits.stale, u)
	}
}

// Room returns how many common devices a job could get without exceeding the limit of its owner, whatever
// other jobs wait. It counts once what the job would take over from an earlier job of its service.
func (s *Scheduler) Room(j *model.Job) int64 {
	c := newClass(nil, s.classNeeds(j), s.users.of(j.Submitter))
	if !c.isLimited() {
		return unlimited
	}
	return s.roomOf(c)
}

func (s *Scheduler) roomOf(c *class) int64 {
	l := c.user.limit
	room := l.max - l.Devices()
	if p := s.limits.promise; p.user == c.user && !c.needs.promised {
		room -= max(p.devices-l.Replaced(p.service), 0)
	}
	return max(room, 0) + s.countedFor(c)
}

// countedFor returns the devices that count already, and that the next job of a class would replace.
func (s *Scheduler) countedFor(c *class) (devices int64) {
	if c.needs.service != "" && c.needs.role != claimant {
		return c.user.limit.Replaced(c.needs.service)
	}
	if j := s.claimants[c.needs.job]; j != nil {
		for _, id := range j.Claim {
			if s.limits.charges[id].User == c.user.name {
				devices++
			}
		}
	}
	return devices
}

// OwnHostsNeeded returns how many hosts of a job must be its owner's own, so that it gets at most room common devices.
func OwnHostsNeeded(hosts, perHost int, room int64) int {
	return hosts - int(min(max(room, 0)/int64(perHost), int64(hosts)))
}

func ownFor(n needs, room int64) int { return OwnHostsNeeded(n.hosts, n.perHost, room) }

// ownNeeded returns band.own for a job of a class at a place.
func (s *Scheduler) ownNeeded(c *class, job Order) int {
	if !c.isLimited() {
		return 0
	}
	room, next := s.roomOf(c), c.user.limit.next
	exempt := c.needs.service != "" || c.needs.role == claimant || c.needs.promised
	if !exempt && next.Place.Less(job) {
		room -= next.Devices
	}
	return ownFor(c.needs, room)
}

// nextOf returns limit.next. A job that its owner's services leave too little room would hold back the others permanently.
func (s *Scheduler) nextOf(u *user) (next NextInLine) {
	for _, c := range u.classes {
		if !c.isLimited() || c.needs.role != ordinary || c.needs.promised {
			continue
		}
		now := ownFor(c.needs, s.roomOf(c))
		atBest := ownFor(c.needs, max(u.limit.max-u.limit.InServices(), 0)+s.countedFor(c))
		for _, b := range c.bands {
			place := b.lanes[0].head // the jobs of a class with a user are in one lane
			if c.needs.service != "" {
				place.At = math.MinInt64
			}
			least := now
			if place.Number == u.limit.was && c.leadsItsStep(b) {
				least = c.needs.hosts
			}
			if least == atBest {
				continue
			}
			if next.Job != 0 && next.Place.Less(place) {
				continue
			}
			if s.examine(c, b); b.possible && atBest <= b.ownHosts && b.ownHosts < least {
				common := int64((c.needs.hosts - b.ownHosts) * c.needs.perHost)
				next = NextInLine{place.Number, place, max(common-s.countedFor(c), 0)}
			}
		}
	}
	return next
}

// leadsItsStep reports whether the first job of a band is also the first of its class with that step. Being first in
// the band is not enough for a stored decision: a restored scheduler lacks the edges of ceilings that no device has any more.
func (c *class) leadsItsStep(b *band) bool {
	return !slices.ContainsFunc(c.bands, func(other *band) bool {
		return roundUp(other.edge) == roundUp(b.edge) && other.lanes[0].head.Less(b.lanes[0].head)
	})
}

// limitsPending reports whether updateLimits or settleLimits has work.
func (s *Scheduler) limitsPending() bool {
	if len(s.limits.stale)+len(s.limits.moved) > 0 {
		return true
	}
	return s.limits.exist && s.limits.version != s.reserve.version
}

// updateLimits computes band.own again for the users whose devices, jobs or possible hosts have changed.
func (s *Scheduler) updateLimits() {
	if s.limits.exist && s.limits.version != s.reserve.version {
		s.limits.version = s.reserve.version
		changed := func(_ string, t *target) bool {
			for _, c := range t.classes {
				s.limitChanged(c.user)
			}
			return true
		}
		s.eachTarget(changed)
		s.pinned.Scan(changed)
	}
	for _, u := range s.limits.stale {
		u.limit.stale = false
		s.setNext(u, s.nextOf(u))
		for _, c := range u.classes {
			for _, b := range c.bands {
				s.setOwn(c, b, s.ownNeeded(c, b.lanes[0].head))
			}
		}
	}
	s.limits.stale = s.limits.stale[:0]
}

func (s *Scheduler) setNext(u *user, next NextInLine) {
	if u.limit.next != next {
		u.limit.next = next
		s.limits.moved = append(s.limits.moved, u)
	}
}

// settleLimits runs when no job can start.
func (s *Scheduler) settleLimits() {
	if len(s.limits.moved) == 0 {
		return
	}
	shown := map[string]NextInLine{}
	maps.Copy(shown, s.limits.shown)
	jobs := slices.Clone(s.limits.jobs)
	for _, u := range s.limits.moved {
		jobs = slices.DeleteFunc(jobs, func(job uint64) bool { return job == u.limit.was })
		delete(shown, u.name)
		if u.limit.was = u.limit.next.Job; u.limit.was != 0 {
			shown[u.name], jobs = u.limit.next, append(jobs, u.limit.was)
		}
	}
	slices.Sort(jobs)
	s.limits.shown, s.limits.jobs, s.limits.moved = shown, jobs, nil
}

func (s *Scheduler) setOwn(c *class, b *band, own int) {
	if own == b.own {
		return
	}
	if own < b.own {
		s.recheck(c)
	}
	b.own = own
	s.reserve.reordered = true
	s.reserve.stale = s.reserve.stale || c.needs.devices() > 1
}

// countPromise makes devices count as held instead of those of the last promise.
func (s *Scheduler) countPromise(p promisedDevices) {
	if was := s.limits.promise; was != p {
		s.limits.promise = p
		s.limitChanged(was.user)
		s.limitChanged(p.user)
	}
}

// promisedOn returns what counts if the job with the reservation gets some hosts.
func (s *Scheduler) promisedOn(hosts []*host) promisedDevices {
	c := s.reserve.class
	if !s.reserve.binds() || !c.isLimited() {
		return promisedDevices{}
	}
	p := promisedDevices{user: c.user, service: c.needs.service}
	for _, h := range hosts {
		if !s.fleet.owns(c, h) {
			p.devices += int64(c.needs.perHost)
		}
	}
	return p
}

// exceeds reports whether the limit keeps the first job of a band from a host altogether.
func (f *fleet) exceeds(c *class, b *band, h *host) bool {
	return b.own == c.needs.hosts && !f.owns(c, h)
}

// enoughWithinMax is fleet.enough for a job whose owner holds nothing else.
func (s *Scheduler) enoughWithinMax(c *class, counts func(slot int) bool) bool {
	f := &s.fleet
	if !c.isLimited() {
		return f.enough(c.needs, counts)
	}
	own := f.countHosts(c.needs, func(slot int) bool { return f.owns(c, f.slots[slot].host) && counts(slot) })
	return own >= ownFor(c.needs, c.user.limit.max) && f.enough(c.needs, counts)
}

// InLine returns the job of each user that has one, after the last pass. The map never changes.
func (s *Scheduler) InLine() map[string]NextInLine { return s.limits.shown }

// JobsInLine returns the sorted jobs of InLine. The slice never changes.
func (s *Scheduler) JobsInLine() []uint64 { return s.limits.jobs }

// KeepInLine continues after a pass that has left a job in InLine. Call it before the first pass.
func (s *Scheduler) KeepInLine(j *model.Job) {
	if u := s.users.of(j.Submitter); u.isLimited() {
		u.limit.was = j.Number
		s.limits.moved = append(s.limits.moved, u)
		s.limitChanged(u)
	}
}

// Charges returns those of the users with a limit, by key. The caller must not modify the map.
func (s *Scheduler) Charges() map[string]Charge { return s.limits.charges }
