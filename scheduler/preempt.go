package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
)

// A device is open if it is free, or if it is unclaimed and runs a job that can be preempted (a
// model.Victim). Ordinary jobs and reservations treat open devices as free, so preemptible jobs do
// not affect their order. A job that finds too few free devices claims open ones and waits for the
// victims to exit.

// StopAllowanceMS is the maximum time between signaling a victim and its devices becoming free.
const StopAllowanceMS = int64(model.MaxStopGrace/1e6) + EndAllowanceMS

// role is how a queued job competes for devices.
type role uint8

const (
	ordinary   role = iota
	noWait          // must start immediately, so it never claims devices
	claimant        // has claimed devices, but may start on others that become free sooner
	background      // preemptible, with or without a claim
)

func roleOf(j *model.Job) role {
	switch {
	case j.Preemptible:
		return background
	case j.Preempts != nil:
		return claimant
	case j.NoWait:
		return noWait
	}
	return ordinary
}

// competes reports whether jobs in this role are subject to quotas and may reserve devices.
// Claimants are excluded because their devices were counted when they were claimed.
func (r role) competes() bool { return r == ordinary || r == noWait }

// Considers reports whether the scheduler should track j: the job is competing for devices or
// waiting for its victims to stop.
func Considers(j *model.Job) bool { return j.InQueue() || j.Preempts != nil }

// yields reports whether an ordinary job can claim a device that is not free.
func yields(d *model.Device) bool { return d.Victim != nil && d.ClaimedBy == 0 && d.InPool() }

// opens reports whether a device change may let a previously blocked job claim the device.
func opens(was, now *model.Device) bool {
	switch {
	case was.Free():
		return false
	case !yields(was) || now.Victim == nil:
		return true
	}
	return now.Victim.StartMS < was.Victim.StartMS || now.Victim.Stopping
}

// setOpen stores whether a device is open.
func (f *fleet) setOpen(slot int, open bool) {
	if f.open.has(slot) == open {
		return
	}
	f.open.set(slot, open)
	if open {
		f.slots[slot].host.open++
	} else {
		f.slots[slot].host.open--
	}
}

// setRow stores a device's row and updates the state derived from it. d is nil for a removed
// device.
func (f *fleet) setRow(slot int, d *model.Device) {
	f.countClaim(f.slots[slot].device, -1)
	f.countClaim(d, 1)
	s := &f.slots[slot]
	s.device, s.inPool = d, d != nil && d.InPool()
	s.hasVictim = d != nil && d.Victim != nil
	s.permanent = d != nil && d.Permanent
	s.full = f.isFull(d)
	if d != nil {
		s.freeAtMS = freeAt(d, false)
	}
	free, yielding := d != nil && d.Free(), d != nil && yields(d)
	f.setFree(slot, free)
	f.setOpen(slot, free || yielding)
	f.yielding.set(slot, yielding)
}

// countClaim adds sign (1 or -1) to the victim's count in fleet.marked, if d is claimed and its
// victim is not yet stopping.
func (f *fleet) countClaim(d *model.Device, sign int) {
	if d == nil || d.Victim == nil || d.Claimant() == 0 || d.Victim.Stopping {
		return
	}
	if f.marked == nil {
		f.marked = map[uint64]int{}
	}
	if f.marked[d.Victim.Job] += sign; f.marked[d.Victim.Job] == 0 {
		delete(f.marked, d.Victim.Job)
	}
}

// chooseAgain selects devices for a multi-device job that already has a claim. It temporarily marks
// the claim's vacated devices as free, so the job can combine them with other free devices.
func (s *Scheduler) chooseAgain(r *request) []int {
	f := &s.fleet
	var own []int
	for _, id := range s.claimants[r.class.needs.job].Claim {
		if slot, ok := f.slot(id); ok && f.slots[slot].device.State == model.DeviceReady && f.slots[slot].device.InPool() && !f.free.has(slot) {
			own = append(own, slot)
			f.setFree(slot, true)
		}
	}
	slots := s.bestFit(r, s.set)
	for _, slot := range own {
		f.setFree(slot, false)
	}
	return slots
}

// claimChanged makes the next pass reconsider a multi-device job when one of its claimed devices is
// vacated.
func (s *Scheduler) claimChanged(d *model.Device) {
	if d.ClaimedBy == 0 || d.Lease != 0 {
		return
	}
	if j := s.claimants[d.ClaimedBy]; j != nil && len(j.Claim) > 1 {
		c, _ := s.classOf(j)
		s.recheck(c)
	}
}

