package scheduler

import (
	"iter"
	"slices"

	"rcd/model"
)

// With Scheduler.Further, jobs that need unrelated hardware can hold additional reservations. A job
// qualifies only if it can use none of the hosts that earlier reserving jobs could use, so
// reservations never compete. Its start time must also be known, or every team's devices could sit
// idle waiting for jobs without a time limit. Additional reservations are not stored and never
// become promises.
//
// If turns alone decided, small jobs could overtake the reserving job for days. An additional
// reservation therefore blocks single-device jobs of equal or lower priority regardless of their
// turn. The exception is when an older job with an earlier turn is waiting for the reserved
// devices. The reservation then blocks only jobs behind it, so that a stream of multi-device jobs
// cannot starve the older job.

// further is an additional reservation.
type further struct {
	claim
	job     uint64
	untilMS int64
	slots   bitset // open devices of the set
	devices []string
	binds   bool // blocks single-device jobs regardless of their turn
}

// FurtherReservations returns the reservations other than Reservation as of the last pass, in queue
// order. Each includes at least one device that is free or runs a preemptible job.
func (s *Scheduler) FurtherReservations() (all []Reservation) {
	for _, f := range s.reserve.further {
		all = append(all, Reservation{Job: f.job, Devices: f.devices, UntilMS: max(f.untilMS, 1), Tentative: true})
	}
	return all
}

// updateFurther recomputes the additional reservations once the first reservation is up to date.
// Reservations without an open device block no job and are omitted, which avoids the work on a full
// cluster.
func (s *Scheduler) updateFurther() {
	r := &s.reserve
	// Previously reserved devices may now be available to other jobs.
	for slot := range r.furtherSlots.all {
		s.noteFree(slot)
	}
	r.further, r.furtherSlots = nil, nil
	if !s.Further || r.class == nil {
		r.furtherJobs = nil // settleFurther will not run if no pass follows
		return
	}
	candidates := s.claimsOf(s.setsAround(s.openElsewhere()))
	if len(candidates) == 0 {
		return
	}
	var taken bitset
	taken.addAll(s.reservableHosts(r.class, r.band, s.hostsOf(r.class)))
	for _, c := range candidates {
		// Skip a job that would compete for hosts with an earlier reservation.
		if s.canReserveOne(c.class, c.band, taken) {
			continue
		}
		f, known := s.reserveFurther(c)
		if !known {
			continue
		}
		taken.addAll(s.reservableHosts(c.class, c.band, s.hostsOf(c.class)))
		if !f.slots.empty() {
			// If the set just happens to be free and the job has not waited for it, turns decide.
			hasWaited := f.untilMS != 0 || slices.Contains(r.furtherJobs, f.job)
			f.binds = hasWaited && !c.over && !s.olderWaits(&f, c.lane.head)
			r.further = append(r.further, f)
			r.furtherSlots.add(f.slots)
		}
	}
}

// settleFurther records which jobs hold additional reservations once no job can start. At that
// point the list can be derived from the replicated state, so fsm need not store it.
func (s *Scheduler) settleFurther() {
	r := &s.reserve
	r.furtherJobs = r.furtherJobs[:0]
	for _, f := range r.further {
		r.furtherJobs = append(r.furtherJobs, f.job)
	}
}

// In this file, a bitset of hosts represents each host by its first device's slot.

// openElsewhere returns the hosts with an open device that the job with the first reservation
// cannot use.
func (s *Scheduler) openElsewhere() (hosts bitset) {
	r, f := &s.reserve, &s.fleet
	inSlots := slices.ContainsFunc(r.sets, func(c *class) bool { return c.needs.slot })
	var last *host
	for slot := range f.open.all {
		h := f.slots[slot].host
		if h != last && (inSlots || !f.slots[slot].device.IsSlot()) && !s.canReserveHost(r.class, r.band, h) {
			hosts.set(h.slots[0], true)
		}
		last = h
	}
	return hosts
}

// setsAround returns the ordinary multi-device classes that match any of the hosts, plus those that
// compete with them directly or indirectly. It may modify hosts.
func (s *Scheduler) setsAround(hosts bitset) (found []*class) {
	if hosts == nil {
		return nil
	}
	rest := slices.Clone(s.reserve.sets)
	for was := -1; was != len(found); {
		was = len(found)
		rest = slices.DeleteFunc(rest, func(c *class) bool {
			if c.needs.role != ordinary || !s.hostsOf(c).meets(hosts) {
				return false
			}
			found = append(found, c)
			hosts.add(s.hostsOf(c))
			return true
		})
	}
	return found
}

// claimsOf returns one reservation candidate for each band of the classes, best first.
func (s *Scheduler) claimsOf(classes []*class) (all []claim) {
	for _, c := range classes {
		if s.hasNoKnownStart(c) {
			continue
		}
		for _, b := range c.bands {
			l, turn := s.reservingLane(c, b)
			all = append(all, claim{class: c, band: b, lane: l, over: s.over(c), turn: turn})
		}
	}
	slices.SortFunc(all, func(a, b claim) int { return compareBools(b.less(&a), a.less(&b)) })
	return all
}

