package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
	"rcd/model/selector"
)

// The rules in this file follow from what agents detect about GPUs. Only NeedsWhole can make a job wait;
// the others choose among free devices.

// setPrefix begins the key of the target of a selector for several devices. No selector or device ID
// contains it.
const setPrefix = "=\x00"

// isSet reports whether a job needs several devices.
func isSet(s *model.JobSpec) bool { return s.PerHost() > 1 || s.Hosts > 1 }

// IsSlice reports whether a device is a MIG slice of a GPU.
func IsSlice(d *model.Device) bool {
	mode, _ := d.Label(model.MIGLabel)
	return mode == "on"
}

// NeedsWhole reports whether a job with this selector gets no slices: it needs several devices, which NCCL
// cannot connect if one is a slice, and the selector does not ask for slices.
func NeedsWhole(s *model.JobSpec, sel selector.Selector) bool {
	namesSlices := func(key string) bool { return key == model.MIGLabel || key == model.ProfileLabel || key == "uuid" }
	return s.Pinned == "" && isSet(s) && !slices.ContainsFunc(sel.Keys(), namesSlices)
}

// keepWhole removes the slices from a new target, now and when devices change.
func (f *fleet) keepWhole(t *target) {
	t.whole = true
	for _, slot := range f.byID {
		if IsSlice(f.slots[slot].device) {
			t.matched.set(slot, false)
			t.stable.set(slot, false)
		}
	}
}

// HostsForJob is HostsFor for a job with a valid selector. It omits the slices that the job cannot get.
func (s *Scheduler) HostsForJob(spec *model.JobSpec) (hosts, most int) {
	return s.hostsFor(s.cachedTarget(spec), spec.MaxRuntimeS, spec.PerHost())
}

// cachedTarget returns the target of a job with a valid selector that is about to be queued.
func (s *Scheduler) cachedTarget(spec *model.JobSpec) *target {
	j := &model.Job{JobSpec: *spec}
	t, ok := s.targetOf(j)
	if !ok {
		t = s.newTarget(j)
		s.targets.Set(t.text, t)
		s.retire(t) // kept for the job
	}
	return t
}

// addHardware reads the labels that order a device, after its cost was set.
func (s *slot) addHardware() {
	s.link, _ = s.device.Label(model.NVLinkLabel)
	if _, used := s.device.Label(model.UsedOutsideLabel); used {
		s.cost += outsideCost
	}
}

// usedOutside returns how many of the devices are used outside rc.
func (f *fleet) usedOutside(slots []int) (n int) {
	for _, slot := range slots {
		if f.slots[slot].cost&outsideCost != 0 {
			n++
		}
	}
	return n
}

// pick returns n of the devices of one host, of which there are at least n, sorted by ID. It takes
// as few as possible that are paused, suspect or used outside rc.
func (s *Scheduler) pick(of []int, n int) (chosen []int) {
	f := &s.fleet
	if !s.Hardware {
		return f.pick(of, n)
	}
	grade := func(slot int) int32 { return f.slots[slot].cost / outsideCost }
	sorted := slices.SortedStableFunc(slices.Values(of), func(a, b int) int { return cmp.Compare(grade(a), grade(b)) })
	last := grade(sorted[n-1])
	var equal []int
	for _, slot := range sorted {
		if grade(slot) < last {
			chosen = append(chosen, slot)
		} else if grade(slot) == last {
			equal = append(equal, slot)
		}
	}
	return f.byRank(append(chosen, f.pickLinked(equal, n-len(chosen))...))
}

// pickLinked is fleet.pick with NVLink before NUMA: the smallest island that has enough; otherwise the
// largest one, and the rest in the same way. NUMA decides between islands of one size, and inside one.
func (f *fleet) pickLinked(of []int, n int) (chosen []int) {
	islands := f.islands(f.byNode(of, n))
	for len(chosen) < n {
		missing, best := n-len(chosen), 0
		for i, island := range islands {
			size, bestSize := len(island), len(islands[best])
			closerToEnough := bestSize < missing && size > bestSize
			tighterFit := size >= missing && size < bestSize
			if closerToEnough || tighterFit {
				best = i
			}
		}
		chosen = append(chosen, f.pick(f.byRank(islands[best]), min(missing, len(islands[best])))...)
		islands = slices.Delete(islands, best, best+1)
	}
	return chosen
}

// islands groups devices of one host by their NVLink island, in the order of the first of each. A device
// without links is an island of its own.
func (f *fleet) islands(slots []int) (all [][]int) {
	for _, slot := range slots {
		link := f.slots[slot].link
		if i := slices.IndexFunc(all, func(island []int) bool { return link != "" && f.slots[island[0]].link == link }); i >= 0 {
			all[i] = append(all[i], slot)
		} else {
			all = append(all, []int{slot})
		}
	}
	return all
}

// splits returns how many more islands a set spans than it would if its host were empty. So a host without
// NVLink is as good as one with it, and small jobs do not break up the large boards.
func (f *fleet) splits(h *host, set []int) int {
	if !slices.ContainsFunc(h.slots, func(slot int) bool { return f.slots[slot].link != "" }) {
		return 0
	}
	return max(0, len(f.islands(set))-len(f.islands(f.pickLinked(h.slots, len(set)))))
}
