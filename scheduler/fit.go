package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
)

// Among equally healthy devices, a job prefers hosts owned by its user's groups, then unowned
// hosts, then hosts where it is a guest. With UseTimeLimits, a job without a time limit next prefers
// the longest ceiling. A job that may use a part of a GPU then prefers the smallest part. With
// UseSizes, a job finally prefers identical GPUs, then the least memory. These preferences never
// make a job wait.
//
// For a single-device job, compareFor applies the preferences. For a multi-device job, bestFit
// repeats the selection for each ceiling and kind of GPU, and takes the best result.

// GPU memory sizes in GiB.
const (
	// leastSize is the smallest size that ranks normally. Smaller GPUs mostly drive displays, and
	// few training runs fit on them.
	leastSize = 8
	// lastSize is an artificial size that makes a device rank last. It is assigned to GPUs below
	// leastSize, weak GPUs (low_end_gpus.go), MIG slices and devices of unknown size.
	lastSize = 1<<20 - 1
)

// card identifies a kind of GPU. Without UseSizes, every device has the zero card.
type card struct {
	size int64
	name string // the model, followed by the actual memory if size is lastSize
}

func (a card) compare(b card) int {
	return cmp.Or(cmp.Compare(a.size, b.size), cmp.Compare(a.name, b.name))
}

// cardSlots are the devices of one kind.
type cardSlots struct {
	card
	slots bitset
}

// UseSizes makes jobs prefer small, identical GPUs. Call it before adding any device.
func (s *Scheduler) UseSizes() { s.fleet.sizes = true }

// SkipFull keeps jobs off devices whose memory is mostly in use outside rc (model.Device.Full),
// unless they request the device by name. Call it before adding any device.
func (s *Scheduler) SkipFull() { s.fleet.skipFull = true }

func (f *fleet) isFull(d *model.Device) bool { return f.skipFull && d != nil && d.Full() }

// isFullFor reports whether the target's jobs must skip a device because its memory is full.
func (f *fleet) isFullFor(t *target, slot int) bool { return f.slots[slot].full && t.pinned == nil }

// cardOf derives a device's card from its labels, which the fleet must already have stored.
func (f *fleet) cardOf(slot int) card {
	d := f.slots[slot].device
	name, _ := d.Label("model")
	size := f.value(slot, "vram").CardGiB()
	unusualSize := size < leastSize || size >= lastSize
	ranksLast := unusualSize || IsSlice(d) || (f.weak && isWeak(d, size))
	if ranksLast && !d.IsPart() { // a job that gets a part has stated how much memory it needs
		memory, _ := d.Label("vram")
		return card{lastSize, name + separator + memory}
	}
	return card{size, name}
}

// sizeRank ranks a device by its memory; lower is better. All parts precede all whole devices,
// which more jobs can use. The fleet must already have stored the device's labels and card.
func (f *fleet) sizeRank(slot int) int64 {
	d := &f.slots[slot]
	if d.device.IsPart() {
		return min(f.value(slot, "vram").CardGiB(), lastSize)
	}
	return lastSize + 1 + d.card.size
}