// Matches reports whether a device has the labels and abilities that j requires, and is not a
// short GPU that j skips. The job must have been added to the scheduler.
func (s *Scheduler) Matches(j *model.Job, device string) bool {
	slot, known := s.fleet.slot(device)
	t, _ := s.targetOf(j)
	c := newClass(t, s.classNeeds(j), s.users.of(j.Submitter))
	matches := known && (j.Pinned != "" || t.matched.has(slot))
	if !matches || s.skips(c, &band{edge: s.bandEdge(Runtime(j))}, slot) {
		return false
	}
	return !s.fleet.bars(c, slot) && !s.fleet.isFullFor(t, slot)
}

// signalAt returns the earliest uptime at which the job on an open device can be signalled.
func (s *Scheduler) signalAt(slot int) int64 {
	if v := s.fleet.slots[slot].device.Victim; v != nil {
		return max(s.nowMS, v.DueMS(s.PreemptAfterMS))
	}
	return s.nowMS
}

// loss returns the work lost by stopping a victim now, in device-milliseconds. It is 0 only if the
// victim is already stopping or due to be stopped for another claim.
func (s *Scheduler) loss(v *model.Victim) int64 {
	if v.Stopping || s.fleet.marked[v.Job] > 0 {
		return 0
	}
	return int64(v.Devices) * (max(s.nowMS-v.StartMS, 0) + 1)
}

// claimable reports whether the job can claim an open, matching device, assuming that the victims
// are signaled at uptime signalMS.
func (s *Scheduler) claimable(r *request, slot int, signalMS int64) bool {
	return s.signalAt(slot) <= signalMS && s.usableAt(r, slot, signalMS+StopAllowanceMS)
}

// flawed reports whether a device is suspect or used outside rc.
func (f *fleet) flawed(slot int) bool { return f.slots[slot].cost >= outsideCost }

// chooseClaim returns the open devices that the band's first job should claim when too few are
// free, or nil. In order, it prefers no flawed devices, the best fit, the earliest signal time, and
// the least lost work.
func (s *Scheduler) chooseClaim(c *class, b *band, l *lane, head Turn) []int {
	r := s.newRequest(c, b, head)
	r.hurried = l.startByMS != 0
	if c.needs.devices() == 1 {
		if slot := s.bestVictim(&r); slot >= 0 {
			return []int{slot}
		}
		return nil
	}
	if !c.target.matched.meets(s.fleet.yielding) {
		return nil
	}
	return s.bestFit(&r, s.claimSet)
}

// claimSet chooses the devices for a multi-device claim, using flawed devices only as a last
// resort.
func (s *Scheduler) claimSet(r *request) []int {
	hosts := s.openHosts(r)
	if len(hosts) < r.class.needs.hosts {
		return nil
	}
	if slots := s.earliestSet(r, hosts, false); slots != nil {
		return slots
	}
	return s.earliestSet(r, hosts, true)
}

// bestVictim returns the device that a single-device job should claim, or -1.
func (s *Scheduler) bestVictim(r *request) int {
	f, t := &s.fleet, r.class.target
	if len(t.pinned) == 1 {
		slot, ok := f.slot(t.pinned[0])
		if !ok || !f.yielding.has(slot) || !s.claimable(r, slot, s.signalAt(slot)) {
			return -1
		}
		return slot
	}
	found, least := -1, [6]int64{}
	for slot := range t.matched.both(f.yielding) {
		d := &f.slots[slot]
		// Compare flaws, fit, signal time, lost work, cost and ID, in that order.
		key := [6]int64{0, 0, s.signalAt(slot), s.loss(d.device.Victim), int64(d.cost), int64(d.rank)}
		if f.flawed(slot) {
			key[0] = 1
		}
		if !r.hurried {
			key[1] = f.fitFor(r, slot)
		}
		if (found < 0 || slices.Compare(key[:], least[:]) < 0) && s.claimable(r, slot, key[2]) {
			found, least = slot, key
		}
	}
	return found
}

// openHosts returns the devices that a job could claim, for each host that has enough.
func (s *Scheduler) openHosts(r *request) (hosts [][]int) {
	f, perHost := &s.fleet, r.class.needs.perHost
	var slots []int
	for _, h := range f.eachHost {
		if h.open < perHost {
			continue
		}
		slots = slots[:0]
		for _, slot := range h.slots {
			if f.open.has(slot) && r.class.target.matched.has(slot) && s.claimable(r, slot, s.signalAt(slot)) {
				slots = append(slots, slot)
			}
		}
		if len(slots) >= perHost {
			hosts = append(hosts, slices.Clone(slots))
		}
	}
	return hosts
}

