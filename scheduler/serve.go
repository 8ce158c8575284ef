package scheduler

import (
	"math"

	"rcd/model"
	"rcd/model/selector"
)

// Special values of the longest runtime. Every requested runtime, including 0 (none), is above
// noDevice, and none is above unlimited.
const (
	noDevice  int64 = -1            // no device
	unlimited int64 = math.MaxInt64 // a device without a ceiling
)

// allowedBy returns the longest runtime that a device allows, in any state, or noDevice if its host
// no longer declares it.
func allowedBy(d *model.Device) int64 {
	switch {
	case d.Absent:
		return noDevice
	case d.MaxRuntimeS <= 0:
		return unlimited
	}
	return d.MaxRuntimeS
}

// Serves reports whether a registered device matches a selector, and whether one of these allows
// the runtime (seconds, 0: none requested). It ignores volatile labels and the state of devices,
// but not whether their hosts still declare them. text must be the text of sel.
func (s *Scheduler) Serves(text string, sel selector.Selector, runtimeS int64) (matched, tolerated bool) {
	t, ok := s.targets.Get(text)
	if !ok {
		t = s.selectorTarget(text, sel)
		s.targets.Set(text, t)
		s.retire(t) // kept for the next job or call
	}
	if t.stale {
		t.allows, t.stale = s.fleet.allows(t.stable), false
	}
	return t.allows > noDevice, t.allows > noDevice && runtimeS <= t.allows
}

// allows returns the longest runtime that a device of the set allows.
func (f *fleet) allows(set bitset) int64 {
	most := noDevice
	for slot := range set.all {
		most = max(most, allowedBy(f.slots[slot].device))
	}
	return most
}

// Devices determines which selectors match a set of devices. It indexes a label when
// the first selector uses it, and parses each value once.
type Devices struct {
	devices []*model.Device // the index is the slot in known
	known   labels
	read    map[string]bool // keys; never iterated

	displays bitset
}

// DevicesOf returns the set of these devices.
func DevicesOf(devices []*model.Device) *Devices {
	x := &Devices{devices: devices, read: map[string]bool{}}
	for i, d := range devices {
		x.known.live.set(i, true)
		x.displays.set(i, d.Display)
	}
	return x
}

// AnyMatch reports whether a device of the set matches, including volatile labels.
func (x *Devices) AnyMatch(sel selector.Selector) bool {
	for _, term := range sel.Conditions() {
		x.learn(term.Key())
	}
	matched, _ := x.known.matching(sel)
	dropDisplays(sel, x.displays, matched)
	return !matched.empty()
}

func (x *Devices) learn(key string) {
	if x.read[key] {
		return
	}
	x.read[key] = true
	for i, d := range x.devices {
		if text, ok := d.Label(key); ok {
			x.known.add(i, &model.Label{Key: key, Value: text})
		}
	}
}

// HostsFor returns how many hosts have at least perHost registered devices that match a selector and
// allow the runtime, in any state, and the largest number of them on one host. Serves must have been
// called for the selector before.
func (s *Scheduler) HostsFor(text string, runtimeS int64, perHost int) (hosts, most int) {
	t, _ := s.targets.Get(text)
	return s.hostsFor(t, runtimeS, perHost)
}

func (s *Scheduler) hostsFor(t *target, runtimeS int64, perHost int) (hosts, most int) {
	for _, h := range s.fleet.eachHost {
		n := s.stableOn(h, t, runtimeS)
		most = max(most, n)
		if n >= perHost {
			hosts++
		}
	}
	return hosts, most
}

// stableOn returns how many devices of a host match a target at some load, and allow a runtime.
func (s *Scheduler) stableOn(h *host, t *target, runtimeS int64) (n int) {
	for _, slot := range h.slots {
		if t.stable.has(slot) && runtimeS <= allowedBy(s.fleet.slots[slot].device) {
			n++
		}
	}
	return n
}
