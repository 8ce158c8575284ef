package scheduler

import (
	"cmp"
	"slices"

	"rcd/internal/defect"
)

// choose returns the slots of the free devices on which the first job of a band would start now, or
// nil if it must wait. head is the place of the job in the queue.
func (s *Scheduler) choose(c *class, b *band, head Turn) []int {
	r := s.newRequest(c, b, head)
	if s.Invisible && c.needs.role == claimant {
		if j := s.claimants[c.needs.job]; s.waitsForClaim(j) {
			return s.chooseNoWorse(&r, j)
		}
	}
	return s.chooseOn(&r)
}

// chooseOn returns the devices for a request, if possible on other hosts than one that has failed.
func (s *Scheduler) chooseOn(r *request) []int {
	if r.except = r.class.needs.only.failed; r.except != "" {
		if slots := s.chooseFor(r); slots != nil {
			return slots
		}
		r.except = ""
	}
	return s.chooseFor(r)
}

func (s *Scheduler) chooseFor(r *request) []int {
	c := r.class
	if c.needs.devices() == 1 {
		if slot := s.best(r); slot >= 0 {
			return []int{slot}
		}
		return nil
	}
	if c.needs.role == claimant {
		return s.chooseAgain(r)
	}
	return s.bestFit(r, s.set)
}

// request is a job that could start now.
type request struct {
	class  *class
	band   *band
	head   Turn
	later  bool   // it must not delay the reservation
	except string // a host that it does not get, or ""
	source string // see chooseAtSource; otherwise ""
	// amongOpen: it can get all open devices, not only free ones. byOpen: they count as free for the order of hosts.
	amongOpen, byOpen bool
	narrowing         *narrowing // see bestFit; otherwise nil
	// hurried: it has a deadline, so among victims the time counts before the rules of fit.go.
	hurried bool
	// gradeBelow: unless it is 0, the job gets only devices with a smaller fleet.grade.
	gradeBelow int32
	// brevityBelow is the same for fleet.brevity.
	brevityBelow int64
	lent         bool // see chooseLent
	member       bool // see chooseAsMember
}

func (s *Scheduler) newRequest(c *class, b *band, head Turn) request {
	return request{class: c, band: b, head: head, later: s.holds(c, head)}
}

// pool returns the devices that the job can get.
func (r *request) pool(f *fleet) bitset {
	if r.amongOpen {
		return f.open
	}
	return f.free
}

// roomOn returns the number by which hosts are sorted for the job.
func (r *request) roomOn(h *host) int {
	if r.byOpen {
		return h.open
	}
	return h.free
}

// usable reports whether a free device that matches can run the job.
func (s *Scheduler) usable(r *request, slot int) bool { return s.usableAt(r, slot, s.nowMS) }

// usableAt is usable for a job that gets the device at an uptime.
func (s *Scheduler) usableAt(r *request, slot int, startMS int64) bool {
	if r.class.restricted && s.excludes(r, slot) {
		return false
	}
	f := &s.fleet
	if f.isFullFor(r.class.target, slot) || f.exceeds(r.class, r.band, f.slots[slot].host) {
		return false
	}
	if r.narrowing != nil && !r.narrowing.admits(f, r, slot) {
		return false
	}
	if r.gradeBelow != 0 && f.grade(slot) >= r.gradeBelow {
		return false
	}
	if r.brevityBelow != 0 && f.brevity(r.band, slot) >= r.brevityBelow {
		return false
	}
	ceiling := f.slots[slot].ceiling
	if !r.band.toleratedBy(ceiling) || s.skips(r.class, r.band, slot) || s.avoids(r.class, r.band, slot) {
		return false
	}
	if r.class.needs.promised {
		return s.keepsPromise(slot, startMS)
	}
	if r.class.needs.role == background && !f.suitsBackground(r, slot) {
		return false
	}
	if s.reserve.furtherSlots.has(slot) {
		return r.lent || !s.delaysFurther(r, slot, startMS)
	}
	if !r.later || !s.reserve.slots.has(slot) {
		return true
	}
	if r.class.needs.only.source == "" && s.endsBy(r.band, ceiling, startMS, s.reserve.untilMS) {
		return true
	}
	return s.canBeStopped(r, startMS)
}

