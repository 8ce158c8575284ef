package scheduler

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"rcd/model"
)

// A hard limit caps the devices that a user occupies on unowned ("common") hosts. The rest of a
// pass sees the limit only through band.own: how many of the first job's hosts must belong to its
// user's groups. That number is 0 if the job fits within the limit, and the job's host count if no
// allowance remains. Hard limits exist only from feature level 5, so these rules need no
// compatibility switch.

// Charge identifies whose hard limit a device counts against. The zero value charges no one.
type Charge struct {
	User string
	// Service and Job are set for service jobs. While a service has two jobs, as during a restart,
	// only the larger job counts.
	Service string
	Job     uint64
}

// ChargeOf returns the charge for a non-preemptible job's devices on unowned hosts.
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

// Add adds devices to the tally under charge c. A negative number subtracts them.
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

// Devices returns the number of devices that count against the hard limit.
func (t *Tally) Devices() int64 { return t.plain + t.InServices() }

// InServices returns how many of the counted devices belong to services.
func (t *Tally) InServices() (devices int64) {
	for i, j := range t.services {
		if !slices.ContainsFunc(t.services[:i], func(other servingJob) bool { return other.Service == j.Service }) {
			devices += t.OfService(j.Service)
		}
	}
	return devices
}

// OfService returns how many of the counted devices belong to the named service.
func (t *Tally) OfService(name string) int64 {
	jobs, all, least := t.jobsOf(name)
	if jobs == 2 {
		return all - least
	}
	return all
}

// Replaced returns how many devices a service's next job can take without increasing Devices. The
// result is negative if the service already has two jobs, because a third makes all of them count.
func (t *Tally) Replaced(name string) int64 {
	switch jobs, _, least := t.jobsOf(name); jobs {
	case 1:
		return least
	case 2:
		return -least
	}
	return 0
}

// jobsOf returns a service's job count, its total devices, and its smallest job's devices.
func (t *Tally) jobsOf(service string) (jobs int, all, least int64) {
	for _, j := range t.services {
		if j.Service == service {
			jobs, all, least = jobs+1, all+j.devices, min(cmp.Or(least, j.devices), j.devices)
		}
	}
	return jobs, all, least
}

// NextInLine is a user's first job blocked by the hard limit. Allowance stays set aside for the job
// even once it is waiting only for devices. Otherwise, later jobs would use up the allowance
// whenever those devices are busy.
type NextInLine struct {
	Job     uint64
	Place   Order // jobs behind this place must leave room; a service precedes all jobs
	Devices int64 // devices needed on unowned hosts
}

// limit is the state of a user with a hard limit.
type limit struct {
	Tally
	max   int64
	next  NextInLine // zero if no job is next in line
	was   uint64     // next.Job at the end of the last pass
	stale bool       // listed in limits.stale
}

// limits is the state of all hard limits.
type limits struct {
	exist   bool
	charges map[string]Charge // by device key, for users with a limit; never iterated
	stale   []*user           // users whose band.own values need recomputing
	version uint64            // reservation.version at the last update
	promise promisedDevices
	moved   []*user               // users whose limit.next may differ from that of the last pass
	shown   map[string]NextInLine // see InLine; replaced as a whole, and never iterated
	jobs    []uint64              // sorted job numbers in shown; replaced as a whole
}

// promisedDevices counts the promise's devices on unowned hosts, which already count against the
// user's hard limit. The zero value counts none.
type promisedDevices struct {
	user    *user
	service string
	devices int64
}

// HasLimits reports whether any user has a hard limit. If none does, Charge has no effect.
func (s *Scheduler) HasLimits() bool { return s.limits.exist }

// Charge sets whose hard limit a device counts against. key is normally the device ID. Use a
// different key to charge the same device a second time.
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

// isLimited reports whether the class's jobs count against a hard limit.
func (c *class) isLimited() bool {
	return c.user.isLimited() && !c.needs.slot && c.needs.role != background
}

// limitChanged queues a user for updateLimits. u may be nil.
func (s *Scheduler) limitChanged(u *user) {
	if u.isLimited() && !u.limit.stale {
		u.limit.stale = true
		s.limits.stale = append(s.limits.stale, u)
	}
}

// Room returns how many devices j could take on unowned hosts within its user's hard limit,
// ignoring the next-in-line job. Devices that j would take over from its service's previous job
// count only once.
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

