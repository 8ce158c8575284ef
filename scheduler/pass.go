package scheduler

import (
	"container/heap"
	"fmt"
	"slices"
)

// candidate is a band whose first job may be placeable.
type candidate struct {
	class *class
	edge  int64
	turn  precedence
}

// tier is a group of jobs that a pass considers before those of the next.
type tier uint8

const (
	tierClaimant tier = iota
	tierOrdinary
	tierOverQuota
	tierLent   // see lend.go
	tierMember // see guests.go
	tierBackground
	tierAwaiting // preemptible jobs with a claim
)

func (s *Scheduler) tierOf(c *class) tier {
	switch {
	case c.needs.role == claimant:
		return tierClaimant
	case c.needs.role == background && c.needs.job != 0:
		return tierAwaiting
	case c.needs.role == background:
		return tierBackground
	case s.over(c):
		return tierOverQuota
	}
	return tierOrdinary
}

// precedence is when a pass considers a job.
type precedence struct {
	tier tier
	head Turn
}

func (t precedence) less(u precedence) bool {
	if t.tier != u.tier {
		return t.tier < u.tier
	}
	return t.head.Before(u.head)
}

// precedenceOf returns the precedence of the first job of a band, and its lane.
func (s *Scheduler) precedenceOf(c *class, b *band) (precedence, *lane) {
	l, head := s.turns.first(b)
	return precedence{s.tierOf(c), head}, l
}

// candidates is a heap with the first job on top.
type candidates []candidate

func (h candidates) Len() int           { return len(h) }
func (h candidates) Less(i, j int) bool { return h[i].turn.less(h[j].turn) }
func (h candidates) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *candidates) Push(x any)        { *h = append(*h, x.(candidate)) }
func (h *candidates) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// Place runs a pass over the changes since the last one, at the uptime nowMS. It calls place for each
// placement, with the devices by ID. place must remove the job from the queue (Remove) and change the
// state of the devices (SetDeviceState) before it returns. Otherwise Place panics. Afterwards no
// queued job could start without delaying the reservation.
func (s *Scheduler) Place(nowMS int64, place func(job uint64, devices []string)) {
	s.PlaceOrClaim(nowMS, place, nil)
}

// PlaceOrClaim is Place with preemption, unless claim is nil. It calls claim for a job that can start when the
// preemptible jobs on some of the devices have ended. claim must remove the job and set Device.ClaimedBy, or AwaitedBy. It can
// add the job again with Preempts and Claim; place is then called if free devices let it start earlier.
func (s *Scheduler) PlaceOrClaim(nowMS int64, place, claim func(job uint64, devices []string)) {
	s.nowMS = nowMS
	var queue candidates
	for {
		s.updateReservation()
		if s.changed() || s.turns.advanced {
			queue = s.addCandidates(s.refresh(queue))
			heap.Init(&queue)
		}
		first, slots := s.next(&queue, claim != nil)
		if slots == nil && s.settlePromise() {
			continue
		}
		if slots == nil {
			first, slots = s.nextOnIdle()
		}
		if slots == nil {
			s.settle()
			return
		}
		job := first.head.Number
		passes := s.turns.protects(first.owner, first.head) && job != s.turns.kept.Job
		left, devices := s.queued-1, make([]string, len(slots))
		if s.claimants[job] != nil {
			left++
		}
		for i, slot := range slots {
			devices[i] = s.fleet.slots[slot].device.ID
		}
		if slices.ContainsFunc(slots, s.fleet.yielding.has) {
			claim(job, devices)
		} else {
			place(job, devices)
		}
		s.lending = false
		if s.queued != left || !s.isAwaiting(job) && slices.ContainsFunc(slots, s.fleet.free.has) {
			panic(fmt.Sprintf("scheduler: job %d was not placed on %v", job, devices))
		}
		if passes {
			s.passKept(slots)
		}
	}
}

// settle stores what the next pass needs from the end of this one.
func (s *Scheduler) settle() {
	s.settleLimits()
	s.settleFurther()
}

// refresh computes the precedence of the candidates again if jobs have moved forward. next notices only
// those that have moved back.
func (s *Scheduler) refresh(queue candidates) candidates {
	if !s.turns.advanced {
		return queue
	}
	s.turns.advanced = false
	for i := range queue {
		c := &queue[i]
		if n, ok := c.class.find(c.edge); ok {
			c.turn, _ = s.precedenceIn(c.turn.tier, c.class, c.class.bands[n])
		}
	}
	return queue
}

