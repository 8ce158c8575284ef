package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
)

// Additional time that a job can occupy a device, in milliseconds.
const (
	// StartAllowanceMS is the time from the placement to the start of the process, including a
	// failover.
	StartAllowanceMS = 5_000
	// EndAllowanceMS is the time from the limit until the device is free: the agent waits 10 s
	// between SIGTERM and SIGKILL, and up to 5 s until no process is left.
	EndAllowanceMS = 15_000
)

// FillS is the longest limit in seconds of Scheduler.FillUnknown. The job with the reservation starts later by
// this time at most.
const FillS = 60 * 60

// OccupationMS returns the longest time that a job with this limit occupies a device. The limit must
// not be 0.
func OccupationMS(limitS int64) int64 { return StartAllowanceMS + limitS*1000 + EndAllowanceMS }

// LongestLimit returns the longest limit in seconds with which a job can use a reserved device for
// this time, or 0.
func LongestLimit(ms int64) int64 {
	longest := int64(0)
	for _, step := range steps {
		if OccupationMS(step) <= ms {
			longest = step
		}
	}
	return longest
}

// Reservation is the set of devices that is kept for the first queued job that needs several.
type Reservation struct {
	Job     uint64   // number of the job
	Devices []string // sorted by ID; free or not
	UntilMS int64    // uptime at which all of them are free at the latest; 0: unknown
	// Tentative: it is no promise yet. It is false without Scheduler.Promises.
	Tentative bool
	// Promise: only jobs with a higher priority can delay its job.
	Promise bool
}

// reservation is computed from the queue and the devices. Its devices are not stored, so it moves to
// another set when that becomes free earlier. With fair turns, its job is stored; see Kept.
type reservation struct {
	class  *class // of the job; nil without a reservation
	band   *band
	job    lane // a copy, of which the job is the first
	turn   Turn // of the job
	over   bool // the job is over its quota
	choice bool // see hasChoice
	other  bool // see hasOtherHost
	skips  bool // see skipsShort
	// untilMS is the uptime at which the set is free at the latest, or unlimited.
	untilMS int64
	slots   bitset       // open devices of the set
	shown   *Reservation // nil without a reservation
	// validMS is the last uptime at which a promise is certainly the same if nothing else changes.
	validMS   int64
	claimByMS int64 // Scheduler.claimByMS when the set was computed

	further      []further
	furtherSlots bitset   // those of all of them
	furtherJobs  []uint64 // those that had one after the last pass

	moved []*host // hosts whose rank must be computed again

	sets    []*class // classes whose jobs need several devices
	stale   bool     // another job may be the first
	version uint64   // of the pool: which devices it contains, and their labels and ceilings
	// reordered: other jobs may have to respect the reservation than in the last pass.
	reordered bool
}

// setRank is the place of a host among those that have enough devices for the job.
type setRank struct {
	host    string // "" for a host without enough devices
	untilMS int64
	free    int // devices that are free, or with Scheduler.FillUnknown will be at a known time
	victims bool
	// For a host with victims, untilMS is set by firstHosts: to openMS, or for a promise to a time in vacant.
	openMS int64
	vacant vacancy
}

func (r setRank) less(q setRank) bool {
	switch {
	case r.untilMS != q.untilMS:
		return r.untilMS < q.untilMS
	case r.free != q.free:
		return r.free > q.free
	}
	return r.host < q.host
}

func (r *reservation) poolChanged() {
	r.version++
	r.stale = r.stale || len(r.sets) > 0
}

func (r *reservation) hostChanged(h *host) {
	if r.class != nil && !h.moved {
		h.moved = true
		r.moved = append(r.moved, h)
	}
}

// queueChanged updates the reservation after a job was added to a class or removed from it.
func (s *Scheduler) queueChanged(c *class) {
	s.limitChanged(c.user)
	s.reserve.reordered = s.reserve.reordered || len(s.reserve.further) > 0 // see olderWaits
	if c.needs.devices() == 1 || !c.needs.role.competes() {
		return
	}
	r := &s.reserve
	r.stale = true
	switch i := slices.Index(r.sets, c); {
	case i < 0:
		r.sets = append(r.sets, c)
	case c.jobs == 0:
		r.sets = slices.Delete(r.sets, i, i+1)
	}
}