// hasNoKnownStart reports whether no band of c can have a known start time, which saves searching
// each band. The shortcut assumes that shorter jobs can use more devices. That need not hold with
// paused devices or avoided hosts, so it then returns false.
func (s *Scheduler) hasNoKnownStart(c *class) bool {
	if len(c.bands) == 1 || !s.fleet.paused.empty() || c.needs.only.array != 0 {
		return false
	}
	return len(s.rankedHosts(c, &band{edge: 1})) < c.needs.hosts
}

// canReserveHost reports whether a host has enough devices that the first job of a band can
// reserve.
func (s *Scheduler) canReserveHost(c *class, b *band, h *host) bool {
	if s.fleet.exceeds(c, b, h) {
		return false
	}
	missing := c.needs.perHost
	for _, slot := range h.slots {
		if s.canReserve(c, b, slot) {
			if missing--; missing == 0 {
				return true
			}
		}
	}
	return false
}

// hostsOf returns the hosts that match a class and admit its jobs. The caller must not modify the
// set.
func (s *Scheduler) hostsOf(c *class) bitset {
	if c.hostsVersion != s.reserve.version {
		c.hosts, c.hostsVersion = nil, s.reserve.version
		for slot := range c.target.matched.all {
			if h := s.fleet.slots[slot].host; s.fleet.groups.access(&c.needs.only, h) != model.AccessNone {
				c.hosts.set(h.slots[0], true)
			}
		}
	}
	return c.hosts
}

// reservableHosts yields the hosts of a set for which canReserveHost holds.
func (s *Scheduler) reservableHosts(c *class, b *band, among bitset) iter.Seq[int] {
	return func(yield func(int) bool) {
		for slot := range s.hostsOf(c).both(among) {
			if s.canReserveHost(c, b, s.fleet.slots[slot].host) && !yield(slot) {
				return
			}
		}
	}
}

func (s *Scheduler) canReserveOne(c *class, b *band, among bitset) bool {
	for range s.reservableHosts(c, b, among) {
		return true
	}
	return false
}

type rankedHost struct {
	*host
	rank setRank
}

// rankedHosts returns the hosts that will have enough free devices for the band's jobs at a known
// time.
func (s *Scheduler) rankedHosts(c *class, b *band) (ranked []rankedHost) {
	for slot := range s.hostsOf(c).all {
		h := s.fleet.slots[slot].host
		if rank := s.rankFor(c, b, h); rank.host != "" && rank.untilMS != unlimited {
			ranked = append(ranked, rankedHost{h, rank})
		}
	}
	return ranked
}

// reserveFurther returns the set that becomes free first for a job, if that time is known.
func (s *Scheduler) reserveFurther(c claim) (f further, known bool) {
	ranked := s.rankedHosts(c.class, c.band)
	slices.SortFunc(ranked, func(a, b rankedHost) int { return compareBools(b.rank.less(a.rank), a.rank.less(b.rank)) })
	f = further{claim: c, job: c.lane.head.Number}
	f.turn, f.lane = s.turns.of(c.lane.owner, c.lane.head, c.lane.ranking), nil
	missing, budget := c.class.needs.hosts, hostBudget{c.class.needs.hosts - c.band.own, model.AccessCommon}
	for _, h := range ranked {
		if !budget.spend(s.fleet.groups.access(&c.class.needs.only, h.host)) {
			continue
		}
		f.untilMS = h.rank.untilMS
		f.devices = append(f.devices, s.reserveOn(c.class, c.band, h.host, &f.slots, func(int) bool { return true })...)
		if missing--; missing == 0 {
			slices.Sort(f.devices)
			return f, true
		}
	}
	return further{}, false
}

// olderWaits reports whether a single-device job precedes f's job in both place and turn, and could
// use one of f's devices.
func (s *Scheduler) olderWaits(f *further, place Order) bool {
	return s.waitsFor(f.devices, func(b *band) bool {
		return slices.ContainsFunc(b.lanes, func(l lane) bool {
			return l.head.Less(place) && s.turns.of(l.owner, l.head, l.ranking).Before(f.turn)
		})
	})
}

// holdsFurther reports whether a job must avoid delaying the additional reservation f.
func (s *Scheduler) holdsFurther(f *further, c *class, job Turn) bool {
	switch {
	case c.needs.role == background || job.Number == f.job:
		return false
	case c.needs.role == claimant:
		return true
	case f.binds && c.needs.devices() == 1 && c.needs.priority <= f.class.needs.priority:
		return true
	}
	return s.isBehind(c, job, &f.claim)
}

// delaysFurther reports whether starting a job on a device at uptime startMS would delay an
// additional reservation that the job must respect. The slot must be in furtherSlots.
func (s *Scheduler) delaysFurther(r *request, slot int, startMS int64) bool {
	all := s.reserve.further
	f := &all[slices.IndexFunc(all, func(f further) bool { return f.slots.has(slot) })]
	if !s.holdsFurther(f, r.class, r.head) {
		return false
	}
	return r.class.needs.only.source != "" || !s.endsBy(r.band, s.fleet.slots[slot].ceiling, startMS, f.untilMS)
}
