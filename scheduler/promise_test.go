package scheduler

import (
	"cmp"
	"slices"

	"pgregory.net/rapid"

	"rcd/model"
)

// This file has the rules of feature level 4 for the oracle.

// drawRules switches these rules on for some runs.
func (o *oracle) drawRules(t *rapid.T) {
	if o.promises = rapid.IntRange(0, 2).Draw(t, "promises") > 0; o.promises && o.turns {
		o.excessPriority = rapid.SampledFrom([]int8{0, 9, 10}).Draw(t, "levels above max_priority")
	}
	o.takeIdle = o.promises && rapid.Bool().Draw(t, "take idle")
	o.lend = o.promises && rapid.Bool().Draw(t, "lend")
	o.ownOrder = o.promises && rapid.Bool().Draw(t, "own order")
}

// configure gives a new scheduler the rules of the oracle.
func (o *oracle) configure(s *Scheduler) {
	s.Promises, s.Invisible, s.PriorityCap = o.promises, o.promises, o.priority
	s.TakeIdle = o.takeIdle
	s.OwnOrder = o.ownOrder
	s.Lend, s.MembersFirst = o.lend, o.lend
	s.Promise(o.promised)
}

// priority returns what the priority of a job counts against other users.
func (o *oracle) priority(j *model.Job) int8 {
	return min(j.Priority, model.MaxPriority-o.excessPriority)
}

func (o *oracle) isLarge(j *model.Job) bool {
	return j.Large && o.turns && o.agingMS != 0 && o.priority(j) == j.Priority
}

// keepsReservation is keeps, except for smaller jobs before a large one, and for a job behind
// another one of its owner.
func (o *oracle) keepsReservation(j *model.Job) bool {
	if o.ownOrder && o.followsOwnJob(j) {
		return false
	}
	reservedLarge := slices.ContainsFunc(o.jobs, func(k *model.Job) bool { return k.Number == o.kept.Job && o.isLarge(k) })
	return o.keeps(j) && (o.isLarge(j) || !reservedLarge)
}

// byWait sorts jobs of the queue for the reservation: by their turn, or by their submit if countsFullWait.
func (o *oracle) byWait(queue []*model.Job) []*model.Job {
	if !slices.ContainsFunc(queue, o.isLarge) {
		return queue
	}
	key := func(j *model.Job) []int64 {
		if o.countsFullWait(j) {
			return []int64{j.QueueAtMS, j.QueueAtMS, int64(j.Number)}
		}
		return append(o.turn(j), j.QueueAtMS, int64(j.Number))
	}
	return slices.SortedFunc(slices.Values(queue), func(a, b *model.Job) int { return slices.Compare(key(a), key(b)) })
}

// skipsTurns reports whether a job and all earlier ones of its owner skip turns.
func (o *oracle) skipsTurns(j *model.Job) bool {
	return !slices.ContainsFunc(o.jobs, func(k *model.Job) bool {
		return sameParty(k, j) && !OrderOf(j).Less(OrderOf(k)) && (!o.isLarge(k) || k.Hosts <= 1)
	})
}

// countsFullWait reports whether a job competes for the reservation by its submit.
func (o *oracle) countsFullWait(j *model.Job) bool {
	return o.isLarge(j) && (!o.ownOrder || !o.followsOwnJob(j))
}

// followsOwnJob reports whether the same owner has an earlier job that is not large.
func (o *oracle) followsOwnJob(j *model.Job) bool {
	return slices.ContainsFunc(o.jobs, func(k *model.Job) bool {
		return sameParty(k, j) && OrderOf(k).Less(OrderOf(j)) && !o.isLarge(k)
	})
}

// reservation returns that of the job with the promise, for as long as that could run, or else of the first job.
func (o *oracle) reservation() (r *reserved) {
	defer func() { o.reserveFurther(r) }()
	o.applyLimits(nil)
	if i := slices.IndexFunc(o.jobs, func(j *model.Job) bool { return j.Number == o.promised }); i >= 0 {
		if r := o.firstReservation(o.jobs[i : i+1]); r != nil {
			o.applyLimits(r)
			return r
		}
	}
	o.promised = 0
	o.applyLimits(nil)
	return o.firstReservation(o.claims())
}

func (o *oracle) outranks(j *model.Job, r *reserved) bool {
	return o.priority(j) > o.priority(r.job) && o.ahead(j, r.job) && !o.over(j)
}

// breaksPromise is delays for a device of a promise on which a job does not end in time.
func (o *oracle) breaksPromise(j *model.Job, r *reserved, startMS int64) bool {
	if j.Preemptible {
		return (j.FetchFrom() != "" && !o.lend) || startMS+StartAllowanceMS+o.afterMS+StopAllowanceMS > r.untilMS
	}
	return j != r.job && !o.outranks(j, r)
}

// vacantAt returns when a job with the reservation can count on a device. A promise includes the time to stop a victim.
func (o *oracle) vacantAt(j *model.Job, d *model.Device) int64 {
	openMS := freeAt(d, o.rests(j, d))
	if j.Number != o.promised || d.Victim == nil {
		return openMS
	}
	endMS := cmp.Or(d.FreeByMS, unlimited)
	if d.Victim.Fetching {
		endMS = unlimited
	}
	if !d.Victim.Stopping {
		endMS = min(endMS, max(o.nowMS, d.Victim.StartMS+o.afterMS)+StopAllowanceMS)
	}
	return max(openMS, endMS)
}

