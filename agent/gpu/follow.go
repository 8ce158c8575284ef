package gpu

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"rcd/agent/probe"
)

// With devices: auto, the list of devices follows the hardware. A binding is stale if its GPU has
// other MIG instances now, or if a new card is in the slot of its GPU. Stale bindings are removed,
// and what is there now gets the number of the old GPU. Nothing is removed only because it is missing.

// card returns the UUID of the whole GPU.
func (r binding) card() string { return cmp.Or(r.Parent, r.UUID) }

// follows reports whether devices: auto has created a device, and the configuration does not name it.
func (s site) follows(name string) bool {
	r := s.known[name]
	listed := func(d Device) bool { return d.Name == name || (d.Bind != "" && d.Bind == r.UUID) }
	return s.auto && r.Auto && !slices.ContainsFunc(s.devices, listed)
}

// delay is why a stale binding stays.
type delay struct {
	err    error // the GPU does not respond; then the other fields are not set
	cause  cause
	text   string
	common string // see result
}

// follow removes the stale bindings of a GPU, or delays that. While it is delayed, the GPU gets no
// new devices.
func (b *binder) follow(g probe.GPU) {
	var stale []string
	instances, rebooted := 0, false
	for _, name := range slices.Sorted(maps.Keys(b.known)) {
		r := b.known[name]
		own := r.card() == g.UUID
		if !b.follows(name) {
			continue
		}
		if !own && !b.succeeds(g, r) {
			continue
		}
		if !own || !has(g, r) {
			stale = append(stale, name)
		}
		if r.Parent != "" {
			instances++
			rebooted = rebooted || r.Boot != b.boot
		}
	}
	// Instances are destroyed before new ones are created. After a boot, a service creates them one by
	// one, and it may have to turn MIG on first.
	allDestroyed := g.MIG && len(g.Instances) == 0
	incomplete := len(g.Instances) < instances && (rebooted || allDestroyed)
	var wait *delay
	switch leased := b.leasedAsBefore(g); {
	case g.Err != nil:
		wait = &delay{err: g.Err}
	case leased != "":
		b.closed[g.UUID] = true
		wait = &delay{cause: causeChanged, common: "the GPU has changed", text: fmt.Sprintf("the GPU has changed; the devices of %s appear when the lease on %s has ended", g.UUID, leased)}
	case incomplete && len(stale) > 0:
		b.incomplete = append(b.incomplete, g.UUID)
		if !slices.Contains(b.overdue, g.UUID) {
			wait = &delay{cause: causeLate, common: "MIG instances are missing on the GPU", text: fmt.Sprintf("MIG instances are missing on %s; create them, or the devices follow the GPU as it is after %v", g.UUID, silentFor)}
		}
	}
	for _, name := range stale {
		if wait != nil {
			b.delayed[name], b.closed[g.UUID] = *wait, true
			continue
		}
		if number, _, ok := gpuNumber(name); ok {
			b.numbers[g.UUID] = number
		}
		delete(b.known, name)
		b.replaced = append(b.replaced, name)
	}
}

// has reports whether a GPU has the form that a binding to it expects. A split GPU without instances
// counts as whole, so that a device shows its state.
func has(g probe.GPU, r binding) bool {
	if r.Parent == "" {
		return len(g.Instances) == 0
	}
	return slices.ContainsFunc(g.Instances, func(i probe.Instance) bool { return i.UUID == r.UUID })
}

// succeeds reports whether a GPU is a new card in the slot of a missing one. A GPU without a PCI
// address has a slot only if it is the only one.
func (b *binder) succeeds(g probe.GPU, r binding) bool {
	slotUnknown := g.PCI == "" && len(b.cards) > 1
	if _, listed := b.cards[r.card()]; listed || g.PCI != r.PCI || slotUnknown {
		return false
	}
	for _, other := range b.known {
		if other.card() == g.UUID {
			return false
		}
	}
	return true
}

