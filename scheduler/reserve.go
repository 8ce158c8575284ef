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
	// untilMS is the uptime at which the set is free at the latest, or unlimited.
	untilMS int64
	slots   bitset       // open devices of the set
	shown   *Reservation // nil without a reservation
	// validMS is the last uptime at which a promise is certainly the same if nothing else changes.
	validMS   int64
	claimByMS int64 // Scheduler.claimByMS when the set was computed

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
// reservation, or over its quota. A job that is over its quota itself holds back only the later ones
// that exceed theirs at least as much, so that no device is kept for a job that others always pass.
func (s *Scheduler) holds(c *class, job Turn) bool {
	r := &s.reserve
	switch {
	case r.class == nil:
		return false
	case c.needs.role == claimant:
		return true
	case r.binds():
		return c != r.class && (c.needs.role == background || !s.outranks(c, job))
	case c.needs.role == background: // an ordinary job may get the devices in this entry, when the no-wait job has ended
		return r.class.needs.role == noWait
	case r.over:
		return r.turn.Before(job) && s.over(c) && c.excess() >= r.class.excess()
	}
	return r.turn.Before(job) || s.over(c)
}

// endsInTime reports whether the jobs of a band, started at an uptime on a device with this ceiling, have left
// it when the reserved set becomes free.
func (s *Scheduler) endsInTime(b *band, ceilingS, startMS int64) bool {
	limitS := cmp.Or(b.edge, ceilingS) // a job without a limit gets the ceiling
	if limitS == 0 {
		return false
	}
	step := roundUp(limitS)
	if s.reserve.untilMS == unlimited {
		return s.FillUnknown && step <= FillS
	}
	return step != unlimited && startMS+OccupationMS(step) <= s.reserve.untilMS
}

// updateReservation computes the reservation again after changes. The next pass considers the
// devices that are no longer reserved, or reserved for longer.
func (s *Scheduler) updateReservation() {
	r := &s.reserve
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
		if !r.needsSame(&was) || r.choice != was.choice || r.other != was.other {
			for _, h := range s.fleet.hosts.Scan {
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
	kept  bool // see turns.keeps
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
// pool were free. A promised or kept job comes first, and a large one takes no turns. One over its quota comes last, and only with LargeJobs. The
// class is nil if there is no such job.
func (s *Scheduler) firstSet() claim {
	if s.promised != 0 {
		if c := s.promisedClaim(); c.class != nil {
			return c
		}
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
		if c.needs.large {
			return b.oldest()
		}
		return s.turns.first(b)
	})
}

// keptLane returns the lane of a band that begins with the kept job or an earlier one of its owner, or nil.
func (s *Scheduler) keptLane(_ *class, b *band) (*lane, Turn) {
	t := &s.turns
	if t.keeper == nil {
		return nil, Turn{}
	}
	i, ok := b.find(t.keeper)
	if !ok || !t.keeps(&b.lanes[i]) {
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
				if b.version == r.version && !b.possible {
					continue
				}
				l, turn := of(c, b)
				if l == nil {
					continue
				}
				if next := (claim{c, b, l, over, s.turns.keeps(l), turn}); first.class == nil || next.less(&first) {
					first = next
				}
			}
		}
		if first.class == nil || first.band.version == r.version {
			return first
		}
		first.band.possible, first.band.version = s.possible(first.class, first.band), r.version
	}
}

// possible reports whether the jobs of a band could run if every device that they can reserve were free.
func (s *Scheduler) possible(c *class, b *band) bool {
	return s.fleet.enough(c.needs, func(slot int) bool { return s.canReserve(c, b, slot) })
}

// enough reports whether enough hosts have enough devices that satisfy a condition.
func (f *fleet) enough(needs needs, counts func(slot int) bool) bool {
	hosts := 0
	for _, h := range f.hosts.Scan {
		n := 0
		for _, slot := range h.slots {
			if counts(slot) {
				n++
			}
		}
		if n >= needs.perHost {
			if hosts++; hosts == needs.hosts {
				return true
			}
		}
	}
	return false
}

// couldUse reports whether a device of the pool could run the jobs of a band when it is free.
func (s *Scheduler) couldUse(c *class, b *band, slot int) bool {
	return s.suits(c, b, slot) && (!c.restricted || !s.fleet.bars(&c.needs.only, slot) && !s.shuns(c, b, slot))
}

