package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
)

// With Scheduler.Invisible, an ordinary job treats all open devices as free when choosing, so
// preemptible jobs do not affect host packing. The cost of preemption only breaks ties between
// equally good hosts.

// claimPrice is the cost of preempting the jobs on some open devices; lower is better.
type claimPrice struct {
	signalMS int64 // earliest uptime at which all victims can be signaled
	loss     int64
	victims  int // number of devices that run a victim
}

func (p claimPrice) compare(q claimPrice) int {
	return cmp.Or(cmp.Compare(p.signalMS, q.signalMS), cmp.Compare(p.loss, q.loss), cmp.Compare(p.victims, q.victims))
}

func (s *Scheduler) priceOf(slots ...int) claimPrice {
	p := claimPrice{signalMS: s.nowMS}
	for i, slot := range slots {
		v := s.fleet.slots[slot].device.Victim
		if v == nil {
			continue
		}
		p.signalMS = max(p.signalMS, s.signalAt(slot))
		p.victims++
		sameJob := func(other int) bool { w := s.fleet.slots[other].device.Victim; return w != nil && w.Job == v.Job }
		// Count a multi-device victim's lost work only once.
		if !slices.ContainsFunc(slots[:i], sameJob) {
			p.loss += s.loss(v)
		}
	}
	return p
}

// chooseOpen returns the devices that the first job of a lane would get if all open ones were free.
// It returns nil if there are none, or if their victims would stop too late for the job or for the
// reservation.
func (s *Scheduler) chooseOpen(c *class, b *band, l *lane, head Turn) []int {
	r := s.newRequest(c, b, head)
	r.amongOpen, r.byOpen = true, true
	slots := s.chooseOn(&r)
	p := s.priceOf(slots...)
	if p.victims == 0 {
		return slots
	}
	startMS := p.signalMS + StopAllowanceMS
	if l.startByMS != 0 && l.startByMS < startMS {
		return nil
	}
	if slices.ContainsFunc(slots, func(slot int) bool { return !s.usableAt(&r, slot, startMS) }) {
		return nil
	}
	return slots
}

// bestOpen returns the best device for a single-device request with byOpen set, or -1. It compares
// device cost, then the host's number of open devices, then preemption cost.
func (s *Scheduler) bestOpen(r *request) int {
	f, t := &s.fleet, r.class.target
	found, least := -1, claimPrice{}
	for n := range t.matched.both(r.pool(f)) {
		d := &f.slots[n]
		order := -1
		if found >= 0 {
			order = cmp.Or(f.compareFor(r, n, found), cmp.Compare(d.host.open, f.slots[found].host.open))
		}
		if order > 0 {
			continue
		}
		p := s.priceOf(n)
		if order == 0 {
			order = cmp.Or(p.compare(least), cmp.Compare(d.rank, f.slots[found].rank))
		}
		if order < 0 && s.usable(r, n) {
			found, least = n, p
		}
	}
	return found
}

// priceOptions sets each option's cheapest devices and price, and sorts the options by price. blind
// contains the hosts that the job would choose if prices were ignored. To save time, hosts with
// more open devices than any host in blind are not priced.
func (s *Scheduler) priceOptions(options, blind []hostOption, perHost int) {
	most := slices.MaxFunc(blind, func(a, b hostOption) int { return cmp.Compare(a.room, b.room) }).room
	for i := range options {
		if o := &options[i]; o.room <= most {
			o.cheapest = s.cheapestOf(o.slots, perHost)
			o.price = s.priceOf(o.cheapest...)
		}
	}
	slices.SortStableFunc(options, func(a, b hostOption) int { return a.price.compare(b.price) })
}

func sumOfPrices(hosts []hostOption) (sum claimPrice) {
	for _, o := range hosts {
		sum = claimPrice{max(sum.signalMS, o.price.signalMS), sum.loss + o.price.loss, sum.victims + o.price.victims}
	}
	return sum
}

