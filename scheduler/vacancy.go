package scheduler

import (
	"cmp"
	"slices"
)

// A reservation treats a preemptible job's device as free. A promise must also include the time to
// stop that job, or it could move to devices that can be claimed sooner but become free later. fsm
// signals the jobs on promised devices StopAllowanceMS before the promised start, so the start does
// not slip as time passes.

// vacancy is the uptime by which devices will be free. It is a range, because the time depends on
// when their victims are signaled.
type vacancy struct {
	earliestMS int64 // if each victim is signaled as soon as allowed
	latestMS   int64 // if no victim is signaled
}

// at returns the uptime at which the devices are free if no victim is signalled before nowMS.
func (v vacancy) at(nowMS int64) int64 {
	return min(max(nowMS+StopAllowanceMS, v.earliestMS), v.latestMS)
}

// vacancyOf returns when a device will be free for the reserving job. It includes the time to stop
// a victim even if the device is claimed, because the claiming job may start elsewhere.
func (s *Scheduler) vacancyOf(slot int) vacancy {
	openMS, d := s.freeFor(s.reserve.class, s.reserve.band, slot), s.fleet.slots[slot].device
	if d.Victim == nil {
		return vacancy{openMS, openMS}
	}
	endMS := cmp.Or(d.FreeByMS, unlimited)
	// The time limit does not cover downloading files.
	if d.Victim.Fetching {
		endMS = unlimited
	}
	stopMS := endMS
	if !d.Victim.Stopping {
		stopMS = min(endMS, d.Victim.DueMS(s.PreemptAfterMS)+StopAllowanceMS)
	}
	return vacancy{max(openMS, stopMS), max(openMS, endMS)}
}

// vacancyOfHost returns when enough of h's devices will be free for the reserving job. The host
// must have enough reservable devices.
func (s *Scheduler) vacancyOfHost(h *host) vacancy {
	r := &s.reserve
	// A constant capacity lets the slices stay on the stack.
	earliest, latest := make([]int64, 0, 16), make([]int64, 0, 16)
	for _, slot := range h.slots {
		if s.canReserve(r.class, r.band, slot) {
			v := s.vacancyOf(slot)
			earliest, latest = append(earliest, v.earliestMS), append(latest, v.latestMS)
		}
	}
	slices.Sort(earliest)
	slices.Sort(latest)
	last := r.class.needs.perHost - 1
	return vacancy{earliest[last], latest[last]}
}

// validUntil returns the last uptime at which a promise on these hosts needs no recomputing. Other
// hosts can be ignored, because the passage of time only makes them worse.
func (s *Scheduler) validUntil(hosts []*host) int64 {
	validMS := s.claimByMS()
	if validMS == 0 {
		validMS = unlimited
	}
	for _, h := range hosts {
		for _, slot := range h.slots {
			if v := s.fleet.slots[slot].device.Victim; v != nil && !v.Stopping {
				validMS = min(validMS, max(s.nowMS, h.rank.untilMS-StopAllowanceMS))
			}
		}
	}
	return validMS
}

func (r *reservation) expiredAt(nowMS int64) bool { return r.binds() && nowMS > r.validMS }

// claimByMS returns the uptime by which any devices that the promised job claims must be free. Once
// the promised time has passed there is no deadline, because any claim is better than waiting.
func (s *Scheduler) claimByMS() int64 {
	r := &s.reserve
	overdue := r.untilMS != 0 && r.untilMS < s.nowMS
	if !r.binds() || overdue {
		return unlimited
	}
	return r.untilMS
}

// keepsPromise reports whether the promised job still starts on time if it takes an open device as
// part of a set available at uptime startMS. A running victim's time limit is ignored, because a
// claim signals no victim until all have had their minimum runtime.
func (s *Scheduler) keepsPromise(slot int, startMS int64) bool {
	switch d := s.fleet.slots[slot].device; {
	case d.Victim == nil:
		return true
	case d.Victim.Stopping:
		return cmp.Or(d.FreeByMS, unlimited) <= s.claimByMS()
	}
	return max(startMS, s.signalAt(slot)+StopAllowanceMS) <= s.claimByMS()
}