// leasedAsBefore returns a device that has a lease on an earlier form of a GPU, or "". Its job could
// use what would be other devices now (law 1).
func (b *binder) leasedAsBefore(g probe.GPU) string {
	for _, name := range slices.Sorted(maps.Keys(b.known)) {
		r := b.known[name]
		repartitioned := r.card() == g.UUID && !has(g, r)
		earlier := repartitioned || (b.follows(name) && b.succeeds(g, r))
		if earlier && b.isLeased(name) {
			return name
		}
	}
	return ""
}

// leasedAsOther returns a device whose lease covers the GPU of d in another way, or "": under another
// name, as the whole GPU of an instance, or as an instance of a whole GPU.
func (b *binder) leasedAsOther(d Device, r binding) string {
	for _, name := range slices.Sorted(maps.Keys(b.known)) {
		other := b.known[name]
		renamed := other.UUID == r.UUID && name != d.Name
		otherForm := other.card() == r.card() && (other.Parent == "") != (r.Parent == "")
		if (renamed || otherForm) && b.isLeased(name) {
			return name
		}
	}
	return ""
}

// rest creates devices for the remaining units, in the order of their addresses. A split GPU without
// instances becomes one device, which cannot be used.
func (b *binder) rest(declared []Device, seen []probe.GPU) {
	taken := maps.Clone(b.known)
	for _, d := range declared {
		taken[d.Name] = b.bindings[d.Name]
	}
	for place, g := range seen {
		if g.UUID == "" || b.closed[g.UUID] {
			continue
		}
		units := slices.DeleteFunc(slices.Clone(b.units), func(u unit) bool { return u.place != place })
		isDevice := func(d Device) bool { return b.bindings[d.Name].card() == g.UUID }
		if len(units) == 0 && !slices.ContainsFunc(declared, isDevice) {
			units = []unit{{uuid: g.UUID, pci: g.PCI, part: whole, place: place}}
		}
		for _, u := range units {
			if u.uuid == "" || b.taken[u.uuid] != "" {
				continue
			}
			name := cmp.Or(b.formerName(u, declared), newName(u, taken, b.numbers))
			d, r := Device{Name: name}, binding{UUID: u.uuid, PCI: u.pci, Parent: u.parent, Auto: true}
			taken[d.Name], b.known[d.Name] = r, r
			b.judge(d, r)
		}
	}
}

// formerName returns the name that a unit had while the configuration listed it, if devices: auto could
// have chosen that name too. Otherwise it returns "".
func (b *binder) formerName(u unit, declared []Device) string {
	for _, name := range slices.Sorted(maps.Keys(b.known)) {
		_, part, automatic := gpuNumber(name)
		fits := automatic && (part == whole) == (u.part == whole)
		if fits && b.known[name].UUID == u.uuid && !slices.ContainsFunc(declared, func(d Device) bool { return d.Name == name }) {
			return name
		}
	}
	return ""
}

// newName returns the name of a GPU or an instance that is not configured: with the existing or
// inherited number of the GPU, or the first free one from its position on. taken are the used names
// with their bindings, and inherited the numbers of replaced devices by the UUID of their successor.
func newName(u unit, taken map[string]binding, inherited map[string]int) string {
	card := cmp.Or(u.parent, u.uuid)
	number, numbers := -1, map[int]bool{}
	for uuid, n := range inherited {
		numbers[n] = true
		if uuid == card {
			number = n
		}
	}
	for name, r := range taken {
		n, part, ok := gpuNumber(name)
		if !ok {
			continue
		}
		numbers[n] = true
		if (part == whole) == (r.Parent == "") && r.card() == card {
			number = n
		}
	}
	part := u.part
	_, wholeNameTaken := taken[gpuName(number, whole)]
	collides := part == whole && wholeNameTaken
	if number < 0 || collides {
		for number = u.place; numbers[number]; number++ {
		}
	}
	for _, is := taken[gpuName(number, part)]; is && part != whole; _, is = taken[gpuName(number, part)] {
		part++
	}
	return gpuName(number, part)
}