// earliestSet returns the cheapest of the sets whose victims can be signaled soonest, or nil. It
// tries each signal time in order: a later time makes more victims eligible, but can rule out
// reserved devices.
func (s *Scheduler) earliestSet(r *request, hosts [][]int, withFlawed bool) []int {
	needs := r.class.needs
	var times, firsts []int64
	// Collect all signal times, and the first time at which each host has enough devices.
	for _, slots := range hosts {
		from := len(times)
		for _, slot := range slots {
			if withFlawed || !s.fleet.flawed(slot) {
				times = append(times, s.signalAt(slot))
			}
		}
		if own := times[from:]; len(own) >= needs.perHost {
			slices.Sort(own)
			firsts = append(firsts, own[needs.perHost-1])
		}
	}
	if len(firsts) < needs.hosts {
		return nil
	}
	slices.Sort(firsts)
	slices.Sort(times)
	for _, at := range slices.Compact(times) {
		if at < firsts[needs.hosts-1] {
			continue
		}
		var options [][]int
		for _, slots := range hosts {
			usable := slices.DeleteFunc(slices.Clone(slots), func(slot int) bool {
				if !withFlawed && s.fleet.flawed(slot) {
					return true
				}
				return !s.claimable(r, slot, at)
			})
			if len(usable) >= needs.perHost {
				options = append(options, usable)
			}
		}
		if len(options) < needs.hosts {
			continue
		}
		if slots := s.cheapestSet(r, options); slots != nil {
			return slots
		}
	}
	return nil
}

// cover is a set of victims to preempt on one host.
type cover struct {
	loss  int64
	slots []int // the victims' devices
}

// cheapestSet greedily picks the hosts that lose the least work and returns the devices to claim.
// Each option lists enough devices on one host. It returns nil if the job's host budget permits too
// few options.
func (s *Scheduler) cheapestSet(r *request, options [][]int) (chosen []int) {
	f, needs := &s.fleet, r.class.needs
	hosts := make([]*host, len(options))
	for i, slots := range options {
		hosts[i] = f.slots[slots[0]].host
	}
	budget := f.budgetOf(r, hosts)
	var taken []uint64 // chosen victims that may also run on other hosts
	var covers []cover
	for range needs.hosts {
		for i := len(covers); i < len(options); i++ {
			covers = append(covers, s.cheapestCover(options[i], needs.perHost, taken))
		}
		best := -1
		for i, h := range hosts {
			if !budget.allows(f.groups.access(&needs.only, h)) {
				continue
			}
			if best < 0 || cmp.Or(cmp.Compare(covers[i].loss, covers[best].loss), cmp.Compare(h.open, hosts[best].open)) < 0 {
				best = i
			}
		}
		if best < 0 {
			return nil
		}
		budget.spend(f.groups.access(&needs.only, hosts[best]))
		hosts = slices.Delete(hosts, best, best+1)
		slots := f.byRank(covers[best].slots)
		chosen = append(chosen, s.complete(slots, options[best], needs.perHost)...)
		options, covers = slices.Delete(options, best, best+1), slices.Delete(covers, best, best+1)
		// Preempting a multi-node victim frees its other hosts at no extra cost, so discard the
		// computed covers.
		for _, slot := range slots {
			if v := f.slots[slot].device.Victim; v.Devices > 1 && !slices.Contains(taken, v.Job) {
				taken, covers = append(taken, v.Job), nil
			}
		}
	}
	return f.byRank(chosen)
}

// complete picks n devices on one host. It takes the victims' devices first, leaving free devices
// for other jobs.
func (s *Scheduler) complete(victims, all []int, n int) []int {
	if len(victims) >= n {
		return s.pick(victims, n)
	}
	free := slices.DeleteFunc(slices.Clone(all), func(slot int) bool { return !s.fleet.free.has(slot) })
	return append(s.pick(free, n-len(victims)), victims...)
}

// cheapestCover returns the victims to preempt so that n of a host's open devices are free, with
// the least lost work. Victims listed in taken are already chosen and cost nothing.
func (s *Scheduler) cheapestCover(open []int, n int, taken []uint64) cover {
	var jobs []model.Victim
	var victims []cover
	// Group the devices by victim. Free devices reduce the number needed.
	for _, slot := range open {
		v := s.fleet.slots[slot].device.Victim
		if v == nil {
			n--
			continue
		}
		i := slices.Index(jobs, *v)
		if i < 0 {
			i, jobs, victims = len(jobs), append(jobs, *v), append(victims, cover{})
			if !slices.Contains(taken, v.Job) {
				victims[i].loss = s.loss(v)
			}
		}
		victims[i].slots = append(victims[i].slots, slot)
	}
	if n <= 0 {
		return cover{}
	}
	// This is a 0/1 knapsack problem. best[k] is the cheapest cover that frees at least k devices,
	// and has nil slots until one is found.
	best := make([]cover, n+1)
	for _, v := range victims {
		for have := n; have > 0; have-- {
			missing := max(have-len(v.slots), 0)
			rest := best[missing]
			if missing > 0 && rest.slots == nil {
				continue
			}
			if loss := rest.loss + v.loss; best[have].slots == nil || loss < best[have].loss {
				best[have] = cover{loss, slices.Concat(rest.slots, v.slots)}
			}
		}
	}
	return best[n]
}