// best returns the best device for a job that needs one, or -1: the one with the lowest cost, then
// on the host with the fewest free devices, then the smallest ID.
func (s *Scheduler) best(r *request) int {
	f, t := &s.fleet, r.class.target
	if len(t.pinned) == 1 {
		slot, ok := f.slot(t.pinned[0])
		if !ok || !f.free.has(slot) || !s.usable(r, slot) {
			return -1
		}
		return slot
	}
	if defect.Queue && !f.free.has(0) {
		return -1
	}
	found := -1
	if r.byOpen {
		found = s.bestOpen(r)
	} else {
		for n := range t.matched.both(f.free) {
			if s.usable(r, n) && (found < 0 || f.better(r, n, found)) {
				found = n
			}
		}
	}
	if found < 0 || !f.free.has(found) {
		return found
	}
	kind := f.fitFor(r, found)
	return f.sameNode(found, func(n int) bool { return t.matched.has(n) && f.fitFor(r, n) == kind && s.usable(r, n) })
}

func (f *fleet) better(r *request, n, than int) bool {
	a, b := &f.slots[n], &f.slots[than]
	if order := f.compareFor(r, n, than); order != 0 {
		return order < 0
	}
	if a.host.free != b.host.free {
		return a.host.free < b.host.free
	}
	return a.rank < b.rank
}

// sameNode returns the device to use instead of the best one, among those of its host with the same
// cost: one whose NVLink island, then whose NUMA node has the fewest, so that whole ones stay free.
func (f *fleet) sameNode(best int, usable func(int) bool) int {
	if f.node(best) == "" && f.slots[best].link == "" {
		return best
	}
	var same []int
	for _, n := range f.slots[best].host.slots {
		if f.free.has(n) && f.slots[n].cost == f.slots[best].cost && usable(n) {
			same = append(same, n)
		}
	}
	return f.pickLinked(same, 1)[0]
}

// nodeLabel is the label with the NUMA node of a device.
const nodeLabel = "numa"

// node returns the NUMA node of a device, or "".
func (f *fleet) node(slot int) string {
	text, _ := f.slots[slot].device.Label(nodeLabel)
	return text
}

// pick returns n of the devices of one host, of which there are at least n, sorted by ID: those that
// are not suspect first, then those of one NUMA node, the smallest one that has enough; then the ones
// with the lowest cost. of is sorted by ID.
func (f *fleet) pick(of []int, n int) []int { return f.byRank(f.byNode(of, n)[:n]) }

// byRank sorts devices by ID, in place.
func (f *fleet) byRank(slots []int) []int {
	slices.SortFunc(slots, func(a, b int) int { return cmp.Compare(f.slots[a].rank, f.slots[b].rank) })
	return slots
}

// byNode returns all devices in the order in which pick takes n of them.
func (f *fleet) byNode(of []int, n int) []int {
	type group struct {
		node  string
		slots []int
	}
	var groups []group
	for _, slot := range of {
		node := f.node(slot)
		i := slices.IndexFunc(groups, func(g group) bool { return g.node == node })
		if i < 0 {
			i, groups = len(groups), append(groups, group{node: node})
		}
		groups[i].slots = append(groups[i].slots, slot)
	}
	// A group that has enough comes first, the smallest of these; then the others, the largest first.
	slices.SortStableFunc(groups, func(a, b group) int {
		if enough := len(a.slots) >= n; enough != (len(b.slots) >= n) {
			if enough {
				return -1
			}
			return 1
		} else if enough {
			return cmp.Compare(len(a.slots), len(b.slots))
		}
		return cmp.Compare(len(b.slots), len(a.slots))
	})
	var sorted []int
	for _, g := range groups {
		slices.SortStableFunc(g.slots, func(a, b int) int { return cmp.Compare(f.slots[a].cost, f.slots[b].cost) })
		sorted = append(sorted, g.slots...)
	}
	return sorted
}

