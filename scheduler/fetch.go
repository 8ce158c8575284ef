package scheduler

import (
	"math"
	"slices"

	"rcd/model"
)

// A job with model.Job.FetchFrom gets files from that host, its source, before its program starts. No time
// limit covers the fetch, so the job gets reserved devices only as in lend.go. Only rows
// of feature level 5 have a source, so these rules need no switch.

// CanFetch reports whether the agent of a device can get the files that a job needs from hosts, if any.
func CanFetch(d *model.Device, j *model.Job) bool {
	return j.FetchFrom() == "" || ProtocolOf(d) >= model.ProtocolServed
}

// sourceRoom is the hostOption.room of a source. It sorts that host, and its rack, before equally healthy ones.
const sourceRoom = math.MinInt32

// chooseAtSource returns free devices for the first job of a band that include its source, or nil. Saving
// the fetch is not worth a wait, a preemption, a flawed device or a second rack.
func (s *Scheduler) chooseAtSource(c *class, b *band, head Turn) []int {
	source := c.needs.only.source
	if source == "" || source == c.needs.only.failed {
		return nil
	}
	if c.needs.role == claimant && c.needs.hosts > 1 { // its other hosts could be worse than its claim
		return nil
	}
	r := s.newRequest(c, b, head)
	r.source = source
	slots := s.chooseOn(&r)
	if !slices.ContainsFunc(slots, func(slot int) bool { return s.fleet.slots[slot].device.Host == source }) {
		return nil
	}
	return slots
}

// suitsSource reports whether a request with a source can get a device.
func (f *fleet) suitsSource(r *request, slot int) bool {
	return !f.flawed(slot) && (r.class.needs.hosts > 1 || f.slots[slot].device.Host == r.source)
}
