package scheduler

import (
	"iter"
	"slices"

	"rcd/model"
)

// With Scheduler.Further, jobs for unrelated hardware have reservations beside the first one. Such a job can use no
// host that an earlier reserving job could use, so the reservations never compete. Its start must be known: otherwise
// the devices of every team would stand idle for jobs without a time limit. It is no promise, and nothing of it is stored.
//
// Turns alone would let small jobs pass it for days. So like a promise, it holds back the jobs of its priority that need
// one device, whatever their turn. But while an older job that has the earlier turn waits for its devices, it holds back only those behind it: otherwise a
// stream of sets would starve that job.

// further is such a reservation.
type further struct {
	claim
	job     uint64
	untilMS int64
	slots   bitset // open devices of the set
	devices []string
	binds   bool // it holds back jobs with one device whatever their turn
}

// FurtherReservations returns the reservations beside Reservation after the last pass that have a free
// or preemptible device, in the order of their jobs.
func (s *Scheduler) FurtherReservations() (all []Reservation) {
	for _, f := range s.reserve.further {
		all = append(all, Reservation{Job: f.job, Devices: f.devices, UntilMS: max(f.untilMS, 1), Tentative: true})
	}
	return all
}

// updateFurther computes these reservations again, after the first one. It omits those without an open device,
// which hold back no job. So a full cluster costs nothing.
func (s *Scheduler) updateFurther() {
	r := &s.reserve
	for slot := range r.furtherSlots.all {
		s.noteFree(slot)
	}
	r.further, r.furtherSlots = nil, nil
	if !s.Further || r.class == nil {
		r.furtherJobs = nil // no pass may follow
		return
	}
	candidates := s.claimsOf(s.setsAround(s.openElsewhere()))
	if len(candidates) == 0 {
		return
	}
	var taken bitset
	taken.addAll(s.reservableHosts(r.class, r.band, s.hostsOf(r.class)))
	for _, c := range candidates {
		if s.canReserveOne(c.class, c.band, taken) {
			continue
		}
		f, known := s.reserveFurther(c)
		if !known {
			continue
		}
		taken.addAll(s.reservableHosts(c.class, c.band, s.hostsOf(c.class)))
		if !f.slots.empty() {
			hasWaited := f.untilMS != 0 || slices.Contains(r.furtherJobs, f.job) // a set that is free by chance goes by turns
			f.binds = hasWaited && !c.over && !s.olderWaits(&f, c.lane.head)
			r.further = append(r.further, f)
			r.furtherSlots.add(f.slots)
		}
	}
}

// settleFurther runs when no job can start. What it notes follows from the rows then, so it need not be stored.
func (s *Scheduler) settleFurther() {
	r := &s.reserve
	r.furtherJobs = r.furtherJobs[:0]
	for _, f := range r.further {
		r.furtherJobs = append(r.furtherJobs, f.job)
	}
}

// In this file, a set of hosts has the first slot of each.

// openElsewhere returns the hosts with an open device that the job with the first reservation cannot use.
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

// setsAround returns the classes whose jobs could reserve on some hosts, or keep those jobs from it. It changes the set.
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

// claimsOf returns the first job of each band of some classes, in the order in which they would get a reservation.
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

// hasNoKnownStart reports whether that is certain for all bands of a class, to save the search for each. Pauses and
// avoided hosts can be worse for a short job, which has more choices.
func (s *Scheduler) hasNoKnownStart(c *class) bool {
	if len(c.bands) == 1 || !s.fleet.paused.empty() || c.needs.only.array != 0 {
		return false
	}
	return len(s.rankedHosts(c, &band{})) < c.needs.hosts
}

// canReserveHost reports whether a host has enough devices that the first job of a band can reserve.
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

// hostsOf returns the hosts that match a class and admit its jobs. The caller must not modify the set.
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

// rankedHosts returns the hosts on which enough devices are free for the jobs of a band at a known time.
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

// olderWaits reports whether a job with one device has an earlier place and turn than that of a reservation, and
// could use one of its devices.
func (s *Scheduler) olderWaits(f *further, place Order) bool {
	return s.waitsFor(f.devices, func(b *band) bool {
		return slices.ContainsFunc(b.lanes, func(l lane) bool {
			return l.head.Less(place) && s.turns.of(l.owner, l.head, l.ranking).Before(f.turn)
		})
	})
}

// holdsFurther is holds for a further reservation.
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

// delaysFurther reports whether a job that gets a device at an uptime delays a further reservation, and must not.
func (s *Scheduler) delaysFurther(r *request, slot int, startMS int64) bool {
	all := s.reserve.further
	f := &all[slices.IndexFunc(all, func(f further) bool { return f.slots.has(slot) })]
	if !s.holdsFurther(f, r.class, r.head) {
		return false
	}
	return r.class.needs.only.source != "" || !s.endsBy(r.band, s.fleet.slots[slot].ceiling, startMS, f.untilMS)
}