// countedFor returns how many already charged devices the class's next job would replace: those of
// its service's current job, or of its own claim.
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

// OwnHostsNeeded returns how many of a job's hosts must belong to its user's groups for the job to
// use at most room devices on unowned hosts.
func OwnHostsNeeded(hosts, perHost int, room int64) int {
	return hosts - int(min(max(room, 0)/int64(perHost), int64(hosts)))
}

func ownFor(n needs, room int64) int { return OwnHostsNeeded(n.hosts, n.perHost, room) }

// ownNeeded computes band.own for a job of class c at the given queue position.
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

// nextOf returns the user's next-in-line job, or the zero value. It skips jobs that cannot fit
// alongside the user's services, because they would block later jobs indefinitely.
func (s *Scheduler) nextOf(u *user) (next NextInLine) {
	for _, c := range u.classes {
		if !c.isLimited() || c.needs.role != ordinary || c.needs.promised {
			continue
		}
		// Count the group-owned hosts needed now, and once only services use the allowance.
		now := ownFor(c.needs, s.roomOf(c))
		atBest := ownFor(c.needs, max(u.limit.max-u.limit.InServices(), 0)+s.countedFor(c))
		for _, b := range c.bands {
			place := b.lanes[0].head // a single-user class has one lane per band
			if c.needs.service != "" {
				place.At = math.MinInt64
			}
			least := now
			// The job that was next in line stays eligible even if it now fits within the limit.
			if place.Number == u.limit.was && c.leadsItsStep(b) {
				least = c.needs.hosts
			}
			if least == atBest {
				continue
			}
			if next.Job != 0 && next.Place.Less(place) {
				continue
			}
			s.examine(c, b)
			if b.possible && atBest <= b.ownHosts && b.ownHosts < least {
				common := int64((c.needs.hosts - b.ownHosts) * c.needs.perHost)
				next = NextInLine{place.Number, place, max(common-s.countedFor(c), 0)}
			}
		}
	}
	return next
}

// leadsItsStep reports whether b's first job is also the first in its class with a time limit that
// rounds up to the same fixed step. A stored decision cannot rely on bands alone: they are also
// split at former device time limits, which a rebuilt scheduler does not know.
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

// updateLimits computes band.own again for the users whose devices, jobs or possible hosts have
// changed.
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

// settleLimits publishes the next-in-line jobs once no job can start. It copies the map and slice,
// because callers may still hold the previous ones.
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

// countPromise charges p against its user's hard limit, replacing the previous promise's charge.
func (s *Scheduler) countPromise(p promisedDevices) {
	if was := s.limits.promise; was != p {
		s.limits.promise = p
		s.limitChanged(was.user)
		s.limitChanged(p.user)
	}
}

// promisedOn returns the hard limit charge for promising these hosts to the reserving job.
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

// exceeds reports whether the hard limit rules out h, because the band's first job may use only its
// groups' hosts.
func (f *fleet) exceeds(c *class, b *band, h *host) bool {
	return b.own == c.needs.hosts && !f.owns(c, h)
}

// enoughWithinMax is like fleet.enough, but also applies the hard limit, assuming that the user
// occupies no other devices.
func (s *Scheduler) enoughWithinMax(c *class, counts func(slot int) bool) bool {
	f := &s.fleet
	if !c.isLimited() {
		return f.enough(c.needs, counts)
	}
	own := f.countHosts(c.needs, func(slot int) bool { return f.owns(c, f.slots[slot].host) && counts(slot) })
	return own >= ownFor(c.needs, c.user.limit.max) && f.enough(c.needs, counts)
}

// InLine returns the next-in-line jobs by user, as of the last pass. The returned map is immutable.
func (s *Scheduler) InLine() map[string]NextInLine { return s.limits.shown }

// JobsInLine returns the sorted numbers of the jobs in InLine. The returned slice is immutable.
func (s *Scheduler) JobsInLine() []uint64 { return s.limits.jobs }

// KeepInLine restores j as its user's next-in-line job in a rebuilt scheduler. Call it before the
// first pass.
func (s *Scheduler) KeepInLine(j *model.Job) {
	if u := s.users.of(j.Submitter); u.isLimited() {
		u.limit.was = j.Number
		s.limits.moved = append(s.limits.moved, u)
		s.limitChanged(u)
	}
}

// Charges returns the charges against users with hard limits, by key. The caller must not modify
// the map.
func (s *Scheduler) Charges() map[string]Charge { return s.limits.charges }
