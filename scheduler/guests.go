package scheduler

import (
	"slices"

	"rcd/model"
)

// With Scheduler.MembersFirst, group members' preemptible jobs are tried on their groups' hosts
// before all other preemptible jobs, in tierMember. If too few devices are free there, a member's
// job claims devices from guests (non-members).
//
// This claim is stored in model.Device.AwaitedBy and blocks only other preemptible jobs. Ordinary
// jobs and reservations still see the devices as open, and fsm drops the claim if one is taken.
// Passes keep considering the job: it starts in tierMember once its devices are free, or in
// tierAwaiting on devices that no other job needs.
//
// Such a claim never includes a host where the job would itself be a guest, so two preemptible jobs
// cannot keep preempting each other.

// awaits reports whether a job is preemptible and has a claim.
func awaits(j *model.Job) bool { return j.Preemptible && j.Preempts != nil }

// isAwaiting reports whether the job with this number is preemptible and has a claim.
func (s *Scheduler) isAwaiting(job uint64) bool {
	j := s.claimants[job]
	return j != nil && awaits(j)
}

// chooseAsMember returns the devices that the band's first job starts on or claims in tierMember,
// or nil.
func (s *Scheduler) chooseAsMember(c *class, b *band, l *lane, head Turn, claims bool) []int {
	r := s.newRequest(c, b, head)
	r.member = true
	if (c.needs.hosts > 1 || c.needs.only.source != "") && !s.hasRoomAtHome(&r) {
		return nil
	}
	slots := s.chooseAtSource(c, b, head)
	if slots != nil && !slices.ContainsFunc(slots, func(slot int) bool { return s.fleet.borrows(c, slot) }) {
		return slots
	}
	if slots := s.chooseOn(&r); slots != nil {
		return slots
	}
	// Too few devices are free, so the only remaining option is to preempt guests.
	if !claims || !c.needs.evicts {
		return nil
	}
	if !c.target.matched.meets(s.fleet.yielding) && len(c.target.pinned) != 1 {
		return nil
	}
	r.hurried = l.startByMS != 0
	if c.needs.devices() > 1 {
		return s.bestFit(&r, s.claimSet)
	}
	if slot := s.bestVictim(&r); slot >= 0 {
		return []int{slot}
	}
	return nil
}

// hasRoomAtHome reports whether a host owned by one of the job's groups has enough devices for it.
// If none does, the job must not overtake other jobs on unowned hosts.
func (s *Scheduler) hasRoomAtHome(r *request) bool {
	f, c := &s.fleet, r.class
	if len(c.target.pinned) == 1 {
		slot, known := f.slot(c.target.pinned[0])
		return known && f.owns(c, f.slots[slot].host)
	}
	return slices.ContainsFunc(s.openHosts(r), func(slots []int) bool { return f.owns(c, f.slots[slots[0]].host) })
}

func (f *fleet) borrows(c *class, slot int) bool {
	return f.groups.access(&c.needs.only, f.slots[slot].host) == model.AccessBorrowed
}

// suitsBackground reports whether a preemptible job may use or claim an open device, given other
// preemptible jobs' claims and the host's owner.
func (f *fleet) suitsBackground(r *request, slot int) bool {
	d := f.slots[slot].device
	if d.AwaitedBy != 0 && d.AwaitedBy != r.class.needs.job {
		return false
	}
	if !r.member {
		return true
	}
	switch f.groups.access(&r.class.needs.only, f.slots[slot].host) {
	case model.AccessOwn:
		return d.Victim == nil || d.Victim.YieldsToMembers()
	case model.AccessCommon:
		return d.Victim == nil && r.class.needs.hosts > 1
	}
	return false
}

// opensToMembers reports whether the change of a device can let a preemptible job claim it.
func (s *Scheduler) opensToMembers(was, now *model.Device) bool {
	if !s.MembersFirst || now.Victim == nil || now.AwaitedBy != 0 {
		return false
	}
	return now.Victim.Guest || was.AwaitedBy != 0
}
