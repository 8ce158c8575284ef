package scheduler

import (
	"iter"
	"math/bits"
	"slices"
	"strings"

	"rcd/internal/sorted"
	"rcd/model"
)

// fleet contains the registered devices. A device keeps its slot until it is removed.
type fleet struct {
	slots  []slot
	free   bitset // slots of free devices
	paused bitset // slots whose cost is at least restingCost
	unused []int  // slots of removed devices
	byID   []int  // used slots by device ID
	hosts  sorted.Map[string, *host]
	known  labels

	rackKeys bool        // see Scheduler.UseRackKeys
	skipFull bool        // see Scheduler.SkipFull
	sizes    bool        // see Scheduler.UseSizes
	weak     bool        // see Scheduler.UseWeakCards
	displays bitset      // slots of the devices with model.Device.Display
	cards    []cardSlots // with sizes; sorted, none empty
	groups   groups

	// See Scheduler.UseTimeLimits. Without it, the sets are empty.
	timeLimits bool
	limited    bitset // slots of the devices with a ceiling
	short      bitset // slots of the devices for which IsShort holds
	lasting    bitset // slots of the other devices that their hosts declare

	yielding bitset         // slots of the devices that an ordinary job can claim, and that are not free
	open     bitset         // these and the free ones
	marked   map[uint64]int // number of claimed devices, by their victim; never iterated
}

// eachHost visits the hosts by name, without allocating. It can be used in a range clause.
func (f *fleet) eachHost(visit func(string, *host) bool) { sorted.MapTree(f.hosts).Scan(visit) }

type slot struct {
	device  *model.Device // the row is shared and immutable
	host    *host
	ceiling int64         // seconds; 0: none
	cost    int32         // see costOf
	rank    int32         // index in byID
	labels  []*labelValue // effective labels by key
	link    string        // its NVLink island, or ""; see addHardware
	lacks   model.Ability
	fetches bool // its agent has model.ProtocolServed
	card    card
	size    int64 // see sizeRank

	pausedUsers []string // see Scheduler.pauseUsers

	// Copies from the row, because a reservation that moves to another job reads them for all devices.
	inPool    bool
	freeAtMS  int64 // see freeAt
	hasVictim bool
	permanent bool
	full      bool // see isFull
}

// host is a host with at least one device.
type host struct {
	name  string
	rack  string // see model.RackOf
	group int    // 1 + its index in groups.all; 0: it is common
	slots []int  // by device ID
	free  int    // number of free devices
	open  int    // number of open ones
	rank  setRank
	moved bool // listed in reservation.moved
}

// find returns the index of a device in byID, or where it belongs.
func (f *fleet) find(id string) (int, bool) {
	if n := len(f.byID); n > 0 && f.slots[f.byID[n-1]].device.ID < id {
		return n, false // a new scheduler gets its devices in this order
	}
	return slices.BinarySearchFunc(f.byID, id, func(slot int, id string) int {
		return strings.Compare(f.slots[slot].device.ID, id)
	})
}

// slot returns the slot of a device.
func (f *fleet) slot(id string) (int, bool) {
	i, ok := f.find(id)
	if !ok {
		return 0, false
	}
	return f.byID[i], true
}

// slotsSuffix makes the slots of a host a host of their own, so that free slots do not change which host gets a job
// for devices.
const slotsSuffix = "/slots"

// add assigns a slot to a new device.
func (f *fleet) add(d *model.Device) int {
	n := len(f.slots)
	if last := len(f.unused) - 1; last >= 0 {
		n, f.unused = f.unused[last], f.unused[:last]
	} else {
		f.slots = append(f.slots, slot{})
	}
	name := d.Host
	if d.IsSlot() {
		name += slotsSuffix
	}
	h, ok := f.hosts.Get(name)
	if !ok {
		h = &host{name: name, group: f.groups.ofHost[d.Host]}
		f.hosts.Set(h.name, h)
	}
	f.slots[n] = slot{host: h}
	f.setRow(n, d)
	f.known.live.set(n, true)
	i, _ := f.find(d.ID)
	f.byID = slices.Insert(f.byID, i, n)
	f.rank(i)
	j, _ := slices.BinarySearchFunc(h.slots, d.ID, func(slot int, id string) int { return strings.Compare(f.slots[slot].device.ID, id) })
	h.slots = slices.Insert(h.slots, j, n)
	return n
}

// setFree stores whether a device is free.
func (f *fleet) setFree(slot int, free bool) {
	if f.free.has(slot) == free {
		return
	}
	f.free.set(slot, free)
	if free {
		f.slots[slot].host.free++
	} else {
		f.slots[slot].host.free--
	}
}

// rank updates the ranks from an index in byID.
func (f *fleet) rank(from int) {
	for i := from; i < len(f.byID); i++ {
		f.slots[f.byID[i]].rank = int32(i)
	}
}

// change describes a change of a device: its slot, whether it is new or has a different ceiling,
// and the labels whose value has changed.
type change struct {
	slot   int
	isNew  bool
	allows bool
	keys   []string // sorted

	display bool // it has become a display card, or has stopped being one
}

