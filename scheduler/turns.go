package scheduler

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"rcd/internal/sorted"
	"rcd/model"
)

// With fair turns, jobs sort by a key derived from their party's usage, then by Order. Within a
// party, a later job never has a lower key, so the party's jobs keep their Order. Keys are computed
// on demand, so starting or ending a job updates one Standing instead of many jobs.

// Turn is the place of a job among those of all users; smaller is first. Without fair turns, Key is
// 0.
type Turn struct {
	Key int64
	Order
}

// Before reports whether t comes before u.
func (t Turn) Before(u Turn) bool { return t.Key < u.Key || (t.Key == u.Key && t.Less(u.Order)) }

// Standing contains the usage that determines a party's position in the queue; see PartyOf.
type Standing struct {
	SinceMS int64 // uptime of the last start; waiting counts from here
	Devices int64 // devices leased or claimed for preemption
}

// Without aging, one priority level or held device counts as strictLevelMS, which exceeds any
// uptime. maxLevels caps the device count so that the key cannot overflow.
const (
	strictLevelMS = 1 << 44
	maxLevels     = 1 << 18
)

// TurnOf returns the turn of a job whose party has standing s. priority must be the lowest priority
// among the job and its party's earlier queued jobs, so that the job cannot overtake them.
func (s Standing) TurnOf(job Order, priority int8, agingMS int64) Turn {
	since := s.SinceMS
	// Preemptible jobs' places are offset by backgroundAt, so apply the same offset.
	if job.At >= backgroundAt/2 {
		since += backgroundAt
	}
	if agingMS == 0 {
		return Turn{since + (min(s.Devices, maxLevels)-int64(priority))*strictLevelMS, job}
	}
	return Turn{max(job.At, since-int64(priority)*agingMS) + s.Devices*agingMS, job}
}

// Ranking holds the job attributes that affect its turn, other than its place and party.
type Ranking struct {
	Priority int8 // effective priority against other users, after PriorityCap
	Large    bool // see Scheduler.isLarge
	// SkipsTurns is set for a large multi-node job. Its waiting time counts from submission, once
	// none of its owner's earlier jobs is waiting for a turn.
	SkipsTurns bool
}

// firstLarge returns the lane whose job comes first for a reservation in a band of large jobs, and
// that job's turn. A job's wait counts from submission, unless followsOwnJob applies.
func (s *Scheduler) firstLarge(b *band) (first *lane, turn Turn) {
	for i := range b.lanes {
		l := &b.lanes[i]
		at := Turn{l.head.At, l.head}
		if s.followsOwnJob(l.owner, l.head) {
			at = s.turns.of(l.owner, l.head, l.ranking)
		}
		if first == nil || at.Before(turn) {
			first, turn = l, at
		}
	}
	return first, turn
}

// Kept records which job holds the reservation under fair turns, and its party's standing when it
// obtained the reservation. The zero value means no job.
type Kept struct {
	Job uint64
	Standing
}

// Limit returns the standing to use for the reservation holder and its owner's earlier jobs. It is
// capped at the recorded standing, so starting the owner's later jobs cannot move them back.
func (k Kept) Limit(now Standing) Standing {
	return Standing{min(now.SinceMS, k.SinceMS), min(now.Devices, k.Devices)}
}

// CountedDevices returns how many devices starting j would add to its user's quota usage. It is 0
// for CPU-only jobs, preemptible jobs, and jobs whose claim is already counted.
func CountedDevices(j *model.Job) int { return needsOf(j).counted() }

// Each user takes turns as three separate parties: preemptible jobs, other jobs in CPU slots, and
// all remaining jobs. Each party has its own Standing and order, so one kind of job does not delay
// another. The first two are named by adding these suffixes to the user name, which cannot contain
// control characters.
const (
	backgroundParty = "\x00preemptible"
	slotParty       = "\x00slots"
)

// NeedsSlot reports whether j runs in a CPU slot.
func NeedsSlot(j *model.Job) bool { return j.NoGPU || model.IsSlot(j.Pinned) }

// PartyOf returns the party for which a job takes its turn.
func PartyOf(j *model.Job) string {
	switch {
	case j.Preemptible:
		return j.Submitter + backgroundParty
	case NeedsSlot(j):
		return j.Submitter + slotParty
	}
	return j.Submitter
}

// PartyOfLease returns the party that holds a lease, and how many devices it adds to its standing.
func PartyOfLease(l *model.Lease) (party string, n int) {
	if l.Preemptible {
		return l.Holder + backgroundParty, len(l.Devices)
	}
	return PartyOn(l.Holder, l.Devices)
}

// IsBackground reports whether a party represents a user's preemptible jobs.
func IsBackground(party string) bool { return strings.HasSuffix(party, backgroundParty) }

// PartyOn returns the party and device count for a user's non-preemptible job on the given devices.
func PartyOn(user string, devices []string) (party string, n int) {
	if n := model.CountDevices(devices); n > 0 || len(devices) == 0 {
		return user, n
	}
	return user + slotParty, len(devices)
}