// canReserve is couldUse without the devices that never become free.
func (s *Scheduler) canReserve(c *class, b *band, slot int) bool {
	return !s.fleet.slots[slot].permanent && s.couldUse(c, b, slot)
}

// suits is couldUse without the restriction of the class.
func (s *Scheduler) suits(c *class, b *band, slot int) bool {
	d := &s.fleet.slots[slot]
	return c.target.matched.has(slot) && d.inPool && b.toleratedBy(d.ceiling)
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

// reservedFreeAt is freeAt for the job with the reservation.
func (s *Scheduler) reservedFreeAt(slot int) int64 {
	d := &s.fleet.slots[slot]
	if s.avoids(s.reserve.class, s.reserve.band, slot) {
		return freeAt(d.device, true)
	}
	return d.freeAtMS
}

// rankOf returns the rank of a host for the job with the reservation.
func (s *Scheduler) rankOf(h *host) setRank {
	r := &s.reserve
	ends := make([]int64, 0, 16) // on the stack
	free, victims := 0, false
	for _, slot := range h.slots {
		if s.canReserve(r.class, r.band, slot) {
			victims = victims || s.fleet.slots[slot].hasVictim
			at := s.reservedFreeAt(slot)
			ends = append(ends, at)
			if at == 0 || s.FillUnknown && at != unlimited { // else jobs that fill the set would move the reservation
				free++
			}
		}
	}
	if len(ends) < r.class.needs.perHost {
		return setRank{}
	}
	slices.Sort(ends)
	rank := setRank{host: h.name, untilMS: ends[r.class.needs.perHost-1], free: free}
	if victims && s.Promises {
		rank.openMS, rank.vacant = rank.untilMS, s.vacancyOfHost(h)
	}
	return rank
}

// firstHosts returns the n hosts with the lowest ranks.
func (s *Scheduler) firstHosts(n int) []*host {
	first := make([]*host, 0, n+1)
	for _, h := range s.fleet.hosts.Scan {
		if h.rank.vacant.latestMS != 0 {
			h.rank.untilMS = h.rank.openMS
			if s.reserve.binds() {
				h.rank.untilMS = h.rank.vacant.at(s.nowMS)
			}
		}
		if h.rank.host == "" || len(first) == n && !h.rank.less(first[n-1].rank) {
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
	r, f := &s.reserve, &s.fleet
	needs := r.class.needs
	r.shown = &Reservation{Job: r.job.head.Number, Tentative: s.Promises && !r.binds(), Promise: r.binds()}
	hosts := s.firstHosts(needs.hosts)
	for _, h := range hosts {
		r.untilMS = max(r.untilMS, h.rank.untilMS)
	}
	r.validMS = s.validUntil(hosts)
	for _, h := range hosts {
		var free, rest []int
		for _, slot := range h.slots {
			switch {
			case !s.canReserve(r.class, r.band, slot):
			case r.binds() && s.vacancyOf(slot).at(s.nowMS) > r.untilMS:
			case f.open.has(slot):
				free = append(free, slot)
			default:
				rest = append(rest, slot)
			}
		}
		if len(free) > needs.perHost {
			free = s.pick(free, needs.perHost)
		}
		for _, slot := range free {
			r.slots.set(slot, true)
		}
		slices.SortStableFunc(rest, func(a, b int) int {
			return cmp.Compare(s.reservedFreeAt(a), s.reservedFreeAt(b))
		})
		for _, slot := range append(free, rest...)[:needs.perHost] {
			r.shown.Devices = append(r.shown.Devices, f.slots[slot].device.ID)
		}
	}
	slices.Sort(r.shown.Devices)
	if r.untilMS != unlimited {
		r.shown.UntilMS = max(r.untilMS, 1)
	}
}

// Reservation returns the reservation after the last pass, or nil. The caller must not modify it.
func (s *Scheduler) Reservation() *Reservation { return s.reserve.shown }

// WaitsForHosts reports whether an ordinary job on several hosts is queued.
func (s *Scheduler) WaitsForHosts() bool {
	return slices.ContainsFunc(s.reserve.sets, func(c *class) bool { return c.needs.hosts > 1 })
}