// setCard records a device's card and updates the f.cards index. Pass the zero card for a removed
// device.
func (f *fleet) setCard(slot int, c card) {
	was := f.slots[slot].card
	if was == c {
		return
	}
	f.slots[slot].card = c
	if i, found := slices.BinarySearchFunc(f.cards, was, cardSlots.compare); found {
		f.cards[i].slots.set(slot, false)
		if f.cards[i].slots.empty() {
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

// compareFor orders two devices for a single-device request, the better one first. It compares
// flaws, then fitFor, then the label count.
func (f *fleet) compareFor(r *request, slot, other int) int {
	a, b := f.slots[slot].cost, f.slots[other].cost
	if x, y := a/outsideCost, b/outsideCost; x != y {
		return cmp.Compare(x, y)
	}
	if x, y := f.fitFor(r, slot), f.fitFor(r, other); x != y {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(a, b)
}

// Bit offsets of the fields that fitFor packs. The lowest bits hold the sizeRank.
const (
	brevityShift = 21
	accessShift  = brevityShift + 32
)

// fitFor ranks a device for a request; lower is better. From most to least significant, the result
// combines host access, the inherited time limit and memory size.
func (f *fleet) fitFor(r *request, slot int) int64 {
	d := &f.slots[slot]
	return int64(f.groups.access(&r.class.needs.only, d.host))<<accessShift | f.brevity(r.band, slot)<<brevityShift | d.size
}

// fit is how well a set suits a job; smaller is better.
type fit struct {
	suspects, paused, outside int
	away                      bool  // no device is on the request's source host
	access                    int   // the sum of model.Access over its devices
	brevity                   int64 // the worst fleet.brevity of its devices
	last                      bool  // with UseWeakCards, the set includes a device of lastSize
	mixed                     bool  // the set contains different kinds of GPU
	size                      int64
}

func (a fit) compare(b fit) int {
	return cmp.Or(cmp.Compare(a.suspects, b.suspects), cmp.Compare(a.paused, b.paused), cmp.Compare(a.outside, b.outside),
		compareBools(a.away, b.away), a.compareKind(b))
}

// compareKind is like compare, but ignores device health and the source host.
func (a fit) compareKind(b fit) int {
	return cmp.Or(cmp.Compare(a.access, b.access), cmp.Compare(a.brevity, b.brevity),
		compareBools(a.last, b.last), compareBools(a.mixed, b.mixed), cmp.Compare(a.size, b.size))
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
		is.brevity = max(is.brevity, f.brevity(r.band, slot))
		is.mixed = is.mixed || d.card != f.slots[slots[0]].card
		is.size = max(is.size, d.card.size)
	}
	is.last = f.weak && is.size == lastSize
	return is
}

// narrowing restricts the devices considered in one of bestFit's attempts.
type narrowing struct {
	reach    model.Access // worst access allowed, used for as few hosts as possible
	brevity  int64        // worst fleet.brevity allowed
	card     card         // required kind of GPU, or the maximum size if mixed is set
	mixed    bool
	flawless bool
}

// admits reports whether a request with the narrowing can get a device.
func (n *narrowing) admits(f *fleet, r *request, slot int) bool {
	d := &f.slots[slot]
	if n.flawless && f.flawed(slot) {
		return false
	}
	if f.groups.access(&r.class.needs.only, d.host) > n.reach || f.brevity(r.band, slot) > n.brevity {
		return false
	}
	if d.card == n.card {
		return true
	}
	return n.mixed && d.card.size <= n.card.size
}

// bestFit calls choose without restrictions, then for each combination of host access, ceiling
// and GPU kind, and returns the set with the best fit. It returns nil if the first call does.
func (s *Scheduler) bestFit(r *request, choose func(*request) []int) []int {
	f := &s.fleet
	best := choose(r)
	if best == nil || r.class.target.pinned != nil || r.hurried {
		return best
	}
	cards, brevities := f.openCards(r.class.target), f.openBrevities(r)
	if len(cards) == 1 && len(brevities) == 1 && len(f.groups.all) == 0 {
		return best
	}
	score, narrowed := f.fitOf(r, best), false
	flawless := !slices.ContainsFunc(best, f.flawed)
	try := func(n narrowing) {
		ideal := fit{access: int(n.reach) * len(best), brevity: n.brevity, last: f.weak && n.card.size == lastSize, mixed: n.mixed, size: n.card.size}
		// Skip the search if even its best possible result would lose.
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
		if order == 0 && narrowed { // break a tie between two GPU models of equal size
			order = f.scoreOn(slots).compare(f.scoreOn(best))
		}
		if order < 0 {
			best, score, narrowed = slots, other, true
		}
	}
	for _, reach := range f.reaches(r.class) {
		for _, brevity := range brevities {
			for _, c := range cards {
				try(narrowing{reach: reach, brevity: brevity, card: c})
			}
			// Also try mixed sets, with each kind after the smallest as the size limit.
			for _, c := range cards[min(1, len(cards)):] {
				try(narrowing{reach: reach, brevity: brevity, card: c, mixed: true})
			}
		}
	}
	return best
}

// openCards returns the kinds of GPU among the target's open devices, smallest first. It includes
// claimed devices that chooseAgain has temporarily marked free.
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

// reaches returns the host access levels available to the class, best first.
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

// hostBudget limits a job's use of less preferred hosts: it may take at most left more hosts whose
// access level is from or worse.
type hostBudget struct {
	left int
	from model.Access
}

// budgetOf returns the budget for choosing among hosts, given the user's hard limit and the
// request's narrowing.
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

// allows reports whether the budget permits another host with the given access level.
func (b hostBudget) allows(access model.Access) bool { return access < b.from || b.left > 0 }

// spend deducts a host from the budget, or returns false if the budget does not permit it.
func (b *hostBudget) spend(access model.Access) bool {
	if !b.allows(access) {
		return false
	}
	if access >= b.from {
		b.left--
	}
	return true
}

// keepAllowed drops the worst options so that any selection from the rest stays within the job's
// host budget.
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
