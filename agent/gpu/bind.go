package gpu

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"rcd/agent/probe"
)

// Device is a device of the configuration.
type Device struct {
	Name      string
	Bind      string // UUID or PCI address of its GPU; "" : not configured
	Simulated bool   // it is no GPU
	Parts     int    // the number of parts into which it is divided; below 2: it is whole

	// opaque marks a device with Parts that is real hardware, but counts as Simulated because the
	// library cannot monitor it.
	opaque bool
}

// binding is the GPU of a device. It does not change, because the numbers of the driver may change
// with each boot.
type binding struct {
	UUID   string `cbor:"1,keyasint"`           // of the GPU, or of the instance
	PCI    string `cbor:"2,keyasint,omitempty"` // its last address
	Parent string `cbor:"3,keyasint,omitempty"` // UUID of the GPU that it is an instance of
	Asked  string `cbor:"4,keyasint,omitempty"` // Device.Bind at that time
	Auto   bool   `cbor:"5,keyasint,omitempty"` // the configuration does not name the device
	Part   string `cbor:"6,keyasint,omitempty"` // probe.Instance.Part
	Boot   string `cbor:"7,keyasint,omitempty"` // of an instance: the last boot in which it existed
}

// result contains the GPU of each device, based on the GPUs that the driver lists. A device in none
// of the maps is not a GPU, as far as is known.
type result struct {
	bindings map[string]binding // all bindings to store
	found    map[string]unit    // the GPU responds
	silent   map[string]unit    // the GPU does not respond; err says why
	gone     map[string]string  // why the device cannot be used
	causes   map[string]cause   // of gone; causeBroken may be missing
	common   map[string]string  // gone in short, for the Cause of a fault; missing: the whole text
	notices  []string
	blind    error // a GPU exists whose UUID is not known
	// replaced are the devices whose stale bindings were removed. A name may be in use again.
	replaced []string
	// incomplete are the UUIDs of GPUs whose instances may still be created.
	incomplete []string
}

// unit is a whole GPU, or an instance of a split one.
type unit struct {
	uuid, pci, parent, path string
	index, part             int // part: number of the instance on its GPU, or whole
	place                   int // of the GPU among all, in the order of their addresses
	facts                   probe.Facts
	err                     error
}

const whole = -1

// noIndex is the index of the entry that stands for all GPUs of a driver that does not respond.
const noIndex = -1

// site is what is known about a host before a scan.
type site struct {
	devices []Device // of the configuration
	auto    bool     // every remaining GPU is a device as well
	known   map[string]binding
	boot    string          // its ID
	leased  func() []string // returns the devices with a live lease, whole or in part; nil: there are none
	overdue []string        // UUIDs of GPUs that have been incomplete for too long
}

// binder computes a result.
type binder struct {
	result
	site
	units   []unit
	cards   map[string]probe.GPU // by UUID
	taken   map[string]string    // device by UUID
	claimed map[string]string    // device by the recorded UUID, for declared devices
	delayed map[string]delay     // by device
	closed  map[string]bool      // GPUs that get no new devices, by UUID
	numbers map[string]int       // that GPUs inherit from replaced devices, by UUID
}

// bind finds the GPU of each device.
func (s site) bind(seen []probe.GPU) result {
	b := newBinder(s, seen)
	for _, g := range seen {
		if s.auto && g.UUID != "" {
			b.follow(g)
		}
	}
	known := b.known
	declared := declare(s.devices, s.auto, known)
	for _, d := range declared {
		if r, ok := known[d.Name]; ok && r.Asked == d.Bind {
			b.claimed[r.UUID] = d.Name
		}
	}
	slices.SortStableFunc(declared, func(x, y Device) int { return cmp.Compare(b.rank(x), b.rank(y)) })
	for _, d := range declared {
		if d.Simulated {
			continue
		}
		r, ok := known[d.Name]
		if !ok || r.Asked != d.Bind {
			r, ok = b.first(d)
		}
		old, was := known[d.Name]
		switch {
		case !ok:
		case was && old.UUID != r.UUID && b.isLeased(d.Name):
			b.keepForLease(d, old)
		default:
			b.judge(d, r)
		}
	}
	if s.auto {
		b.rest(declared, seen)
	}
	b.keep()
	b.checkDivisions()
	return b.result
}

