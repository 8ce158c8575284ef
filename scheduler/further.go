package scheduler

import (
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

// FurtherReservations returns the reservations beside Reservation after the last pass, in the order of their jobs.
func (s *Scheduler) FurtherReservations() (all []Reservation) {
	for _, f := range s.reserve.further {
		all = append(all, Reservation{Job: f.job, Devices: f.devices, UntilMS: max(f.untilMS, 1), Tentative: true})
	}
	return all
}

// updateFurther computes these reservations again, after the first one.
func (s *Scheduler) updateFurther() {
	r := &s.reserve
	for slot := range r.furtherSlots.all {
		s.noteFree(slot)
	}
	r.further, r.furtherSlots = nil, nil
	candidates := s.unrelatedClaims()
	if len(candidates) == 0 {
		return
	}
	taken := slices.Clone(s.hostsOf(r.class, r.band))
	for _, c := range candidates {
		hosts := s.hostsOf(c.class, c.band)
		if hosts.meets(taken) {
			continue
		}
		if f, known := s.reserveFurther(c, hosts); known {
			r.further = append(r.further, f)
			r.furtherSlots.add(f.slots)
			taken.add(hosts)
		}
	}
}

// unrelatedClaims returns the first job of each band that could get a reservation, in the order in which they would.
// It omits those that could use the first reserved host, which in most clusters are all.
func (s *Scheduler) unrelatedClaims() (all []claim) {
	r := &s.reserve
	if !s.Further || r.class == nil {
		return nil
	}
	for _, c := range r.sets {
		if c.needs.role != ordinary {
			continue
		}
		for _, b := range c.bands {
			if s.canReserveHost(c, b, r.firstHost) {
				continue
			}
			if s.examine(c, b); b.canReserve() {
				l, turn := s.reservingLane(c, b)
				all = append(all, claim{class: c, band: b, lane: l, over: s.over(c), turn: turn})
			}
		}
	}
	slices.SortFunc(all, func(a, b claim) int { return compareBools(b.less(&a), a.less(&b)) })
	return all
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

// hostsOf returns the hosts for which canReserveHost holds, each as its first slot. The caller must not modify the set.
func (s *Scheduler) hostsOf(c *class, b *band) bitset {
	key := hostsKey{s.reserve.version, b.own}
	if b.hostsKey != key {
		b.hosts, b.hostsKey = nil, key
		for _, h := range s.fleet.hosts.Scan {
			b.hosts.set(h.slots[0], s.canReserveHost(c, b, h))
		}
	}
	return b.hosts
}

// hostsKey is what band.hosts depends on.
type hostsKey struct {
	version uint64
	own     int
}

// reserveFurther returns the set among some hosts that becomes free first for a job, if that time is known.
func (s *Scheduler) reserveFurther(c claim, hosts bitset) (f further, known bool) {
	type rankedHost struct {
		*host
		rank setRank
	}
	var ranked []rankedHost
	for slot := range hosts.all {
		h := s.fleet.slots[slot].host
		if rank := s.rankFor(c.class, c.band, h); rank.untilMS != unlimited {
			ranked = append(ranked, rankedHost{h, rank})
		}
	}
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
			f.binds = !c.over && !f.slots.empty() && !s.olderWaits(&f, c.lane.head)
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
