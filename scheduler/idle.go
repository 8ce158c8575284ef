package scheduler

import (
	"slices"

	"rcd/internal/defect"
	"rcd/model"
)

// With Scheduler.TakeIdle, a job with a claim starts on the devices that are still free at the end of a pass, whatever
// their host or size. Preemptible jobs in the queue have had their chance by then. So a cluster that they keep full is
// filled as invisible.go describes, and on any other no job is stopped beside an idle device.

// nextOnIdle is next for the end of a pass. It returns the first job with a claim that can start on free devices.
// It considers all of them each time: they are few, and each change of a reservation or a limit can concern them.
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

// chooseIdle returns free devices for the claimant of a class, or nil. None has a worse grade than its claim has.
func (s *Scheduler) chooseIdle(c *class, head Turn) []int {
	j := s.claimants[c.needs.job]
	b := *c.bands[0]
	b.own = max(b.own, s.ownBehindNext(c, j))
	r := s.newRequest(c, &b, head)
	claim := s.fleet.slotsOf(j.Claim)
	for _, slot := range claim {
		r.gradeBelow = max(r.gradeBelow, s.fleet.grade(slot)+1)
	}
	defer s.fleet.countAsOpen(claim)()
	r.byOpen = true
	return s.chooseOn(&r)
}

// ownBehindNext returns band.own for a claimant that leaves the room under its owner's hard limit to the job that is
// next in line. It keeps the room that its claim has.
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

// grade ranks a device by its flaws, and then by whether its card comes last; smaller is better. It is compared with
// that of a claim because in some clusters all devices come last, such as those without a size.
func (f *fleet) grade(slot int) int32 {
	d := &f.slots[slot]
	grade := d.cost / outsideCost * 2
	if d.card.size >= lastSize {
		grade++
	}
	return grade
}