// concerns reports whether the change can affect whether a target matches.
func (c *change) concerns(t *target) bool {
	return c.isNew || c.display || t.whole && slices.Contains(c.keys, model.MIGLabel) || slices.ContainsFunc(t.selector.Keys(), func(key string) bool {
		_, changed := slices.BinarySearch(c.keys, key)
		return changed
	})
}

// put stores a device. hardware is Scheduler.Hardware.
func (f *fleet) put(d *model.Device, hardware bool) change {
	n, ok := f.slot(d.ID)
	if !ok {
		n = f.add(d)
	}
	s := &f.slots[n]
	c := change{slot: n, isNew: !ok, allows: allowedBy(s.device) != allowedBy(d)}
	c.display = f.displays.has(n) != d.Display
	f.displays.set(n, d.Display)
	f.setRow(n, d)
	f.setCeiling(n, d)
	s.lacks = d.Lacks()
	s.fetches = ProtocolOf(d) >= model.ProtocolServed
	s.labels, c.keys = f.known.replace(n, s.labels, d)
	s.cost = costOf(d, len(s.labels))
	f.paused.set(n, s.cost >= restingCost)
	if hardware {
		s.addHardware()
	}
	if f.sizes {
		f.setCard(n, f.cardOf(n))
	}
	s.size = f.sizeRank(n)
	if _, has := d.Label(model.RackLabel); has || s.host.rack != "" {
		f.updateRack(s.host)
	}
	return c
}

// setState stores a device of which only the state has changed. It returns its slot and its last row.
func (f *fleet) setState(d *model.Device) (slot int, was *model.Device) {
	n, ok := f.slot(d.ID)
	if !ok {
		panic("scheduler: unknown device " + d.ID)
	}
	was = f.slots[n].device
	f.setRow(n, d)
	return n, was
}

// remove removes a registered device.
func (f *fleet) remove(id string) {
	i, _ := f.find(id)
	n := f.byID[i]
	for _, v := range f.slots[n].labels {
		f.known.drop(n, v)
	}
	f.setRow(n, nil)
	f.setCard(n, card{})
	f.setCeiling(n, nil)
	h := f.slots[n].host
	h.slots = slices.DeleteFunc(h.slots, func(slot int) bool { return slot == n })
	f.updateRack(h)
	if len(h.slots) == 0 {
		f.hosts.Delete(h.name)
	}
	f.slots[n] = slot{}
	f.paused.set(n, false)
	f.displays.set(n, false)
	f.known.live.set(n, false)
	f.unused = append(f.unused, n)
	f.byID = slices.Delete(f.byID, i, i+1)
	f.rank(i)
}

// Additional cost of devices that are used outside rc, of suspect devices, and of paused ones.
const (
	outsideCost = 1 << 27
	suspectCost = 1 << 28
	restingCost = 1 << 29
)

// costOf returns the cost by which matching devices are sorted: suspect ones after the others,
// paused ones last, and otherwise those with fewer labels first. All matching devices have the
// labels that the selector uses, so fewer labels mean fewer unused ones.
func costOf(d *model.Device, labels int) int32 {
	switch {
	case d.PauseEndUptimeMS != 0:
		return restingCost + int32(labels)
	case d.Suspect != "":
		return suspectCost + int32(labels)
	}
	return int32(labels)
}

// bitset is a set of small numbers.
type bitset []uint64

func (b bitset) has(i int) bool {
	return i/64 < len(b) && b[i/64]&(1<<(i%64)) != 0
}

func (b *bitset) set(i int, on bool) {
	for i/64 >= len(*b) {
		if !on {
			return
		}
		*b = append(*b, 0)
	}
	if on {
		(*b)[i/64] |= 1 << (i % 64)
	} else {
		(*b)[i/64] &^= 1 << (i % 64)
	}
}

// add adds the numbers of the other set.
func (b *bitset) add(other bitset) {
	for len(*b) < len(other) {
		*b = append(*b, 0)
	}
	for w, word := range other {
		(*b)[w] |= word
	}
}

// addAll adds numbers.
func (b *bitset) addAll(numbers iter.Seq[int]) {
	for i := range numbers {
		b.set(i, true)
	}
}

// keep removes all numbers that are not in the other set.
func (b bitset) keep(other bitset) {
	for w := range b {
		if w < len(other) {
			b[w] &= other[w]
		} else {
			b[w] = 0
		}
	}
}

// all yields the numbers in ascending order.
func (b bitset) all(yield func(int) bool) { b.both(b)(yield) }

// both yields the numbers that are also in the other set, in ascending order.
func (b bitset) both(other bitset) iter.Seq[int] {
	return func(yield func(int) bool) {
		for w := range min(len(b), len(other)) {
			for word := b[w] & other[w]; word != 0; word &= word - 1 {
				if !yield(w*64 + bits.TrailingZeros64(word)) {
					return
				}
			}
		}
	}
}

// meets reports whether the sets have a number in common.
func (b bitset) meets(other bitset) bool {
	for w := range min(len(b), len(other)) {
		if b[w]&other[w] != 0 {
			return true
		}
	}
	return false
}

// empty reports whether the set has no number.
func (b bitset) empty() bool {
	return !slices.ContainsFunc(b, func(word uint64) bool { return word != 0 })
}
