package scheduler

import (
	"cmp"
	"slices"
)

// A reservation treats a preemptible job's device as free. A promise must also include the time to
// stop that job, or it could move to devices that can be claimed sooner but become free later. fsm
// signals the jobs on promised devices StopAllowanceMS before the promised start, so the start does
// not slip as time passes.

// vacancy is the range of uptimes at which devices are free at the latest, depending on when victims are signalled.
type vacancy struct {
	earliestMS int64 // each is signalled when it is due
	latestMS   int64 // none is signalled
}

// at returns the uptime at which the devices are free if no victim is signalled before nowMS.
func (v vacancy) at(nowMS int64) int64 {
	return min(max(nowMS+StopAllowanceMS, v.earliestMS), v.latestMS)
}

// vacancyOf returns the vacancy of a device for the job with the reservation. The victim of a claim counts too,
// because the claimant may start elsewhere.
func (s *Scheduler) vacancyOf(slot int) vacancy {
	openMS, d := s.freeFor(s.reserve.class, s.reserve.band, slot), s.fleet.slots[slot].device
	if d.Victim == nil {
		return vacancy{openMS, openMS}
	}
	endMS := cmp.Or(d.FreeByMS, unlimited)
	if d.Victim.Fetching {
		endMS = unlimited
	}
	stopMS := endMS
	if !d.Victim.Stopping {
		stopMS = min(endMS, d.Victim.DueMS(s.PreemptAfterMS)+StopAllowanceMS)
	}
	return vacancy{max(openMS, stopMS), max(openMS, endMS)}
}

// vacancyOfHost returns the vacancy of the first set of a host that has enough devices.
func (s *Scheduler) vacancyOfHost(h *host) vacancy {
	r := &s.reserve
	earliest, latest := make([]int64, 0, 16), make([]int64, 0, 16) // on the stack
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

// validUntil returns reservation.validMS for the reserved hosts. With time, the other hosts only become worse.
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

// claimByMS returns the uptime by which the devices that the job with the promise claims must be free. If a job
// is overdue, the promise has failed, and any claim is better than waiting.
func (s *Scheduler) claimByMS() int64 {
	r := &s.reserve
	overdue := r.untilMS != 0 && r.untilMS < s.nowMS
	if !r.binds() || overdue {
		return unlimited
	}
	return r.untilMS
}

// keepsPromise reports whether the job with the promise can take an open device, as part of a set that it gets at
// an uptime. The time limit of a running victim does not count: a claim signals none until all are due.
func (s *Scheduler) keepsPromise(slot int, startMS int64) bool {
	switch d := s.fleet.slots[slot].device; {
	case d.Victim == nil:
		return true
	case d.Victim.Stopping:
		return cmp.Or(d.FreeByMS, unlimited) <= s.claimByMS()
	}
	return max(startMS, s.signalAt(slot)+StopAllowanceMS) <= s.claimByMS()
}
