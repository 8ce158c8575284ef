package scheduler

import (
	"math"
	"slices"

	"rcd/model"
)

// Before its program starts, a job with model.Job.FetchFrom downloads files from that host, its
// source. The download has no time limit, so the job can backfill reserved devices only if it can
// be stopped (see lend.go). Sources exist only from feature level 5, so these rules need no
// compatibility switch.

// CanFetch reports whether d's agent can download j's files from other hosts, or j needs no such
// files.
func CanFetch(d *model.Device, j *model.Job) bool {
	return j.FetchFrom() == "" || ProtocolOf(d) >= model.ProtocolServed
}

// sourceRoom is the hostOption.room value for a source host. It sorts that host and its rack ahead
// of equally healthy alternatives.
const sourceRoom = math.MinInt32

// chooseAtSource returns free devices for the band's first job, at least one of them on its source
// host, or nil. Avoiding a download never justifies waiting, preempting, using a flawed device or
// spanning racks.
func (s *Scheduler) chooseAtSource(c *class, b *band, head Turn) []int {
	source := c.needs.only.source
	if source == "" || source == c.needs.only.failed {
		return nil
	}
	// A multi-node job could end up with other hosts that are worse than those it claimed.
	if c.needs.role == claimant && c.needs.hosts > 1 {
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

// suitsSource reports whether chooseAtSource may use a device. The device must not be flawed and,
// for a single-host job, must be on the source.
func (f *fleet) suitsSource(r *request, slot int) bool {
	return !f.flawed(slot) && (r.class.needs.hosts > 1 || f.slots[slot].device.Host == r.source)
}