// holds reports whether a job must not delay the reservation: it is behind the one with the
// reservation, or over its quota.
func (s *Scheduler) holds(c *class, job Turn) bool {
	r := &s.reserve
	switch {
	case r.class == nil:
		return false
	case c.needs.role == claimant:
		return true
	case c.needs.role == background:
		return s.holdsStoppable()
	case r.binds():
		return c != r.class && !s.outranks(c, job)
	}
	return s.isBehind(c, job, &claim{class: r.class, over: r.over, turn: r.turn})
}

// isBehind is holds for an ordinary job and a reservation that is no promise. If its job is over its quota, it holds
// back only the later ones that exceed theirs at least as much, so that no device is kept for a job that others always pass.
func (s *Scheduler) isBehind(c *class, job Turn, reserving *claim) bool {
	if reserving.over {
		return reserving.turn.Before(job) && s.over(c) && c.excess() >= reserving.class.excess()
	}
	return reserving.turn.Before(job) || s.over(c)
}

// endsBy reports whether the jobs of a band, started at an uptime on a device with this ceiling, have left
// it when a reserved set becomes free.
func (s *Scheduler) endsBy(b *band, ceilingS, startMS, untilMS int64) bool {
	limitS := cmp.Or(b.edge, ceilingS) // a job without a limit gets the ceiling
	if limitS == 0 {
		return false
	}
	step := roundUp(limitS)
	if untilMS == unlimited {
		return s.FillUnknown && step <= FillS
	}
	return step != unlimited && startMS+OccupationMS(step) <= untilMS
}

// updateReservation computes the hard limits and the reservations again after changes. The next pass considers the
// devices that are no longer reserved, or reserved for longer.
func (s *Scheduler) updateReservation() {
	r := &s.reserve
	for again := true; again; again = len(s.limits.stale) > 0 { // the devices of a promise count for a limit
		s.updateLimits()
		changed := r.stale || r.reordered || len(r.moved) > 0 || r.expiredAt(s.nowMS)
		s.updateFirst()
		if changed {
			s.updateFurther()
		}
	}
}

// updateFirst is updateReservation for the first reservation.
func (s *Scheduler) updateFirst() {
	r := &s.reserve
	if r.reordered && s.followsOwnJob(s.turns.keeper, s.turns.reservedAt) {
		r.stale = true
	}
	was := *r
	if r.stale {
		first := s.firstSet()
		r.stale = false
		if s.promised == 0 {
			s.turns.keep(first.lane)
		}
		r.class, r.band, r.job, r.over = first.class, first.band, lane{}, first.over
		if first.lane != nil {
			r.job = *first.lane
		}
		r.choice = r.class != nil && s.hasChoice(r.class, r.band)
		r.other = r.class != nil && s.hasOtherHost(r.class, r.band)
		r.skips = r.class != nil && !s.fleet.short.empty() && s.skipsShort(r.class, r.band)
		if !r.needsSame(&was) || r.choice != was.choice || r.other != was.other || r.skips != was.skips {
			for _, h := range s.fleet.eachHost {
				r.hostChanged(h)
			}
		}
	}
	r.turn, r.reordered = s.turns.of(r.job.owner, r.job.head, r.job.ranking), false
	wasNoWait := was.class != r.class && was.class != nil && was.class.needs.role == noWait
	if was.reordered || wasNoWait || was.turn.Before(r.turn) || (was.over || r.over) && was.stale || was.binds() && was.class != r.class {
		for slot := range was.slots.all {
			s.noteFree(slot)
		}
	}
	expired := r.expiredAt(s.nowMS)
	if !was.stale && len(r.moved) == 0 && !expired {
		return
	}
	for _, h := range r.moved {
		if h.moved = false; r.class != nil {
			h.rank = s.rankOf(h)
		}
	}
	r.moved = r.moved[:0]
	r.untilMS, r.slots, r.shown = 0, nil, nil
	if r.class != nil {
		s.reserveBest()
	}
	longer := was.untilMS < r.untilMS || was.untilMS == unlimited && r.untilMS != unlimited
	for slot := range was.slots.all {
		if longer || !r.slots.has(slot) {
			s.noteFree(slot)
		}
	}
	if r.binds() && !s.fleet.yielding.empty() && s.claimByMS() > was.claimByMS {
		s.recheck(r.class)
	}
	r.claimByMS = s.claimByMS()
}