// UserOf returns a party's user, and whether the party represents that user's CPU-only jobs.
func UserOf(party string) (user string, slots bool) {
	return strings.CutSuffix(strings.TrimSuffix(party, backgroundParty), slotParty)
}

// turns is the state of fair turns.
type turns struct {
	on      bool
	agingMS int64
	owners  map[string]*owner  // never iterated
	waiting sorted.Set[*owner] // parties with queued jobs, sorted by owner.least
	kept    Kept
	// keeper is the owner of the job that holds the reservation, or nil if that job is not queued.
	// reservedAt is the job's position in the queue.
	keeper        *owner
	reservedAt    Order
	reservedLarge bool
	// advanced is set when removing a job may have moved its party's other jobs forward.
	advanced bool
}

// owner is a party with queued jobs or a standing.
type owner struct {
	Standing
	name   string
	levels []level // ascending by priority, none empty
	least  int64   // lower bound on its jobs' turn keys, except where turns.protects applies
	listed bool    // in turns.waiting
}

// level contains the queued jobs of an owner with one ranking.
type level struct {
	Ranking
	head Order
	jobs sorted.Set[Order]
}

// TakeTurns enables fair turns. Call it before adding any job or calling Use.
func (s *Scheduler) TakeTurns(agingMS int64, kept Kept) {
	s.turns = turns{on: true, agingMS: agingMS, owners: map[string]*owner{}, kept: kept}
	less := func(a, b *owner) bool {
		if a.least != b.least {
			return a.least < b.least
		}
		return a.name < b.name
	}
	s.turns.waiting = sorted.NewSet(sorted.DefaultDegree, less)
	s.reserve.stale = kept.Job != 0
}

// Kept returns the reservation holder as of the last pass. Pass it to TakeTurns when rebuilding the
// scheduler.
func (s *Scheduler) Kept() Kept { return s.turns.kept }

// SetSince sets a party's Standing.SinceMS; 0 clears it. It has no effect without fair turns.
func (s *Scheduler) SetSince(name string, uptimeMS int64) {
	if o := s.turns.owner(name); o != nil {
		o.SinceMS = uptimeMS
		s.reserve.reordered = s.reserve.reordered || len(o.levels) > 0
		s.turns.update(o)
	}
}

// owner returns the named party, creating it if necessary. It returns nil without fair turns.
func (t *turns) owner(name string) *owner {
	o := t.owners[name]
	if o == nil && t.on {
		o = &owner{name: name}
		t.owners[name] = o
	}
	return o
}

// update repositions an owner in turns.waiting, and must be called after each change to the owner.
// It deletes an owner with no queued jobs and a zero standing.
func (t *turns) update(o *owner) {
	least, waits := int64(0), len(o.levels) > 0
	// Compute the best key that any of the party's jobs could have, so first can stop early.
	if waits {
		first := Order{At: math.MinInt64}
		if IsBackground(o.name) {
			first.At = backgroundAt / 2
		}
		least = o.TurnOf(first, o.levels[len(o.levels)-1].Priority, t.agingMS).Key
		for i := range o.levels {
			if l := &o.levels[i]; l.SkipsTurns {
				least = min(least, l.head.At)
			}
		}
	}
	if least != o.least || waits != o.listed {
		if o.listed {
			t.waiting.Delete(o, nil)
		}
		o.least, o.listed = least, waits
		if waits {
			t.waiting.Add(o, nil)
		}
	}
	if !waits && o.Standing == (Standing{}) {
		delete(t.owners, o.name)
	}
}

func (o *owner) text() string {
	if o == nil {
		return ""
	}
	return o.name
}

func (o *owner) find(r Ranking) (int, bool) {
	return slices.BinarySearchFunc(o.levels, r, func(l level, r Ranking) int {
		return cmp.Or(cmp.Compare(l.Priority, r.Priority), compareBools(l.Large, r.Large), compareBools(l.SkipsTurns, r.SkipsTurns))
	})
}

// takesTurnsBefore reports whether the party has an earlier queued job without SkipsTurns.
func (o *owner) takesTurnsBefore(job Order) bool {
	return slices.ContainsFunc(o.levels, func(l level) bool { return !l.SkipsTurns && l.head.Less(job) })
}

// join adds a queued job to its owner.
func (s *Scheduler) join(p place) {
	o, t := p.owner, &s.turns
	if o == nil {
		return
	}
	i, ok := o.find(p.ranking)
	if !ok {
		o.levels = slices.Insert(o.levels, i, level{Ranking: p.ranking, jobs: sorted.NewSet(sorted.DefaultDegree, Order.Less)})
	}
	l := &o.levels[i]
	l.jobs.Load(p.order)
	l.head, _ = l.jobs.Min()
	s.reserve.reordered = s.reserve.reordered || len(o.levels) > 1 || (s.OwnOrder && o == t.keeper)
	if p.order.Number == t.kept.Job {
		t.keeper, t.reservedAt, t.reservedLarge = o, p.order, p.ranking.Large
	}
	t.update(o)
}