// cheapestOf returns the n open devices of one host with the lowest price.
func (s *Scheduler) cheapestOf(open []int, n int) []int {
	free := slices.DeleteFunc(slices.Clone(open), func(slot int) bool { return !s.fleet.free.has(slot) })
	if len(free) >= n {
		return s.pick(free, n)
	}
	times := make([]int64, len(open))
	for i, slot := range open {
		times[i] = s.signalAt(slot)
	}
	slices.Sort(times)
	due := slices.DeleteFunc(slices.Clone(open), func(slot int) bool { return s.signalAt(slot) > times[n-1] })
	return s.fleet.byRank(s.complete(s.fleet.byRank(s.cheapestCover(due, n, nil).slots), due, n))
}

// orCheapest returns o.cheapest if it is set and scores no worse than o.slots, and o.slots
// otherwise.
func (s *Scheduler) orCheapest(o *hostOption) []int {
	if o.cheapest == nil || s.fleet.scoreOn(o.cheapest).compare(s.fleet.scoreOn(o.slots)) > 0 {
		return o.slots
	}
	return o.cheapest
}

// scoreOn scores a set of devices, counting their hosts' open devices as free. The slots must be
// sorted by device ID, so that each host's devices are adjacent.
func (f *fleet) scoreOn(slots []int) (score rackScore) {
	for len(slots) > 0 {
		h, n := f.slots[slots[0]].host, 0
		for ; n < len(slots) && f.slots[slots[n]].host == h; n++ {
			if f.slots[slots[n]].cost >= suspectCost {
				score.suspects++
			}
		}
		score.outside += f.usedOutside(slots[:n])
		score.splits += f.splits(h, slots[:n])
		score.free += h.open
		slots = slots[n:]
	}
	return score
}

// waitsForClaim reports whether j can wait for its victims to stop without missing its start
// deadline.
func (s *Scheduler) waitsForClaim(j *model.Job) bool {
	return j.StartByMS == 0 || j.StartByMS >= j.Preempts.AtMS+s.PreemptAfterMS+StopAllowanceMS
}

// chooseNoWorse returns free devices that are at least as good as those that j has claimed, or nil.
func (s *Scheduler) chooseNoWorse(r *request, j *model.Job) []int {
	f := &s.fleet
	own := f.slotsOf(j.Claim)
	defer f.countAsOpen(own)()
	r.byOpen = true
	slots := s.chooseOn(r)
	if slots != nil && len(own) == len(slots) && s.worse(r, slots, f.byRank(own)) {
		return nil
	}
	return slots
}

// slotsOf returns the slots of the devices that still exist.
func (f *fleet) slotsOf(ids []string) (slots []int) {
	for _, id := range ids {
		if slot, ok := f.slot(id); ok {
			slots = append(slots, slot)
		}
	}
	return slots
}

// countAsOpen adds claimed devices to their hosts' open counts until undo is called, so that hosts
// rank as they would without the claim.
func (f *fleet) countAsOpen(claim []int) (undo func()) {
	for _, slot := range claim {
		f.slots[slot].host.open++
	}
	return func() {
		for _, slot := range claim {
			f.slots[slot].host.open--
		}
	}
}

// worse reports whether the first set of devices suits the request less well than the second.
func (s *Scheduler) worse(r *request, slots, than []int) bool {
	f := &s.fleet
	if len(slots) == 1 {
		a, b := &f.slots[slots[0]], &f.slots[than[0]]
		return cmp.Or(f.compareFor(r, slots[0], than[0]), cmp.Compare(a.host.open, b.host.open)) > 0
	}
	a, b := f.scoreOn(slots), f.scoreOn(than)
	if health := a.compareHealth(b); health != 0 {
		return health > 0
	}
	if kind := f.fitOf(r, slots).compareKind(f.fitOf(r, than)); kind != 0 {
		return kind > 0
	}
	if inOne := f.inOneRack(slots); inOne != f.inOneRack(than) {
		return !inOne
	}
	return a.compare(b) > 0
}

// inOneRack reports whether devices are on one host, or on hosts of one rack.
func (f *fleet) inOneRack(slots []int) bool {
	first := f.slots[slots[0]].host
	return !slices.ContainsFunc(slots, func(slot int) bool {
		h := f.slots[slot].host
		return h != first && (h.rack == "" || h.rack != first.rack)
	})
}
