package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
)

// Among devices of the same health, a job prefers its owner's hosts, then common ones, then borrowed ones. With
// UseSizes, it then prefers equal cards, then the least memory. None of this makes a job wait.
//
// For one device, that is part of its cost (costFor). For a set, the usual choice runs again on one kind of
// card after the other, and the best result wins (bestFit).

// Sizes of cards in GiB.
const (
	// leastSize: smaller cards mostly drive a display, and few trainings fit on them.
	leastSize = 8
	// lastSize is that of these cards, of weak ones (weak.go), of slices, and of devices whose memory is not known.
	lastSize = 1<<20 - 1
)

// card is a kind of device. The zero value is every device, without UseSizes.
type card struct {
	size int64
	name string // the model, and for lastSize the memory
}

func (a card) compare(b card) int {
	return cmp.Or(cmp.Compare(a.size, b.size), cmp.Compare(a.name, b.name))
}

// cardSlots are the devices of one kind.
type cardSlots struct {
	card
	slots bitset
}

// UseSizes switches the preference for small and equal cards on. Call it before the first device.
func (s *Scheduler) UseSizes() { s.fleet.sizes = true }

// SkipFull makes jobs wait instead of getting a device that is model.Device.Full, unless they name it. Call it
// before the first device.
func (s *Scheduler) SkipFull() { s.fleet.skipFull = true }

func (f *fleet) isFull(d *model.Device) bool { return f.skipFull && d != nil && d.Full() }

// isFullFor reports whether the jobs of a target do not get a device because it is full.
func (f *fleet) isFullFor(t *target, slot int) bool { return f.slots[slot].full && t.pinned == nil }

// cardOf returns the kind of a device whose labels are stored.
func (f *fleet) cardOf(slot int) card {
	d := f.slots[slot].device
	name, _ := d.Label("model")
	size := f.value(slot, "vram").CardGiB()
	unusualSize := size < leastSize || size >= lastSize
	ranksLast := unusualSize || IsSlice(d) || (f.weak && isWeak(d, size))
	if ranksLast {
		memory, _ := d.Label("vram")
		return card{lastSize, name + separator + memory}
	}
	return card{size, name}
}

// setCard stores the kind of a device, or the zero card if it is removed.
func (f *fleet) setCard(slot int, c card) {
	was := f.slots[slot].card
	if was == c {
		return
	}
	f.slots[slot].card = c
	if i, found := slices.BinarySearchFunc(f.cards, was, cardSlots.compare); found {
		if f.cards[i].slots.set(slot, false); f.cards[i].slots.empty() {
			f.cards = slices.Delete(f.cards, i, i+1)
		}
	}
	if c == (card{}) {
		return
	}
	i, found := slices.BinarySearchFunc(f.cards, c, cardSlots.compare)
	if !found {
		f.cards = slices.Insert(f.cards, i, cardSlots{card: c})
	}
	f.cards[i].slots.set(slot, true)
}

// The parts of costFor begin at these bits. The number of labels is below them.
const (
	sizeShift   = 27
	accessShift = 47
	gradeShift  = 49
)

// costFor returns slot.cost with the access and the size after the flaws, and before the labels.
func (f *fleet) costFor(c *class, slot int) int64 {
	d := &f.slots[slot]
	return int64(d.cost/outsideCost)<<gradeShift | f.fitFor(c, slot) | int64(d.cost%outsideCost)
}

// fitFor returns only the access and the size of costFor.
func (f *fleet) fitFor(c *class, slot int) int64 {
	d := &f.slots[slot]
	return int64(f.groups.access(&c.needs.only, d.host))<<accessShift | d.card.size<<sizeShift
}

// fit is how well a set suits a job; smaller is better.
type fit struct {
	suspects, paused, outside int
	away                      bool // it lacks the source of the request
	access                    int  // the sum of model.Access over its devices
	last                      bool // with UseWeakCards, one of its devices comes last
	mixed                     bool // its cards differ
	size                      int64
}

func (a fit) compare(b fit) int {
	return cmp.Or(cmp.Compare(a.suspects, b.suspects), cmp.Compare(a.paused, b.paused), cmp.Compare(a.outside, b.outside),
		compareBools(a.away, b.away), a.compareKind(b))
}

// compareKind is compare without the health and the source.
func (a fit) compareKind(b fit) int {
	return cmp.Or(cmp.Compare(a.access, b.access), compareBools(a.last, b.last), compareBools(a.mixed, b.mixed), cmp.Compare(a.size, b.size))
}

func (f *fleet) fitOf(r *request, slots []int) fit {
	is := fit{outside: f.usedOutside(slots), away: r.source != ""}
	for _, slot := range slots {
		d := &f.slots[slot]
		if d.cost >= suspectCost {
			is.suspects++
		}
		if d.cost >= restingCost {
			is.paused++
		}
		is.away = is.away && d.device.Host != r.source
		is.access += int(f.groups.access(&r.class.needs.only, d.host))
		is.mixed = is.mixed || d.card != f.slots[slots[0]].card
		is.size = max(is.size, d.card.size)
	}
	is.last = f.weak && is.size == lastSize
	return is
}