// stopsTooLate reports whether the job with the promise would start later than promised if it claimed a device.
func (o *oracle) stopsTooLate(d *model.Device, r *reserved, startMS int64) bool {
	switch overdue := r.untilMS != 0 && r.untilMS < o.nowMS; {
	case d.Victim == nil || overdue:
		return false
	case d.Victim.Stopping:
		return cmp.Or(d.FreeByMS, unlimited) > r.untilMS
	}
	return max(startMS, o.price([]*model.Device{d}).signalMS+StopAllowanceMS) > r.untilMS
}

// settlePromise runs when no job can start. It reports whether another job has the promise now.
func (o *oracle) settlePromise(r *reserved) bool {
	if !o.promises || r == nil {
		return false
	}
	waitsBefore := func(j *model.Job) bool {
		single := roleOf(j) == ordinary && needsOf(j).devices() == 1 && !o.over(j)
		return single && o.ahead(j, r.job) && o.couldUseOne(j, r.all)
	}
	if o.promised == 0 && len(r.free) == 0 && slices.ContainsFunc(o.jobs, waitsBefore) {
		return false
	}
	if o.promised != 0 {
		r = o.firstReservation(slices.DeleteFunc(o.queue(), func(j *model.Job) bool { return j.Preemptible || j.NoWait || !o.outranks(j, r) }))
	}
	if r == nil || o.over(r.job) || r.job.NoWait {
		return false
	}
	o.promised = r.job.Number
	return true
}

// room returns the number by which hosts are sorted: their free devices, or the open ones and those of a claim.
func (o *oracle) room(host string) int64 {
	if host == o.source {
		return -1000
	}
	counts := func(d *model.Device) bool {
		claimed := d.ClaimedBy != 0 && d.ClaimedBy == o.claimant
		return d.Free() || (o.byOpen && (stoppable(d) || claimed))
	}
	return int64(len(o.hosts(func(d *model.Device) bool { return d.Host == host && counts(d) })[host]))
}

// quality returns what a job compares among sets, without preemptible jobs; smaller is better.
func (o *oracle) quality(set []*model.Device) []int64 {
	if len(set) == 1 {
		return []int64{int64(costOf(set[0], labelsOf(set[0]))), o.room(set[0].Host)}
	}
	var suspects, room int64
	hosts, racks := map[string]bool{}, map[string]bool{}
	for _, d := range set {
		if d.Suspect != "" {
			suspects++
		}
		if !hosts[d.Host] {
			room += o.room(d.Host)
		}
		hosts[d.Host] = true
		racks[model.RackOf(slices.Values(o.hosts(func(*model.Device) bool { return true })[d.Host]))] = true
	}
	if len(hosts) > 1 && (len(racks) > 1 || racks[""]) {
		return []int64{suspects, 1, room}
	}
	return []int64{suspects, 0, room}
}

// withoutBackground returns the devices that a job would get if those of preemptible jobs were free.
func (o *oracle) withoutBackground(j *model.Job, r *reserved) []*model.Device {
	blind := *o
	blind.amongOpen, blind.byOpen = true, true
	return blind.free(j, r)
}

// checkInvisible checks that a job gets hosts as good as without preemptible jobs, and on one host at the lowest price.
// It returns false if the deadline of the job or the reservation may rule out the best ones.
func (p *preemption) checkInvisible(j *model.Job, ids []string) bool {
	if !p.promises || roleOf(j) != ordinary || j.Pinned != "" {
		return false
	}
	r := p.reservation()
	byOpen := *p.oracle
	byOpen.byOpen = true
	want := byOpen.quality(p.withoutBackground(j, r))
	var equal [][]*model.Device
	for _, set := range p.openSets(j) {
		if slices.Equal(byOpen.quality(set), want) {
			equal = append(equal, set)
		}
	}
	for _, set := range equal {
		startMS := p.price(set).signalMS + StopAllowanceMS
		late := j.StartByMS != 0 && j.StartByMS < startMS
		if late || slices.ContainsFunc(set, func(d *model.Device) bool { return p.delays(j, d, r, startMS) }) {
			return false
		}
	}
	i := slices.IndexFunc(equal, func(set []*model.Device) bool { return slices.Equal(idsOf(set), ids) })
	if i < 0 {
		p.t.Fatalf("job %d gets %v, and without preemptible jobs %v", j.Number, ids, idsOf(p.withoutBackground(j, r)))
	}
	got := p.price(equal[i])
	for _, set := range equal {
		if other := p.price(set); j.Hosts <= 1 && got.flawed == 0 && slices.Compare([]int64{other.signalMS, other.lost}, []int64{got.signalMS, got.lost}) < 0 {
			p.t.Fatalf("job %d gets %v for %+v, and %v costs %+v", j.Number, ids, got, idsOf(set), other)
		}
	}
	return true
}