// hostOption is a host with enough usable devices for a job that needs several.
type hostOption struct {
	host     *host
	slots    []int // the usable devices; after bestHosts, those that the job would get
	suspects int
	outside  int // set by bestHosts
	splits   int // set by bestHosts
	room     int // see request.roomOn

	cheapest []int // see priceOptions
	price    claimPrice
}

// set returns the devices for a job that needs several, by host and ID, or nil.
func (s *Scheduler) set(r *request) []int {
	f, t, needs := &s.fleet, r.class.target, r.class.needs
	var options []hostOption
	var buffer []int
	pool := r.pool(f)
	if !t.matched.meets(pool) { // as for all other candidates when a job has got the last free host
		return nil
	}
	for _, h := range f.eachHost {
		if r.roomOn(h) < needs.perHost || !r.amongOpen && h.free < needs.perHost {
			continue
		}
		buffer = buffer[:0]
		trusted := 0
		for _, n := range h.slots {
			if !pool.has(n) || !t.matched.has(n) || !s.usable(r, n) {
				continue
			}
			buffer = append(buffer, n)
			if f.slots[n].cost < suspectCost {
				trusted++
			}
		}
		if len(buffer) < needs.perHost {
			continue
		}
		o := hostOption{host: h, slots: slices.Clone(buffer), suspects: max(needs.perHost-trusted, 0), room: r.roomOn(h)}
		if r.source != "" && r.source == f.slots[buffer[0]].device.Host {
			o.room = sourceRoom
		}
		if o.suspects == 0 && t.pinned == nil {
			o.slots = slices.DeleteFunc(o.slots, func(n int) bool { return f.slots[n].cost >= suspectCost })
		}
		options = append(options, o)
	}
	if needs.hosts > 1 {
		options = f.keepAllowed(r, options)
	}
	if len(options) < needs.hosts {
		return nil
	}
	if r.amongOpen {
		s.priceOptions(options, s.chooseHosts(slices.Clone(options), needs), needs.perHost)
	}
	var chosen []int
	for _, o := range s.chooseHosts(options, needs) {
		chosen = append(chosen, s.orCheapest(&o)...)
	}
	return f.byRank(chosen)
}

func (s *Scheduler) chooseHosts(options []hostOption, needs needs) []hostOption {
	if s.Racks && needs.hosts > 1 {
		return s.hostsInOneRack(options, needs)
	}
	return s.bestHosts(options, needs)
}

// bestHosts returns the hosts for a job among enough options, which it changes. Those with the fewest
// free devices come first, so that the largest free sets remain, and before that those where the job
// needs no suspect device, none that is used outside rc, and no more NVLink islands than its size requires.
func (s *Scheduler) bestHosts(options []hostOption, needs needs) []hostOption {
	f := &s.fleet
	slices.SortStableFunc(options, func(a, b hostOption) int {
		return cmp.Or(cmp.Compare(a.suspects, b.suspects), cmp.Compare(a.room, b.room))
	})
	flawless := 0
	for i := range options {
		if flawless == needs.hosts {
			options = options[:i] // no later host can be better than these
			break
		}
		o := &options[i]
		o.slots = s.pick(o.slots, needs.perHost)
		if o.outside, o.splits = f.usedOutside(o.slots), f.splits(o.host, o.slots); o.outside+o.splits == 0 {
			flawless++
		}
	}
	slices.SortStableFunc(options, func(a, b hostOption) int {
		return cmp.Or(cmp.Compare(a.suspects, b.suspects), cmp.Compare(a.outside, b.outside), cmp.Compare(a.splits, b.splits))
	})
	return options[:needs.hosts]
}