// declare returns the devices of a host: those of the configuration, in its order, then those known
// from earlier runs.
func declare(devices []Device, auto bool, known map[string]binding) []Device {
	out := slices.Clone(devices)
	if !auto {
		return out
	}
	var more []string
	for name := range known {
		if (site{devices: devices, auto: auto, known: known}).follows(name) {
			more = append(more, name)
		}
	}
	slices.SortFunc(more, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b)) }) // gpu10 after gpu9
	for _, name := range more {
		out = append(out, Device{Name: name})
	}
	return out
}

func newBinder(s site, seen []probe.GPU) *binder {
	b := &binder{
		site: s, cards: map[string]probe.GPU{}, taken: map[string]string{}, claimed: map[string]string{},
		delayed: map[string]delay{}, closed: map[string]bool{}, numbers: map[string]int{},
	}
	b.known = map[string]binding{}
	maps.Copy(b.known, s.known)
	b.result = result{bindings: map[string]binding{}, found: map[string]unit{}, silent: map[string]unit{}, gone: map[string]string{}, causes: map[string]cause{}, common: map[string]string{}}
	for place, g := range seen {
		if g.UUID == "" {
			b.blind = g.Err
		} else {
			b.cards[g.UUID] = g
		}
		if !g.MIG {
			b.units = append(b.units, unit{uuid: g.UUID, pci: g.PCI, index: g.Index, part: whole, place: place, facts: g.Facts, err: g.Err})
			continue
		}
		for i, part := range g.Instances {
			b.units = append(b.units, unit{uuid: part.UUID, pci: g.PCI, parent: g.UUID, path: part.Part, index: g.Index, part: i, place: place, facts: part.Facts, err: g.Err})
		}
	}
	return b
}

// rank orders the devices: first those whose GPU is configured, then those with a binding, then
// those with the name of a GPU, then the others.
func (b *binder) rank(d Device) int {
	_, isPCI := probe.CanonicalPCI(d.Bind)
	r, known := b.known[d.Name]
	_, _, named := gpuNumber(d.Name)
	switch {
	case d.Bind != "" && !isPCI:
		return 0
	case isPCI:
		return 1
	case known && r.Asked == d.Bind:
		return 2
	case named:
		return 3
	}
	return 4
}

// find returns the first unit for which is returns true.
func (b *binder) find(is func(unit) bool) (unit, bool) {
	i := slices.IndexFunc(b.units, is)
	if i < 0 {
		return unit{}, false
	}
	return b.units[i], true
}

// first returns the GPU of a device without a binding.
func (b *binder) first(d Device) (binding, bool) {
	if slot, ok := probe.CanonicalPCI(d.Bind); ok {
		u, ok := b.find(func(u unit) bool { return u.part == whole && u.uuid != "" && u.pci == slot })
		switch {
		case ok:
			return binding{UUID: u.uuid, PCI: u.pci, Asked: d.Bind}, true
		case b.blind != nil:
			b.silent[d.Name] = unit{err: b.blind}
		default:
			b.gone[d.Name] = fmt.Sprintf("no complete GPU at PCI address %s, which is configured for %s; correct pci and restart the agent, or check the card", slot, d.Name)
		}
		return binding{}, false
	}
	if d.Bind != "" {
		return binding{UUID: d.Bind, Asked: d.Bind}, true
	}
	number, part, named := gpuNumber(d.Name)
	if !named {
		var ok bool
		if number, ok = trailingInteger(d.Name); !ok {
			return binding{}, false
		}
	}
	u, ok := b.find(func(u unit) bool { return u.index == number && u.part == part })
	isSplit := slices.ContainsFunc(b.units, func(u unit) bool { return u.index == number && u.part != whole })
	switch {
	case ok && u.uuid != "" && b.taken[u.uuid] == "" && b.claimed[u.uuid] == "":
		return binding{UUID: u.uuid, PCI: u.pci, Parent: u.parent}, true
	case named && part == whole && isSplit:
		b.gone[d.Name] = fmt.Sprintf("MIG is on for GPU %d, so %s cannot be a device; list its instances (gpu%d-mig0 etc.), or set devices: auto", number, d.Name, number)
	case named && ok && u.uuid != "":
		b.common[d.Name] = "the GPU is already device " + cmp.Or(b.taken[u.uuid], b.claimed[u.uuid])
		b.gone[d.Name] = fmt.Sprintf("GPU %d is %s, which is already device %s, so jobs on %s would share that GPU; set uuid or pci for %s, or remove it from the configuration, and restart the agent",
			number, u.uuid, cmp.Or(b.taken[u.uuid], b.claimed[u.uuid]), d.Name, d.Name)
	case named && ok && errors.Is(u.err, probe.ErrLost):
		b.lost(d, binding{UUID: fmt.Sprint("GPU ", number)}, u)
	case named && ok:
		b.silent[d.Name] = unit{err: cmp.Or(u.err, b.blind)}
	case named && b.driverFails():
		b.silent[d.Name] = unit{err: b.blind}
	case named && b.blind == nil:
		b.notices = append(b.notices, fmt.Sprintf("%s is not a GPU of this host: no free GPU has that number; correct the configuration, or set uuid or pci", d.Name))
	}
	return binding{}, false
}

