package scheduler

import (
	"maps"
	"slices"

	"rcd/model"
)

// A hard limit is the most common devices that a user can have. It reaches the rest of a pass as one number for
// each band: how many of the hosts of its first job must be the owner's own (band.own). That is 0 within the
// limit, and all of them at the limit. Only rows of feature level 5 have a limit, so these rules need no switch.

// Charge says for whom a device counts. The zero value is no user.
type Charge struct {
	User string
	// Service and Job are set for the job of a service. Of the jobs of one service, only the largest counts.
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
func (t *Tally) OfService(name string) (devices int64) {
	for _, j := range t.services {
		if j.Service == name {
			devices = max(devices, j.devices)
		}
	}
	return devices
}

// limit is the state of a user with a hard limit.
type limit struct {
	Tally
	max   int64
	stale bool // listed in limits.stale
}

// limits is the state of all hard limits.
type limits struct {
	exist   bool
	charges map[string]Charge // only those of users with a limit; never iterated
	stale   []*user           // users whose bands must be computed again
	version uint64            // reservation.version at the last update
	promise promisedDevices
	first   map[string]Order // see FirstAtLimit; replaced as a whole, and never iterated
}

// promisedDevices are the common devices of the promise, which count as held. The zero value is none.
type promisedDevices struct {
	user    *user
	service string
	devices int64
}

// HasLimits reports whether a user has a hard limit. Otherwise Charge has no effect.
func (s *Scheduler) HasLimits() bool { return s.limits.exist }

// Charge sets for whom a device counts: the holder of its lease, or else the owner of its claim. key is its ID,
// or any other text to count one more.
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
		room -= max(p.devices-l.OfService(p.service), 0)
	}
	return max(room, 0) + s.countedFor(c)
}

// countedFor returns the devices that count already, and that the next job of a class would replace.
func (s *Scheduler) countedFor(c *class) (devices int64) {
	if c.needs.service != "" {
		return c.user.limit.OfService(c.needs.service)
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
	return hosts - int(min(room/int64(perHost), int64(hosts)))
}

func ownFor(n needs, room int64) int { return OwnHostsNeeded(n.hosts, n.perHost, room) }

// ownNeeded returns band.own for a job of a class at a place.
func (s *Scheduler) ownNeeded(c *class, job Order) int {
	switch {
	case !c.isLimited():
		return 0
	case s.isHeldBack(c, job):
		return c.needs.hosts
	}
	return ownFor(c.needs, s.roomOf(c))
}

// isHeldBack reports whether a job must leave the room to an earlier one of its owner.
func (s *Scheduler) isHeldBack(c *class, job Order) bool {
	first, exists := s.limits.first[c.user.name]
	exempt := c.needs.service != "" || c.needs.role == claimant || c.needs.promised
	return !exempt && exists && first.Less(job)
}

// firstAtLimit returns the place for FirstAtLimit, or the zero one. A job that its owner's services leave too little room would
// hold back the others for ever. A job with one device waits only if there is no room for any.
func (s *Scheduler) firstAtLimit(u *user) (first Order) {
	for _, c := range u.classes {
		if !c.isLimited() || c.needs.role != ordinary || c.needs.devices() == 1 {
			continue
		}
		now := ownFor(c.needs, s.roomOf(c))
		atBest := ownFor(c.needs, max(u.limit.max-u.limit.InServices(), 0)+s.countedFor(c))
		for _, b := range c.bands {
			head := b.lanes[0].head
			if now == atBest || first.Number != 0 && first.Less(head) {
				continue
			}
			if s.examine(c, b); b.possible && atBest <= b.ownHosts && b.ownHosts < now {
				first = head
			}
		}
	}
	return first
}

// updateLimits computes band.own again for the users whose devices, jobs or possible hosts have changed.
func (s *Scheduler) updateLimits() {
	r := &s.reserve
	if s.limits.exist && s.limits.version != r.version {
		s.limits.version = r.version
		for _, c := range r.sets {
			s.limitChanged(c.user)
		}
	}
	for _, u := range s.limits.stale {
		u.limit.stale = false
		s.limits.setFirst(u.name, s.firstAtLimit(u))
		for _, c := range u.classes {
			for _, b := range c.bands {
				s.setOwn(c, b, s.ownNeeded(c, b.lanes[0].head)) // the jobs of a class with a user are in one lane
			}
		}
	}
	s.limits.stale = s.limits.stale[:0]
}

func (l *limits) setFirst(user string, job Order) {
	if l.first[user] == job {
		return
	}
	first := map[string]Order{}
	maps.Copy(first, l.first)
	first[user] = job
	if job.Number == 0 {
		delete(first, user)
	}
	l.first = first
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

// FirstAtLimit returns, for each user after the last pass, the place of the job that waits for the hard limit and
// holds back later ones. The map never changes.
func (s *Scheduler) FirstAtLimit() map[string]Order { return s.limits.first }

// Charges returns those of the users with a limit, by key. The caller must not modify the map.
func (s *Scheduler) Charges() map[string]Charge { return s.limits.charges }
