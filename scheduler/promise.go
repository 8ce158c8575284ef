package scheduler

import (
	"slices"

	"rcd/model"
)

// A promise is a reservation that only a higher-priority job can delay. With Scheduler.Promises,
// the reservation at the end of a pass becomes a promise, unless its job is over quota or earlier
// jobs still wait for its devices. The promised job moves to its own class, so that earlier jobs in
// its lane cannot block it.

// Promised returns the job that has the promise after the last pass, or 0.
func (s *Scheduler) Promised() uint64 { return s.promised }

// Promise restores the value that Promised returned, when a scheduler is rebuilt. Call it before
// adding any job.
func (s *Scheduler) Promise(job uint64) {
	s.promised = job
	s.reserve.stale = s.reserve.stale || job != 0
}

// binds reports whether the reservation is a promise.
func (r *reservation) binds() bool { return r.class != nil && r.class.needs.promised }

// promisedClaim returns the promised job. If the job has left the queue or can no longer run on the
// pool, it ends the promise and returns a claim with a nil class.
func (s *Scheduler) promisedClaim() claim {
	i := slices.IndexFunc(s.reserve.sets, func(c *class) bool { return c.needs.promised })
	if i < 0 {
		s.promised = 0
		return claim{}
	}
	c := s.reserve.sets[i]
	b := c.bands[0]
	s.examine(c, b)
	promised := claim{class: c, band: b, lane: &b.lanes[0]}
	if !b.canReserve() {
		s.setPromise(promised, false)
		return claim{}
	}
	return promised
}

// outranks reports whether a job of a class may delay the job with the promise.
func (s *Scheduler) outranks(c *class, job Turn) bool {
	r := &s.reserve
	return c.needs.priority > r.class.needs.priority && job.Before(r.turn) && !s.over(c)
}

// settlePromise runs once no job can start. It turns the reservation into a promise, or transfers
// the promise to a job that outranks the holder. It reports whether anything changed.
func (s *Scheduler) settlePromise() bool {
	r := &s.reserve
	if !s.Promises || r.class == nil || r.over {
		return false
	}
	holder := claim{class: r.class, band: r.band, lane: &r.job}
	if !r.binds() {
		if r.class.needs.role != ordinary { // a no-wait job ends in this entry
			return false
		}
		// Stay tentative while all the devices are busy and an earlier job is waiting for one.
		if r.slots.empty() && s.waitsBefore() {
			return false
		}
		s.turns.keep(nil)
		s.setPromise(holder, true)
		return true
	}
	higher := func(c *class) bool { return c.needs.role == ordinary && c.needs.priority > r.class.needs.priority }
	if !slices.ContainsFunc(r.sets, higher) {
		return false
	}
	rival := s.firstClaim(func(c *class, b *band) (*lane, Turn) {
		if !higher(c) {
			return nil, Turn{}
		}
		return s.turns.first(b)
	})
	if rival.class == nil || !s.outranks(rival.class, rival.turn) {
		return false
	}
	s.setPromise(holder, false)
	s.setPromise(rival, true)
	return true
}

// waitsBefore reports whether a single-device job ahead of the reserving job could use a reserved
// device.
func (s *Scheduler) waitsBefore() bool {
	return s.waitsFor(s.reserve.shown.Devices, func(b *band) bool {
		_, turn := s.turns.first(b)
		return turn.Before(s.reserve.turn)
	})
}

// waitsFor reports whether an ordinary single-device job within quota could use one of the devices.
// It considers only bands for which counts returns true.
func (s *Scheduler) waitsFor(devices []string, counts func(*band) bool) (found bool) {
	var reserved bitset
	waits := func(t *target) bool {
		return slices.ContainsFunc(t.classes, func(c *class) bool { return s.classWaitsFor(c, reserved, counts) })
	}
	for _, id := range devices {
		slot, _ := s.fleet.slot(id)
		reserved.set(slot, true)
	}
	for _, id := range devices {
		if t, ok := s.pinned.Get(id); ok && waits(t) {
			return true
		}
	}
	s.eachTarget(func(_ string, t *target) bool {
		found = t.jobs > 0 && t.matched.meets(reserved) && waits(t)
		return !found
	})
	return found
}

// classWaitsFor implements waitsFor for one class. A job that requests a device by name counts even
// if it cannot currently use the device.
func (s *Scheduler) classWaitsFor(c *class, reserved bitset, counts func(*band) bool) bool {
	if c.needs.role != ordinary || c.needs.devices() > 1 || s.over(c) {
		return false
	}
	return slices.ContainsFunc(c.bands, func(b *band) bool {
		if !counts(b) {
			return false
		}
		for slot := range reserved.all {
			h := s.fleet.slots[slot].host
			if c.target.pinned != nil && c.target.pinned[0] != s.fleet.slots[slot].device.ID {
				continue
			}
			if s.fleet.exceeds(c, b, h) || s.fleet.groups.access(&c.needs.only, h) == model.AccessNone {
				continue
			}
			if c.target.pinned != nil || s.couldUse(c, b, slot) {
				return true
			}
		}
		return false
	})
}

// setPromise grants or revokes the promise, moving the lane's first job into or out of its own
// class.
func (s *Scheduler) setPromise(job claim, promised bool) {
	from, n := job.class, job.class.needs
	p, _ := job.lane.jobs.Min()
	n.promised = promised
	to := from.target.classFor(n, from.user)
	from.remove(p, job.band.edge)
	to.add(p, job.band.edge)
	s.shrunk(from)
	s.queueChanged(to)
	s.recheck(to)
	s.promised = 0
	if promised {
		s.promised = p.order.Number
	}
}