// needsSame reports whether hosts have the same ranks for the jobs of two reservations.
func (r *reservation) needsSame(other *reservation) bool {
	a, b := r.class, other.class
	if a == nil || b == nil {
		return a == b
	}
	n := a.needs
	n.promised, n.priority, n.large = b.needs.promised, b.needs.priority, b.needs.large
	return a.target.sameDevices(b.target) && a.user == b.user && n == b.needs && r.band.edge == other.band.edge
}

// sameDevices reports whether two targets match the same devices, and treat them alike.
func (t *target) sameDevices(other *target) bool {
	return t == other || t.pinned == nil && other.pinned == nil && slices.Equal(t.matched, other.matched)
}

// claim is a job that could get the reservation.
type claim struct {
	class *class
	band  *band
	lane  *lane
	over  bool
	kept  bool // see Scheduler.keeps
	turn  Turn
}

func (c *claim) less(d *claim) bool {
	switch {
	case c.over != d.over:
		return !c.over
	case c.kept != d.kept:
		return c.kept
	}
	return c.turn.Before(d.turn)
}

// firstSet returns the first queued job that needs several devices and could run if every device of the
// pool were free. A promised or kept job comes first. One over its quota comes last, and only with
// LargeJobs. The class is nil if there is no such job.
func (s *Scheduler) firstSet() claim {
	if s.promised != 0 {
		if c := s.promisedClaim(); c.class != nil {
			return c
		}
		s.countPromise(promisedDevices{})
		s.updateLimits()
	}
	if s.turns.keeper != nil { // then the lanes of other users rarely matter
		if c := s.firstClaim(s.keptLane); c.class != nil && !c.over {
			return c
		}
	}
	return s.firstClaim(func(c *class, b *band) (*lane, Turn) {
		if l, turn := s.keptLane(c, b); l != nil {
			return l, turn
		}
		return s.reservingLane(c, b)
	})
}

// reservingLane returns the lane of a band whose job is the first for a reservation.
func (s *Scheduler) reservingLane(c *class, b *band) (*lane, Turn) {
	if c.needs.large {
		return s.firstLarge(b)
	}
	return s.turns.first(b)
}

// keptLane returns the lane of a band that begins with the kept job or an earlier one of its owner, or nil.
func (s *Scheduler) keptLane(_ *class, b *band) (*lane, Turn) {
	t := &s.turns
	if t.keeper == nil {
		return nil, Turn{}
	}
	i, ok := b.find(t.keeper)
	if !ok || !s.keeps(&b.lanes[i]) {
		return nil, Turn{}
	}
	l := &b.lanes[i]
	return l, t.of(l.owner, l.head, l.ranking)
}

// firstClaim is firstSet among the jobs that a function chooses from the bands.
func (s *Scheduler) firstClaim(of func(*class, *band) (*lane, Turn)) claim {
	r := &s.reserve
	for {
		var first claim
		for _, c := range r.sets {
			over := s.over(c)
			if over && !s.LargeJobs {
				continue
			}
			for _, b := range c.bands {
				if b.version == r.version && !b.canReserve() {
					continue
				}
				l, turn := of(c, b)
				if l == nil {
					continue
				}
				if next := (claim{c, b, l, over, s.keeps(l), turn}); first.class == nil || next.less(&first) {
					first = next
				}
			}
		}
		if first.class == nil || first.band.version == r.version {
			return first
		}
		s.examine(first.class, first.band)
	}
}

