package scheduler

import (
	"math"
	"slices"

	"rcd/model"
)

// A job that states no time limit inherits the ceiling of its devices, and is killed when it
// reaches it. With UseTimeLimits, two rules protect such a job. They apply to the bands with edge 0.
//
//   - The job prefers the longest ceiling (see fit.go).
//   - The job skips short GPUs, which keeps them free for jobs that state a short limit. It uses
//     them only if it could never run without them.

// ShortS is the longest ceiling, in seconds, of a short GPU. Replaying the Raft log depends on it.
const ShortS = hour

// UseTimeLimits enables the rules for jobs without a time limit. Call it before adding any device.
func (s *Scheduler) UseTimeLimits() { s.fleet.timeLimits = true }

// IsShort reports whether d is a GPU, or a part of one, that is kept for jobs with a time limit.
func IsShort(d *model.Device) bool {
	return d.MaxRuntimeS > 0 && d.MaxRuntimeS <= ShortS && !d.IsSlot()
}

// setCeiling records a device's ceiling. d is nil for a removed device.
func (f *fleet) setCeiling(slot int, d *model.Device) {
	exists := d != nil
	if exists {
		f.slots[slot].ceiling = d.MaxRuntimeS
	}
	if !f.timeLimits {
		return
	}
	f.limited.set(slot, exists && d.MaxRuntimeS > 0)
	f.short.set(slot, exists && IsShort(d))
	f.lasting.set(slot, exists && !IsShort(d) && !d.Absent)
}

// brevity ranks a device by the time limit that the band's jobs would inherit from it; lower is
// better. It is 0 if they would inherit none, and always below 1<<32.
func (f *fleet) brevity(b *band, slot int) int64 {
	if b.edge != 0 || !f.limited.has(slot) {
		return 0
	}
	return max(math.MaxUint32-f.slots[slot].ceiling, 1)
}

// anyBrevity is the result of openBrevities if no time limit matters. It must not be modified.
var anyBrevity = []int64{0}

// openBrevities returns the distinct brevities of the open devices that match a request, best
// first. Like openCards, it includes the devices that chooseAgain has marked free.
func (f *fleet) openBrevities(r *request) (all []int64) {
	if r.band.edge != 0 || !r.class.target.matched.meets(f.limited) {
		return anyBrevity
	}
	for slot := range r.class.target.matched.all {
		if !f.open.has(slot) && !f.free.has(slot) {
			continue
		}
		brevity := f.brevity(r.band, slot)
		if i, found := slices.BinarySearch(all, brevity); !found {
			all = slices.Insert(all, i, brevity)
		}
	}
	return all
}

// skips reports whether the band's jobs stay off a device because it is a short GPU.
func (s *Scheduler) skips(c *class, b *band, slot int) bool {
	return b.edge == 0 && s.fleet.short.has(slot) && s.skipsShort(c, b)
}

// skipsShort reports whether the band's jobs state no time limit and could run without short GPUs.
// It ignores temporary conditions, such as load, drains and quarantines, because waiting them out
// loses no work. Hosts that have refused a job do not count, because the job does not return there.
func (s *Scheduler) skipsShort(c *class, b *band) bool {
	f := &s.fleet
	if b.edge != 0 || c.target.pinned != nil {
		return false
	}
	if c.lastingVersion != s.reserve.version {
		lasts := func(slot int) bool {
			if !f.lasting.has(slot) || !c.target.stable.has(slot) {
				return false
			}
			d := &f.slots[slot]
			return f.groups.access(&c.needs.only, d.host) != model.AccessNone && !c.needs.only.isRefusedBy(d.device.Host)
		}
		c.lasting = c.target.stable.meets(f.lasting) && s.enoughWithinMax(c, lasts)
		c.lastingVersion = s.reserve.version
	}
	return c.lasting
}

// noteShort makes the next pass consider the short GPUs if t has jobs. Call it when a device that
// matched t has changed, because that device may have been the jobs' last alternative.
func (s *Scheduler) noteShort(t *target) {
	if t.jobs > 0 {
		s.freed.add(s.fleet.short)
	}
}