// next returns the lane of the next job that can start now, or claim devices if claims is set, and its devices.
// Its candidate stays on top. The slots are nil if there is no such job.
func (s *Scheduler) next(queue *candidates, claims bool) (job *lane, slots []int) {
	for len(*queue) > 0 {
		first := &(*queue)[0]
		i, ok := first.class.find(first.edge)
		if !ok || s.exhausted(first.class, first.class.bands[i]) {
			heap.Pop(queue) // its last job was placed, or its last device was taken
			continue
		}
		b := first.class.bands[i]
		now, l := s.precedenceIn(first.turn.tier, first.class, b)
		if now != first.turn {
			first.turn = now // its first job was placed, or its submitter has got devices
			heap.Fix(queue, 0)
			continue
		}
		if slots := s.chooseIn(now, first.class, b, l, claims); slots != nil {
			return l, slots
		}
		heap.Pop(queue) // until a device becomes free or is no longer reserved
	}
	return nil, nil
}

// chooseOrClaim returns the devices on which the first job of a lane starts, or that it claims if it may; or nil.
func (s *Scheduler) chooseOrClaim(c *class, b *band, l *lane, head Turn, claims bool) []int {
	if slots := s.chooseAtSource(c, b, head); slots != nil {
		return slots
	}
	claims = claims && c.needs.role == ordinary && !s.fleet.yielding.empty()
	if claims && s.Invisible && c.target.pinned == nil {
		if slots := s.chooseOpen(c, b, l, head); slots != nil {
			return slots
		}
	}
	if slots := s.choose(c, b, head); slots != nil || !claims {
		return slots
	}
	return s.chooseClaim(c, b, l, head)
}

// exhausted reports whether no device of a band with several lanes is open. It saves a search of the lanes.
func (s *Scheduler) exhausted(c *class, b *band) bool {
	return len(b.lanes) > 1 && len(c.target.pinned) != 1 && !c.target.matched.meets(s.fleet.open)
}

// Pending reports whether there were changes since the last pass.
func (s *Scheduler) Pending() bool {
	r := &s.reserve
	return s.changed() || r.stale || s.limitsPending() || len(r.moved) > 0 || r.reordered && r.class != nil
}

// PendingAt is Pending, and also reports whether the time up to the uptime nowMS may have changed a promise.
func (s *Scheduler) PendingAt(nowMS int64) bool { return s.Pending() || s.reserve.expiredAt(nowMS) }

func (s *Scheduler) changed() bool { return len(s.dirty) > 0 || s.claimsStale || !s.freed.empty() }

// addCandidates adds the bands that may have become placeable: those of classes with a new job, and
// those that match a device that became free or changed. Before the entry no queued job could start,
// so there are no others.
func (s *Scheduler) addCandidates(found candidates) candidates {
	add := func(c *class) {
		for _, b := range c.bands {
			turn, _ := s.precedenceOf(c, b)
			found = append(found, candidate{class: c, edge: b.edge, turn: turn})
			if c.needs.second != 0 {
				found = append(found, candidate{class: c, edge: b.edge, turn: precedence{c.needs.second, turn.head}})
			}
		}
	}
	if s.claimsStale && !s.fleet.free.empty() {
		for _, c := range s.claiming {
			s.recheck(c)
		}
	}
	s.claimsStale = false
	for _, c := range s.dirty {
		c.dirty = false
		add(c)
	}
	s.dirty = s.dirty[:0]
	freed := slices.Clone(s.freed)
	freed.keep(s.fleet.open)
	clear(s.freed)
	if freed.empty() {
		return found
	}
	for slot := range freed.all {
		if t, ok := s.pinned.Get(s.fleet.slots[slot].device.ID); ok {
			for _, c := range t.classes {
				add(c)
			}
		}
	}
	s.eachTarget(func(_ string, t *target) bool {
		if t.jobs > 0 && t.matched.meets(freed) {
			for _, c := range t.classes {
				add(c)
			}
		}
		return true
	})
	return found
}

// Next returns the job that a pass at the uptime nowMS would place first, or let claim devices, and these by ID; 0 if
// there is none. After another result the scheduler cannot be used any more.
func (s *Scheduler) Next(nowMS int64) (job uint64, devices []string) {
	s.nowMS = nowMS
	s.updateReservation()
	queue := s.addCandidates(nil)
	heap.Init(&queue)
	first, slots := s.next(&queue, true)
	if slots == nil {
		first, slots = s.nextOnIdle()
	}
	if slots == nil {
		s.settle()
		return 0, nil
	}
	for _, slot := range slots {
		devices = append(devices, s.fleet.slots[slot].device.ID)
	}
	return first.head.Number, devices
}