// narrowing limits the devices of a request.
type narrowing struct {
	reach    model.Access // the worst one; of such hosts, the job gets as few as possible
	card     card         // only this kind or, if mixed, also all that are no larger
	mixed    bool
	flawless bool
}

// admits reports whether a request with the narrowing can get a device.
func (n *narrowing) admits(f *fleet, c *class, slot int) bool {
	d := &f.slots[slot]
	if n.flawless && f.flawed(slot) {
		return false
	}
	if f.groups.access(&c.needs.only, d.host) > n.reach {
		return false
	}
	if d.card == n.card {
		return true
	}
	return n.mixed && d.card.size <= n.card.size
}

// bestFit returns the best of the sets that a function chooses for a request, with or without a narrowing.
func (s *Scheduler) bestFit(r *request, choose func(*request) []int) []int {
	f := &s.fleet
	best := choose(r)
	if best == nil || r.class.target.pinned != nil || r.hurried {
		return best
	}
	cards := f.openCards(r.class.target)
	if len(cards) == 1 && len(f.groups.all) == 0 {
		return best
	}
	score, narrowed := f.fitOf(r, best), false
	flawless := !slices.ContainsFunc(best, f.flawed)
	try := func(n narrowing) {
		ideal := fit{access: int(n.reach) * len(best), last: f.weak && n.card.size == lastSize, mixed: n.mixed, size: n.card.size}
		if flawless && r.class.needs.hosts == 1 && ideal.compareKind(score) > 0 {
			return
		}
		narrow := *r
		narrow.narrowing, n.flawless = &n, flawless
		slots := choose(&narrow)
		if slots == nil {
			return
		}
		other := f.fitOf(r, slots)
		order := other.compare(score)
		if order == 0 && narrowed { // two models of one size
			order = f.scoreOn(slots).compare(f.scoreOn(best))
		}
		if order < 0 {
			best, score, narrowed = slots, other, true
		}
	}
	for _, reach := range f.reaches(r.class) {
		for _, c := range cards {
			try(narrowing{reach: reach, card: c})
		}
		for _, c := range cards[min(1, len(cards)):] {
			try(narrowing{reach: reach, card: c, mixed: true})
		}
	}
	return best
}

// openCards returns the kinds of the matching devices that are open, or without a lease in a claim, the smallest first.
func (f *fleet) openCards(t *target) (cards []card) {
	if !f.sizes {
		return []card{{}}
	}
	open := slices.Clone(f.open)
	open.add(f.free) // see chooseAgain
	open.keep(t.matched)
	for _, c := range f.cards {
		if c.slots.meets(open) {
			cards = append(cards, c.card)
		}
	}
	return cards
}

// reaches returns the kinds of access that the jobs of a class may have, the best first.
func (f *fleet) reaches(c *class) (all []model.Access) {
	if c.needs.only.isMember() {
		all = append(all, model.AccessOwn)
	}
	all = append(all, model.AccessCommon)
	if c.needs.only.borrows {
		all = append(all, model.AccessBorrowed)
	}
	return all
}

// hostBudget is how many hosts of a job can still have an access or a worse one.
type hostBudget struct {
	left int
	from model.Access
}

// budgetOf returns the budget that follows from the limit and the narrowing of a job that can choose among some hosts.
func (f *fleet) budgetOf(r *request, hosts []*host) hostBudget {
	budget := hostBudget{r.class.needs.hosts - r.band.own, model.AccessCommon}
	if r.narrowing == nil {
		return budget
	}
	better := 0
	for _, h := range hosts {
		if f.groups.access(&r.class.needs.only, h) < r.narrowing.reach {
			better++
		}
	}
	if better == 0 {
		return budget
	}
	return hostBudget{min(budget.left, max(r.class.needs.hosts-better, 0)), r.narrowing.reach}
}

// allows reports whether a job can get one more host with an access.
func (b hostBudget) allows(access model.Access) bool { return access < b.from || b.left > 0 }

// spend counts a host that the job gets, or returns false if it cannot.
func (b *hostBudget) spend(access model.Access) bool {
	if !b.allows(access) {
		return false
	}
	if access >= b.from {
		b.left--
	}
	return true
}

// keepAllowed removes the worst options until any choice among the others is within the budget of a job.
func (f *fleet) keepAllowed(r *request, options []hostOption) []hostOption {
	if len(f.groups.all) == 0 && r.band.own == 0 {
		return options
	}
	hosts := make([]*host, len(options))
	for i := range options {
		hosts[i] = options[i].host
	}
	budget := f.budgetOf(r, hosts)
	if budget.left == r.class.needs.hosts {
		return options
	}
	slices.SortStableFunc(options, func(a, b hostOption) int {
		return cmp.Or(cmp.Compare(a.suspects, b.suspects), cmp.Compare(a.room, b.room))
	})
	return slices.DeleteFunc(options, func(o hostOption) bool { return !budget.spend(f.groups.access(&r.class.needs.only, o.host)) })
}