// driverFails reports whether the host has a driver that lists no GPU because of an error. A host without
// a driver may have no GPUs, whatever its devices are named.
func (b *binder) driverFails() bool {
	u, ok := b.find(func(u unit) bool { return u.index == noIndex })
	return ok && (errors.Is(u.err, probe.ErrNotReady) || !errors.Is(u.err, probe.ErrAbsent))
}

// judge sets the state of a device by the state of its GPU.
func (b *binder) judge(d Device, r binding) {
	other := b.taken[r.UUID]
	switch {
	case other != "" && r.Auto && b.isLeased(d.Name):
		b.keepForLease(d, r)
		return
	case other != "" && r.Auto:
		return // the configuration has another name for this GPU
	case other != "":
		b.bindings[d.Name] = r
		b.common[d.Name] = "the GPU is already device " + other
		b.gone[d.Name] = fmt.Sprintf("%s is already device %s; correct the configuration", r.UUID, other)
		return
	}
	slot, asked := probe.CanonicalPCI(r.Asked)
	u, ok := b.find(func(u unit) bool { return u.uuid == r.UUID && (!asked || u.pci == slot) })
	if !ok {
		b.missing(d, r)
		return
	}
	r.PCI, r.Parent, r.Part = cmp.Or(u.pci, r.PCI), u.parent, cmp.Or(u.path, r.Part)
	if r.Parent != "" {
		r.Boot = b.boot
	}
	b.bindings[d.Name], b.taken[r.UUID] = r, d.Name
	switch leased := b.leasedAsOther(d, r); {
	case u.err == nil && leased != "":
		b.common[d.Name] = leased + " has a lease on the same GPU"
		b.unusable(d, causeChanged, fmt.Sprintf("%s has a lease on the same GPU, %s; wait until it has ended", leased, r.card()))
	case u.err == nil:
		b.found[d.Name] = u
	case errors.Is(u.err, probe.ErrLost):
		b.lost(d, r, u)
	default:
		b.silent[d.Name] = u
	}
}

// missing handles a device whose GPU the driver does not list. If another card is in the slot of a
// configured device, an operator decides whether it replaces the old one.
func (b *binder) missing(d Device, r binding) {
	slot, asked := probe.CanonicalPCI(r.Asked)
	if !asked {
		slot = r.PCI
	}
	at, _ := b.find(func(u unit) bool { return u.part == whole && u.pci != "" && u.pci == slot })
	isNew := at.uuid != "" && b.taken[at.uuid] == "" && b.claimed[at.uuid] == ""
	b.bindings[d.Name], b.taken[r.UUID] = r, d.Name
	wait, isDelayed := b.delayed[d.Name]
	g := b.cards[r.card()]
	isSplit := g.MIG && r.Parent == ""
	doubt, isLost := b.doubt(r, slot)
	was := ""
	if r.PCI != "" {
		was = " (it was at PCI address " + r.PCI + ")"
	}
	switch {
	case isLost:
		b.lost(d, r, unit{err: doubt})
	case doubt != nil || wait.err != nil:
		b.silent[d.Name] = unit{uuid: r.UUID, err: cmp.Or(doubt, wait.err)}
	case isDelayed:
		b.common[d.Name] = wait.common
		b.unusable(d, wait.cause, wait.text)
	case isSplit && b.follows(d.Name):
		b.common[d.Name] = "MIG is on with no instances"
		b.unusable(d, causeChanged, fmt.Sprintf("MIG is on with no instances; create them on %s, or turn MIG off", r.UUID))
	case b.follows(d.Name):
		b.common[d.Name] = "missing card: the GPU is gone: the driver does not list it"
		b.unusable(d, causeMissing, fmt.Sprintf("missing card: %s of %s is gone: the driver does not list it%s; check dmesg and the card, or put a new one in its slot", r.UUID, d.Name, was))
	case isSplit:
		b.common[d.Name] = "MIG was turned on for the GPU: its instances are devices instead"
		b.gone[d.Name] = fmt.Sprintf("MIG was turned on for %s of %s: its instances are devices instead; turn MIG off, or remove %s from the configuration", r.UUID, d.Name, d.Name)
	case r.Parent != "":
		b.common[d.Name] = "the GPU is gone: the MIG instances of its GPU have changed"
		b.gone[d.Name] = fmt.Sprintf("%s of %s is gone: the MIG instances of its GPU have changed; create the instance again, or remove %s from the configuration", r.UUID, d.Name, d.Name)
	case isNew && (asked || r.Asked == ""): // the configuration names no UUID
		b.common[d.Name] = "the GPU is gone, and another one is at its PCI address"
		b.gone[d.Name] = fmt.Sprintf("%s of %s is gone, and %s is at its PCI address %s; if that is the new card of %s, stop the agent, run rcd agent devices --forget %s, start the agent, then return the device",
			r.UUID, d.Name, at.uuid, slot, d.Name, d.Name)
	default:
		b.common[d.Name] = "the GPU is gone: the driver does not list it"
		b.gone[d.Name] = fmt.Sprintf("%s of %s is gone: the driver does not list it%s; check dmesg and the card, restart the agent, then return the device", r.UUID, d.Name, was)
	}
}