// examine finds out whether the jobs of a band could run if every device that they can reserve were free.
func (s *Scheduler) examine(c *class, b *band) {
	if b.version == s.reserve.version {
		return
	}
	f := &s.fleet
	if len(c.target.pinned) == 1 { // no change of a device updates such a target
		c.target.matched = nil
		if slot, ok := f.slot(c.target.pinned[0]); ok {
			c.target.matched.set(slot, true)
		}
	}
	b.possible, b.version = f.enough(c.needs, func(slot int) bool { return s.canReserve(c, b, slot) }), s.reserve.version
	if c.isLimited() && c.needs.only.isMember() {
		b.ownHosts = f.countHosts(c.needs, func(slot int) bool { return f.owns(c, f.slots[slot].host) && s.canReserve(c, b, slot) })
	}
}

// canReserve reports whether the first job of a band that was examined could run within its owner's hard limit.
func (b *band) canReserve() bool { return b.possible && b.own <= b.ownHosts }

// enough reports whether enough hosts have enough devices that satisfy a condition.
func (f *fleet) enough(needs needs, counts func(slot int) bool) bool {
	return f.countHosts(needs, counts) == needs.hosts
}

// countHosts returns how many hosts have enough devices that satisfy a condition, up to the number that a job needs.
func (f *fleet) countHosts(needs needs, counts func(slot int) bool) (hosts int) {
	for _, h := range f.eachHost {
		n := 0
		for _, slot := range h.slots {
			if counts(slot) {
				n++
			}
		}
		if n >= needs.perHost {
			if hosts++; hosts == needs.hosts {
				break
			}
		}
	}
	return hosts
}

// couldUse reports whether a device of the pool could run the jobs of a band when it is free.
func (s *Scheduler) couldUse(c *class, b *band, slot int) bool {
	return s.suits(c, b, slot) && (!c.restricted || !s.fleet.bars(c, slot) && !s.shuns(c, b, slot))
}

// canReserve is couldUse without the devices that never become free.
func (s *Scheduler) canReserve(c *class, b *band, slot int) bool {
	return !s.fleet.slots[slot].permanent && s.couldUse(c, b, slot)
}

// suits is couldUse without the restriction of the class.
func (s *Scheduler) suits(c *class, b *band, slot int) bool {
	d := &s.fleet.slots[slot]
	if !c.target.matched.has(slot) || !d.inPool || s.fleet.isFullFor(c.target, slot) {
		return false
	}
	return d.ceiling == 0 || (b.toleratedBy(d.ceiling) && !s.skips(c, b, slot))
}

// freeAt returns the uptime at which a device of the pool becomes free for a set at the latest: 0 if
// it is open, unlimited if that is not known. avoided: the job waits for the end of its pause.
func freeAt(d *model.Device, avoided bool) int64 {
	at := d.HandOverAtMS
	switch {
	case d.ClaimedBy != 0:
		at = cmp.Or(d.ClaimedUntilMS, unlimited)
	case d.Lease != 0 && d.Victim == nil:
		at = cmp.Or(d.FreeByMS, unlimited)
	}
	if avoided {
		at = max(at, d.PauseEndUptimeMS)
	}
	return at
}

// freeFor is freeAt for the jobs of a band.
func (s *Scheduler) freeFor(c *class, b *band, slot int) int64 {
	d := &s.fleet.slots[slot]
	if s.avoids(c, b, slot) {
		return freeAt(d.device, true)
	}
	return d.freeAtMS
}

// rankOf returns the rank of a host for the job with the reservation.
func (s *Scheduler) rankOf(h *host) setRank {
	rank := s.rankFor(s.reserve.class, s.reserve.band, h)
	if rank.victims && s.Promises {
		rank.openMS, rank.vacant = rank.untilMS, s.vacancyOfHost(h)
	}
	return rank
}

// rankFor returns the rank of a host for the jobs of a band, without the time to stop victims.
func (s *Scheduler) rankFor(c *class, b *band, h *host) setRank {
	ends := make([]int64, 0, 16) // on the stack
	free, victims := 0, false
	for _, slot := range h.slots {
		if s.canReserve(c, b, slot) {
			victims = victims || s.fleet.slots[slot].hasVictim
			at := s.freeFor(c, b, slot)
			ends = append(ends, at)
			if at == 0 || s.FillUnknown && at != unlimited { // else jobs that fill the set would move the reservation
				free++
			}
		}
	}
	if len(ends) < c.needs.perHost {
		return setRank{}
	}
	slices.Sort(ends)
	return setRank{host: h.name, untilMS: ends[c.needs.perHost-1], free: free, victims: victims}
}

