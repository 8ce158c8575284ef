package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
	"rcd/model/selector"
)

// The rules in this file use GPU properties that agents detect: MIG slices, NVLink and usage
// outside rc. Only NeedsWhole can make a job wait. The other rules rank free devices.

// setPrefix starts the target key for multi-device jobs that use a selector. No selector or device
// ID contains it.
const setPrefix = "=\x00"

// isSet reports whether a job needs several devices.
func isSet(s *model.JobSpec) bool { return s.PerHost() > 1 || s.Hosts > 1 }

// IsSlice reports whether a device is a MIG slice of a GPU.
func IsSlice(d *model.Device) bool {
	mode, _ := d.Label(model.MIGLabel)
	return mode == "on"
}

// NeedsWhole reports whether a job must avoid MIG slices. NCCL cannot connect slices, so
// multi-device jobs avoid them unless the job names its devices or its selector asks for slices.
func NeedsWhole(s *model.JobSpec, sel selector.Selector) bool {
	namesSlices := func(key string) bool { return key == model.MIGLabel || key == model.ProfileLabel || key == "uuid" }
	return s.Pinned == "" && isSet(s) && !slices.ContainsFunc(sel.Keys(), namesSlices)
}

// keepWhole excludes MIG slices from a new target, including slices that appear later.
func (f *fleet) keepWhole(t *target) {
	t.whole = true
	for _, slot := range f.byID {
		if IsSlice(f.slots[slot].device) {
			t.matched.set(slot, false)
			t.stable.set(slot, false)
		}
	}
}

// HostsForJob is like HostsFor, but omits MIG slices that the job cannot use. The selector must be
// valid.
func (s *Scheduler) HostsForJob(spec *model.JobSpec) (hosts, most int) {
	return s.hostsFor(s.cachedTarget(spec), spec.MaxRuntimeS, spec.PerHost())
}

// cachedTarget returns the target for a job that is about to be queued, creating it if necessary.
// The selector must be valid.
func (s *Scheduler) cachedTarget(spec *model.JobSpec) *target {
	j := &model.Job{JobSpec: *spec}
	t, ok := s.targetOf(j)
	if !ok {
		t = s.newTarget(j)
		s.targets.Set(t.text, t)
		s.retire(t) // cache it as unused until the job is added
	}
	return t
}

// addHardware records a device's NVLink island, and raises its cost if it is used outside rc. Call
// it after setting the base cost.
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

// pick chooses n of the given devices and returns them sorted by ID. There must be at least n, all
// on one host. It takes as few as possible that are paused, suspect or used outside rc.
func (s *Scheduler) pick(of []int, n int) (chosen []int) {
	f := &s.fleet
	if !s.Hardware {
		return f.pick(of, n)
	}
	grade := func(slot int) int32 { return f.slots[slot].cost / outsideCost }
	sorted := slices.SortedStableFunc(slices.Values(of), func(a, b int) int { return cmp.Compare(grade(a), grade(b)) })
	last := grade(sorted[n-1])
	var equal []int
	// Take every device that is healthier than the nth best. Topology decides among the ties.
	for _, slot := range sorted {
		if grade(slot) < last {
			chosen = append(chosen, slot)
		} else if grade(slot) == last {
			equal = append(equal, slot)
		}
	}
	return f.byRank(append(chosen, f.pickLinked(equal, n-len(chosen))...))
}

// pickLinked is like fleet.pick, but considers NVLink before NUMA. It uses the smallest island with
// enough devices. If there is none, it takes the largest island and repeats for the remainder. NUMA
// locality decides between equal-sized islands and within an island.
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

// islands splits one host's devices into groups connected by NVLink, in order of first appearance.
// A device without links forms its own island.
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

// splits returns how many more islands a set spans than the best set on an empty host would. This
// relative measure does not penalize hosts without NVLink, so small jobs are not drawn to large
// NVLink boards, which they would fragment.
func (f *fleet) splits(h *host, set []int) int {
	if !slices.ContainsFunc(h.slots, func(slot int) bool { return f.slots[slot].link != "" }) {
		return 0
	}
	return max(0, len(f.islands(set))-len(f.islands(f.pickLinked(h.slots, len(set)))))
}
