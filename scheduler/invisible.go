package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
)

// With Scheduler.Invisible, an ordinary job chooses among the open devices as it would among free ones, so that
// preemptible jobs do not change how hosts are filled. What a claim costs decides only between equal hosts.

// claimPrice is what it costs to get open devices; smaller is better.
type claimPrice struct {
	signalMS int64 // when all their victims can be signalled
	loss     int64
	victims  int // devices that have one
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
		if !slices.ContainsFunc(slots[:i], sameJob) {
			p.loss += s.loss(v)
		}
	}
	return p
}

// chooseOpen returns the devices that the first job of a lane would get if all open ones were free. It returns nil
// if there are none, or if their victims would stop too late for the job or for the reservation.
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

// bestOpen is best for a request with byOpen.
func (s *Scheduler) bestOpen(r *request) int {
	f, t := &s.fleet, r.class.target
	found, least := -1, claimPrice{}
	for n := range t.matched.both(r.pool(f)) {
		d := &f.slots[n]
		order := -1
		if found >= 0 {
			order = cmp.Or(cmp.Compare(f.costFor(r.class, n), f.costFor(r.class, found)), cmp.Compare(d.host.open, f.slots[found].host.open))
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

// priceOptions sorts the hosts for a job by what their devices cost, and sets hostOption.cheapest. Hosts with
// more open devices than the last one of blind, which the job gets without that, are not worth the time.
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

// orCheapest returns the devices of an option with the lowest price, unless those in slots are better for the job.
func (s *Scheduler) orCheapest(o *hostOption) []int {
	if o.cheapest == nil || s.fleet.scoreOn(o.cheapest).compare(s.fleet.scoreOn(o.slots)) > 0 {
		return o.slots
	}
	return o.cheapest
}

// scoreOn returns the score of devices, sorted by ID, with the numbers of open devices on their hosts.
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

// waitsForClaim reports whether a claimant can wait for its victims without the risk of its deadline.
func (s *Scheduler) waitsForClaim(j *model.Job) bool {
	return j.StartByMS == 0 || j.StartByMS >= j.Preempts.AtMS+s.PreemptAfterMS+StopAllowanceMS
}

// chooseNoWorse returns free devices for a claimant that are as good as those of its claim, or nil.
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

// countAsOpen makes claimed devices count for the order of hosts, as they did for the claim, until undo is called.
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

// worse reports whether a job would prefer other devices to these.
func (s *Scheduler) worse(r *request, slots, than []int) bool {
	f := &s.fleet
	if len(slots) == 1 {
		a, b := &f.slots[slots[0]], &f.slots[than[0]]
		return cmp.Or(cmp.Compare(f.costFor(r.class, slots[0]), f.costFor(r.class, than[0])), cmp.Compare(a.host.open, b.host.open)) > 0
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