// reservedHosts returns the hosts with the lowest ranks that the job with the reservation can have within its limit.
func (s *Scheduler) reservedHosts() []*host {
	c, own := s.reserve.class, s.reserve.band.own
	if own == 0 {
		return s.firstHosts(c.needs.hosts, nil)
	}
	hosts := s.firstHosts(own, func(h *host) bool { return !s.fleet.owns(c, h) })
	if own == c.needs.hosts {
		return hosts
	}
	return append(hosts, s.firstHosts(c.needs.hosts-own, func(h *host) bool { return slices.Contains(hosts, h) })...)
}

// firstHosts returns the n hosts with the lowest ranks, except those that satisfy a condition, which can be nil.
func (s *Scheduler) firstHosts(n int, except func(*host) bool) []*host {
	first := make([]*host, 0, n+1)
	for _, h := range s.fleet.eachHost {
		if h.rank.vacant.latestMS != 0 {
			h.rank.untilMS = h.rank.openMS
			if s.reserve.binds() {
				h.rank.untilMS = h.rank.vacant.at(s.nowMS)
			}
		}
		if h.rank.host == "" || len(first) == n && !h.rank.less(first[n-1].rank) {
			continue
		}
		if except != nil && except(h) {
			continue
		}
		i, _ := slices.BinarySearchFunc(first, h, func(a, b *host) int {
			if a.rank.less(b.rank) {
				return -1
			}
			return 1
		})
		first = slices.Insert(first, i, h)[:min(len(first)+1, n)]
	}
	return first
}

// reserveBest reserves the devices of the first hosts.
func (s *Scheduler) reserveBest() {
	r := &s.reserve
	r.shown = &Reservation{Job: r.job.head.Number, Tentative: s.Promises && !r.binds(), Promise: r.binds()}
	hosts := s.reservedHosts()
	for _, h := range hosts {
		r.untilMS = max(r.untilMS, h.rank.untilMS)
	}
	r.validMS = s.validUntil(hosts)
	s.countPromise(s.promisedOn(hosts))
	inTime := func(slot int) bool { return !r.binds() || s.vacancyOf(slot).at(s.nowMS) <= r.untilMS }
	for _, h := range hosts {
		r.shown.Devices = append(r.shown.Devices, s.reserveOn(r.class, r.band, h, &r.slots, inTime)...)
	}
	slices.Sort(r.shown.Devices)
	if r.untilMS != unlimited {
		r.shown.UntilMS = max(r.untilMS, 1)
	}
}

// reserveOn returns the devices of a host that the first job of a band reserves, among those that satisfy a
// condition. It adds the open ones to a set.
func (s *Scheduler) reserveOn(c *class, b *band, h *host, open *bitset, counts func(slot int) bool) (ids []string) {
	f := &s.fleet
	var free, rest []int
	for _, slot := range h.slots {
		switch {
		case !s.canReserve(c, b, slot) || !counts(slot):
		case f.open.has(slot):
			free = append(free, slot)
		default:
			rest = append(rest, slot)
		}
	}
	if len(free) > c.needs.perHost {
		free = s.pick(free, c.needs.perHost)
	}
	for _, slot := range free {
		open.set(slot, true)
	}
	slices.SortStableFunc(rest, func(x, y int) int { return cmp.Compare(s.freeFor(c, b, x), s.freeFor(c, b, y)) })
	for _, slot := range append(free, rest...)[:c.needs.perHost] {
		ids = append(ids, f.slots[slot].device.ID)
	}
	return ids
}

// Reservation returns the reservation after the last pass, or nil. The caller must not modify it.
func (s *Scheduler) Reservation() *Reservation { return s.reserve.shown }

// WaitsForHosts reports whether an ordinary job on several hosts is queued, other than one that certainly waits for a limit.
func (s *Scheduler) WaitsForHosts() bool {
	return slices.ContainsFunc(s.reserve.sets, func(c *class) bool {
		return c.needs.hosts > 1 && (!c.isLimited() || c.needs.only.isMember() || ownFor(c.needs, s.roomOf(c)) == 0)
	})
}