// leave removes a queued job from its owner. The job keeps the reservation if it is added again
// before the next pass.
func (s *Scheduler) leave(p place) {
	o, t := p.owner, &s.turns
	if o == nil {
		return
	}
	i, _ := o.find(p.ranking)
	l := &o.levels[i]
	waitsForThis := func(other level) bool {
		onlyOtherSkips := other.SkipsTurns && !l.SkipsTurns
		onlyOtherIsLarge := other.Large && !l.Large
		return onlyOtherSkips || (s.OwnOrder && onlyOtherIsLarge)
	}
	mayDelayOthers := func() bool {
		if i < len(o.levels)-1 {
			return true // later jobs with a higher ranking cannot pass this one
		}
		return slices.ContainsFunc(o.levels, waitsForThis)
	}
	if l.head == p.order && mayDelayOthers() {
		t.advanced, s.reserve.reordered = true, true
	}
	l.jobs.Delete(p.order, nil)
	l.head, _ = l.jobs.Min()
	if l.jobs.Len() == 0 {
		o.levels = slices.Delete(o.levels, i, i+1)
	}
	if p.order.Number == t.kept.Job {
		t.keeper = nil
	}
	t.update(o)
}

// protects reports whether a job holds the reservation, or is an earlier job of the holder's owner.
func (t *turns) protects(o *owner, job Order) bool {
	return o != nil && o == t.keeper && !t.reservedAt.Less(job)
}

// keeps reports whether the first job of a lane has precedence for the reservation. A large job did
// not obtain the reservation through its owner's turn, so the owner's smaller jobs cannot inherit
// it.
func (s *Scheduler) keeps(l *lane) bool {
	t := &s.turns
	if !t.protects(l.owner, l.head) || s.followsOwnJob(l.owner, l.head) {
		return false
	}
	return l.ranking.Large || !t.reservedLarge
}

// followsOwnJob reports whether a job competes for the reservation by its turn alone, because its owner
// has an earlier job queued that is not large. That job may take any device that the reservation frees,
// so an advantage would only keep other users' jobs from reserving. o is nil without fair turns.
func (s *Scheduler) followsOwnJob(o *owner, job Order) bool {
	if !s.OwnOrder || o == nil {
		return false
	}
	return slices.ContainsFunc(o.levels, func(l level) bool { return !l.Large && l.head.Less(job) })
}

// of returns the turn of a job. o is nil without fair turns.
func (t *turns) of(o *owner, job Order, r Ranking) Turn {
	if o == nil {
		return Turn{Order: job}
	}
	if r.SkipsTurns && !o.takesTurnsBefore(job) {
		return Turn{job.At, job}
	}
	priority := r.Priority
	// A job cannot overtake its party's earlier jobs, so it takes their lowest priority.
	for i := 0; i < len(o.levels) && o.levels[i].Priority < priority; i++ {
		if o.levels[i].head.Less(job) {
			priority = o.levels[i].Priority
		}
	}
	if t.protects(o, job) {
		return t.kept.Limit(o.Standing).TurnOf(job, priority, t.agingMS)
	}
	return o.TurnOf(job, priority, t.agingMS)
}

// first returns the lane containing the band's first job, and that job's turn. Lanes are not sorted
// by turn, because every job start or end would then reorder all of the party's bands.
func (t *turns) first(b *band) (first *lane, turn Turn) {
	consider := func(l *lane) {
		if at := t.of(l.owner, l.head, l.ranking); first == nil || at.Before(turn) {
			first, turn = l, at
		}
	}
	search := func(o *owner) {
		if i, ok := b.find(o); ok {
			consider(&b.lanes[i])
		}
	}
	// The job usually belongs to one of the first parties in t.waiting, so look up a few of them
	// before scanning every lane. One lookup costs about as much as scanning eight lanes.
	found := false
	if len(b.lanes) > 1 {
		searches := 2 + len(b.lanes)/8
		if t.keeper != nil {
			search(t.keeper)
		}
		sorted.SetTree(t.waiting).Scan(func(o *owner) bool {
			if found = first != nil && turn.Key < o.least; found || searches == 0 {
				return false
			}
			searches--
			search(o)
			return true
		})
	}
	for i := 0; !found && i < len(b.lanes); i++ {
		consider(&b.lanes[i])
	}
	return first, turn
}

// keep records l's first job as the reservation holder. A nil lane clears the record.
func (t *turns) keep(l *lane) {
	switch {
	case l == nil || l.owner == nil:
		t.kept, t.keeper = Kept{}, nil
	case l.head.Number != t.kept.Job:
		t.kept, t.keeper, t.reservedAt = Kept{l.head.Number, l.owner.Standing}, l.owner, l.head
		t.reservedLarge = l.ranking.Large
	}
}

// passKept updates the recorded standing after an earlier job of the reservation holder's owner
// receives devices, which uses the owner's turn. If any of the devices were reserved, the
// reservation ends too. Otherwise one large job queued behind an array would reserve devices for
// the whole array.
func (s *Scheduler) passKept(slots []int) {
	t := &s.turns
	t.kept.Standing = t.keeper.Standing
	if slices.ContainsFunc(slots, s.reserve.slots.has) {
		t.keep(nil)
		s.reserve.stale = true
	}
}
