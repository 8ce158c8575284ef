package scheduler

import (
	"slices"

	"rcd/internal/defect"
	"rcd/model"
)

// With Scheduler.TakeIdle, a job with a claim starts on devices that remain free at the end of a
// pass, even if it prefers the host or GPU size that it claimed. Queued preemptible jobs have
// already been tried by then. If they keep the cluster full, hosts are still packed as
// preempt_packing.go describes. Otherwise, no job is preempted while a suitable device sits idle.

// nextOnIdle returns the first job with a claim that can start on free devices at the end of a
// pass. It checks every such job each time, because there are few and any reservation or hard limit
// change can affect them.
func (s *Scheduler) nextOnIdle() (job *lane, slots []int) {
	if !s.TakeIdle || defect.Idle {
		return nil, nil
	}
	var waiting []*class
	for _, c := range s.claiming {
		if c.target.matched.meets(s.fleet.free) {
			waiting = append(waiting, c)
		}
	}
	slices.SortFunc(waiting, func(a, b *class) int {
		x, _ := s.precedenceOf(a, a.bands[0])
		y, _ := s.precedenceOf(b, b.bands[0])
		return compareBools(y.less(x), x.less(y))
	})
	for _, c := range waiting {
		turn, l := s.precedenceOf(c, c.bands[0])
		if slots := s.chooseIdle(c, turn.head); slots != nil {
			return l, slots
		}
	}
	return nil, nil
}

// chooseIdle returns free devices for the class's claiming job, or nil. No device has a worse grade
// than the worst one that the job claimed, or shortens the time limit that the job inherits.
func (s *Scheduler) chooseIdle(c *class, head Turn) []int {
	j := s.claimants[c.needs.job]
	b := *c.bands[0]
	b.own = max(b.own, s.ownBehindNext(c, j))
	r := s.newRequest(c, &b, head)
	claim := s.fleet.slotsOf(j.Claim)
	for _, slot := range claim {
		r.gradeBelow = max(r.gradeBelow, s.fleet.grade(slot)+1)
		r.brevityBelow = max(r.brevityBelow, s.fleet.brevity(&b, slot)+1)
	}
	defer s.fleet.countAsOpen(claim)()
	r.byOpen = true
	return s.chooseOn(&r)
}

// ownBehindNext returns the band.own value that keeps a claiming job from using the hard limit
// allowance set aside for the user's next-in-line job. The job may still use the allowance that its
// claim already occupies.
func (s *Scheduler) ownBehindNext(c *class, j *model.Job) int {
	if !c.isLimited() || c.needs.service != "" {
		return 0
	}
	next := c.user.limit.next
	if !next.Place.Less(OrderOf(j)) {
		return 0
	}
	return ownFor(c.needs, max(s.roomOf(c)-next.Devices, s.countedFor(c)))
}

// grade ranks a device by its flaws, then by whether it has lastSize; lower is better. Grades are
// compared with the claimed devices instead of a fixed threshold, because all of a cluster's
// devices may have lastSize, for example if none reports its memory.
func (f *fleet) grade(slot int) int32 {
	d := &f.slots[slot]
	grade := d.cost / outsideCost * 2
	if d.card.size >= lastSize {
		grade++
	}
	return grade
}