// doubt returns the error of a GPU that may be that of a missing binding, or nil. A lost GPU often
// reports neither its UUID nor its address.
func (b *binder) doubt(r binding, slot string) (err error, isLost bool) {
	if g, listed := b.cards[r.card()]; listed {
		return g.Err, errors.Is(g.Err, probe.ErrLost)
	}
	for _, u := range b.units {
		switch elsewhere := u.pci != "" && slot != "" && u.pci != slot; {
		case u.uuid != "" || elsewhere:
		case u.index == noIndex && len(b.cards) > 0 && probe.IsAMD(r.card()): // the driver of another vendor
		case u.index != noIndex && errors.Is(u.err, probe.ErrLost):
			isLost = isLost || err == nil
			err = cmp.Or(err, u.err)
		default: // it may be the one that is only slow
			err, isLost = u.err, false
		}
	}
	return err, isLost
}

// unusable reports a device that returns without an operator.
func (b *binder) unusable(d Device, why cause, text string) {
	b.gone[d.Name], b.causes[d.Name] = text, why
}

// lost reports a GPU that no longer works.
func (b *binder) lost(d Device, r binding, u unit) {
	b.common[d.Name] = fmt.Sprintf("the GPU does not work: %v", u.err)
	b.gone[d.Name] = fmt.Sprintf("%s of %s does not work: %v; check dmesg and the card, restart the agent, then return the device", r.UUID, d.Name, u.err)
}

// isLeased reports whether a device may have a live lease.
func (s site) isLeased(name string) bool { return s.leased != nil && slices.Contains(s.leased(), name) }

// keepForLease leaves a device on its GPU although the configuration has changed. The binding is the
// only record of which GPU the device's job uses.
func (b *binder) keepForLease(d Device, r binding) {
	b.bindings[d.Name] = r
	b.common[d.Name] = "the configuration of the device has changed during its lease"
	b.unusable(d, causeChanged, fmt.Sprintf("the configuration of %s has changed, but its job still uses %s; wait until the lease has ended", d.Name, r.UUID))
}

// keep adds the bindings of devices that are not declared, because they may be declared again, or
// still have a lease.
func (b *binder) keep() {
	for name, r := range b.known {
		_, has := b.bindings[name]
		hasOtherName := r.Auto && b.taken[r.UUID] != ""
		if !has && (!hasOtherName || b.isLeased(name)) {
			b.bindings[name] = r
		}
	}
}

// gpuName returns the automatic name of a GPU, or of an instance.
func gpuName(number, part int) string {
	if part == whole {
		return fmt.Sprintf("gpu%d", number)
	}
	return fmt.Sprintf("gpu%d-mig%d", number, part)
}

// gpuNumber parses an automatic name.
func gpuNumber(name string) (number, part int, ok bool) {
	if _, err := fmt.Sscanf(name, "gpu%d-mig%d", &number, &part); err != nil {
		part = whole
	}
	return number, part, number >= 0 && name == gpuName(number, part)
}

// trailingInteger returns the number at the end of a name.
func trailingInteger(name string) (int, bool) {
	digits := name[len(strings.TrimRight(name, "0123456789")):]
	n, err := strconv.ParseUint(digits, 10, 31)
	return int(n), err == nil
}
