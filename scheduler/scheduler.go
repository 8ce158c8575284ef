package scheduler

import (
	"fmt"
	"slices"

	"rcd/internal/sorted"
	"rcd/model"
	"rcd/model/selector"
)

// Order is the place of a job in the queue; smaller is first. Number makes it unique.
type Order struct {
	At     int64
	Number uint64
}

// Less reports whether o comes before p.
func (o Order) Less(p Order) bool {
	if o.At != p.At {
		return o.At < p.At
	}
	return o.Number < p.Number
}

// backgroundAt is added to the places and turns of preemptible jobs, which are behind all others.
const backgroundAt = 1 << 61

// OrderOf returns the place of a queued job.
func OrderOf(j *model.Job) Order {
	if j.Preemptible {
		return Order{At: j.QueueAtMS + backgroundAt, Number: j.Number}
	}
	return Order{At: j.QueueAtMS, Number: j.Number}
}

// KeyAt returns the first part of the queue key for a priority and the uptime of the submission. A
// level of priority is worth agingMS of waiting; with 0, priority is strict.
func KeyAt(queuedUptimeMS int64, priority int8, agingMS int64) int64 {
	if agingMS == 0 {
		return -int64(priority)
	}
	return queuedUptimeMS - int64(priority)*agingMS
}

// Runtime returns the runtime in seconds that a device must allow for the job, or 0 if the
// submitter requested none. In that case the job gets the ceiling of the device.
func Runtime(j *model.Job) int64 {
	if !j.RuntimeRequested {
		return 0
	}
	return j.MaxRuntimeS
}

// Tolerates reports whether a device with this ceiling (0: none) can run a job with this runtime.
// Both are in seconds.
func Tolerates(ceilingS, runtimeS int64) bool {
	return ceilingS == 0 || runtimeS <= ceilingS
}

// Scheduler contains the queue and the devices. It is not safe for concurrent use. Create it with
// New.
type Scheduler struct {
	// FillUnknown: jobs with a limit of up to FillS can use reserved devices while it is not known when the
	// whole set becomes free. Set it before the first pass.
	FillUnknown bool
	// Hardware: the rules of hardware.go apply. Set it before the first device or job.
	Hardware bool
	// Units: selectors compare sizes, versions and booleans in all spellings; otherwise they are
	// selector.Selector.Legacy. Set it before the first job or call of Serves.
	Units bool
	// Nominal: a GPU matches the size in its name; otherwise selectors are selector.Selector.Exact. Set it
	// together with Units.
	Nominal bool
	// LastResort: a job that needs several devices gets paused ones if it has no other choice, like a job
	// that needs one. Set it before the first pass.
	LastResort bool
	// Racks: a job on several hosts prefers those of one rack. Set it before the first pass.
	Racks bool
	// LargeJobs: a quota does not starve a job with several devices; see Exceeds and holds. Set it before
	// the first pass.
	LargeJobs bool
	// Abilities: the rules of restrict.go apply. Set it before the first job.
	Abilities bool
	// FileServers: a job that is paused for a file server uses no host. Set it before the first job.
	FileServers bool
	// PausesUsers: a job stays off the hosts that pause its submitter; see model.Device.PausedUsers. It needs
	// Abilities. Set it before the first device or job.
	PausesUsers bool
	// Promises: the rules of promise.go apply. Set it before the first job.
	Promises bool
	// Invisible: the rules of preempt_packing.go apply. Set it before the first job.
	Invisible bool
	// TakeIdle: the rules of idle.go apply. It needs Invisible. Set it before the first pass.
	TakeIdle bool
	// Further: the rules of reserve_additional.go apply. Set it before the first pass.
	Further bool
	// Lend: the rules of lend.go apply. Set it before the first job.
	Lend bool
	// MembersFirst: the rules of guests.go apply. Set it before the first job.
	MembersFirst bool
	// OwnOrder: a job has no advantage for the reservation while its owner has an earlier job queued
	// that is not large. Set it before the first job.
	OwnOrder bool
	// PriorityCap returns what a priority counts against other users; nil: all of it. Set it before the first job.
	PriorityCap func(*model.Job) int8
	// PreemptAfterMS is model.Settings.PreemptAfter. Call Recheck after a change.
	PreemptAfterMS int64

	fleet   fleet
	targets sorted.Map[string, *target] // of selectors and sets of named devices, by targetText
	pinned  sorted.Map[string, *target] // by device ID; none without jobs
	bound   int                         // targets with a host
	queued  int
	edges   []int64 // of bands, ascending: the steps of limits and the different ceilings
	users   users
	limits  limits
	turns   turns
	reserve reservation
	nowMS   int64 // uptime of the last pass

	shunned sorted.Map[uint64, []string] // hosts by array; see Shun

	promised uint64 // the job with the promise, or 0
	lending  bool   // see Lends

	claimants map[uint64]*model.Job // the jobs with Preempts, which are not in queued; never iterated
	// claiming are their classes with Invisible, and claimsStale reports that a host may have become as good as a claim.
	claiming    []*class
	claimsStale bool

	idle  []*target // selectors without jobs, oldest first, kept for the next job
	dirty []*class  // classes with a new job since the last pass, or a changed quota
	freed bitset    // slots of devices that were open after a change since the last pass
}

// New returns an empty scheduler. quotas are sorted by user and must not change.
func New(quotas []*model.Quota) *Scheduler {
	s := &Scheduler{edges: slices.Clone(steps[:]), users: newUsers(quotas), claimants: map[uint64]*model.Job{}}
	s.limits = limits{exist: slices.ContainsFunc(quotas, hasMax), charges: map[string]Charge{}}
	s.targets = sorted.NewMap[string, *target](sorted.DefaultDegree)
	s.pinned = sorted.NewMap[string, *target](sorted.DefaultDegree)
	s.shunned = sorted.NewMap[uint64, []string](sorted.DefaultDegree)
	s.fleet.hosts = sorted.NewMap[string, *host](sorted.DefaultDegree)
	return s
}

// eachTarget visits s.targets in order, without allocating.
func (s *Scheduler) eachTarget(visit func(string, *target) bool) {
	sorted.MapTree(s.targets).Scan(visit)
}

// Queued returns the number of queued jobs without a claim.
func (s *Scheduler) Queued() int { return s.queued }

// Selectors returns the number of different selectors of queued jobs, and of lists of several named
// devices.
func (s *Scheduler) Selectors() int { return s.targets.Len() - len(s.idle) - s.bound }

// Uses reports whether a queued job has this list of several named devices or, if that is "", this selector.
func (s *Scheduler) Uses(pinned, selector string) bool {
	has := func(text string) bool {
		t, ok := s.targets.Get(text)
		return ok && t.jobs > 0
	}
	if pinned != "" {
		return has("=" + pinned)
	}
	return has(selector) || has(setPrefix+selector)
}

// NewSelector returns the selector of a job, or its list of several named devices, if no queued job
// has the same. Otherwise it returns "".
func (s *Scheduler) NewSelector(j *model.Job) string {
	if t, ok := s.targetOf(j); ok && t.jobs > 0 || j.Pinned != "" && j.PerHost() == 1 {
		return ""
	}
	return s.targetText(j)
}

// Add queues a job, see Considers. fsm has checked that its selector is valid. Adding a job twice panics.
func (s *Scheduler) Add(j *model.Job) {
	c, p := s.classFor(j), s.placeOf(j)
	if !c.add(p, s.bandEdge(p.runtime)) {
		panic(fmt.Sprintf("scheduler: job %d is queued twice", j.Number))
	}
	s.join(p)
	c.target.jobs++
	if j.Preempts != nil {
		s.claimants[j.Number] = j
		if s.Invisible && c.needs.role == claimant {
			s.claiming = append(s.claiming, c)
		}
	} else {
		s.queued++
	}
	s.queueChanged(c)
	s.recheck(c)
}

// Remove removes a job from the queue. j must be the row that was added. It panics if the job is
// not queued.
func (s *Scheduler) Remove(j *model.Job) {
	c, ok := s.classOf(j)
	p := s.placeOf(j)
	if !ok || !c.remove(p, s.bandEdge(p.runtime)) {
		panic(fmt.Sprintf("scheduler: job %d is not queued", j.Number))
	}
	s.leave(p)
	if s.Promises && !s.reserve.binds() { // it may have been the last one before the reservation
		s.reserve.reordered = true
	}
	c.target.jobs--
	if j.Preempts != nil {
		delete(s.claimants, j.Number)
		s.claiming = slices.DeleteFunc(s.claiming, func(other *class) bool { return other.needs.job == j.Number })
	} else {
		s.queued--
	}
	s.shrunk(c)
	if c.target.jobs == 0 {
		s.retire(c.target)
	}
}

func (s *Scheduler) placeOf(j *model.Job) place {
	if j.Preempts != nil { // it has had its turn
		return place{order: OrderOf(j), runtime: Runtime(j), submitter: j.Submitter}
	}
	return place{OrderOf(j), Runtime(j), j.Submitter, s.turns.owner(PartyOf(j)), s.rankingOf(j), j.StartByMS}
}

func (s *Scheduler) rankingOf(j *model.Job) Ranking {
	large := s.isLarge(j)
	return Ranking{Priority: s.priorityOf(j), Large: large, SkipsTurns: large && j.Hosts > 1}
}

func (s *Scheduler) priorityOf(j *model.Job) int8 {
	if s.PriorityCap == nil {
		return j.Priority
	}
	return s.PriorityCap(j)
}

// isLarge reports whether model.Job.Large applies. The place of a job has all of its priority, and without aging
// nothing of its waiting.
func (s *Scheduler) isLarge(j *model.Job) bool {
	return j.Large && s.turns.agingMS != 0 && s.priorityOf(j) == j.Priority
}

// shrunk is called after jobs were removed from a class. It removes the class if it is empty.
func (s *Scheduler) shrunk(c *class) {
	s.queueChanged(c)
	if c.jobs == 0 {
		c.target.classes = slices.DeleteFunc(c.target.classes, func(other *class) bool { return other == c })
		c.user.drop(c)
	}
}

// recheck makes the next pass consider a class.
func (s *Scheduler) recheck(c *class) {
	if !c.dirty {
		c.dirty = true
		s.dirty = append(s.dirty, c)
	}
}

// Grow allocates the memory for n more devices. It only saves time.
func (s *Scheduler) Grow(n int) { s.fleet.slots = slices.Grow(s.fleet.slots, n) }

// PutDevice adds or updates a device.
func (s *Scheduler) PutDevice(d *model.Device) {
	s.addEdge(d.MaxRuntimeS)
	for _, name := range d.FailedUsers {
		s.separate(name)
	}
	what := s.fleet.put(d, s.Hardware)
	slot := what.slot
	s.pauseUsers(slot)
	s.eachTarget(func(_ string, t *target) bool {
		was := t.stable.has(slot)
		is := was
		if what.concerns(t) {
			var matches bool
			matches, is = s.fleet.matches(slot, t)
			t.matched.set(slot, matches)
			t.stable.set(slot, is)
		}
		t.stale = t.stale || was != is || is && what.allows
		if was && (!is || what.allows) {
			s.noteShort(t)
		}
		return true
	})
	s.reserve.poolChanged()
	s.deviceChanged(slot, true)
	s.notePaused()
}

// SetDeviceState is PutDevice for a change of the state only.
func (s *Scheduler) SetDeviceState(d *model.Device) {
	slot, was := s.fleet.setState(d)
	full := s.fleet.slots[slot].full
	if was.InPool() != d.InPool() || was.Permanent != d.Permanent || s.fleet.isFull(was) != full {
		s.reserve.poolChanged()
	}
	s.deviceChanged(slot, d.Free() || opens(was, d) || s.opensToMembers(was, d))
	if !d.InPool() || full {
		s.notePaused()
	}
}

// deviceChanged makes the next pass consider a device. better: more jobs than before may be able to use it.
func (s *Scheduler) deviceChanged(slot int, better bool) {
	s.reserve.hostChanged(s.fleet.slots[slot].host)
	s.claimChanged(s.fleet.slots[slot].device)
	s.claimsStale = len(s.claiming) > 0
	if better {
		s.noteFree(slot)
	}
}

// notePaused makes the next pass consider the paused and shunned devices, because the last other device that
// could run a job may have left the pool.
func (s *Scheduler) notePaused() {
	s.noteShunned()
	for slot := range s.fleet.paused.all {
		s.noteFree(slot)
	}
}

func (s *Scheduler) noteFree(slot int) {
	if s.fleet.open.has(slot) {
		s.freed.set(slot, true)
	}
}

// Recheck makes the next pass consider every open device, and so every job that could run.
func (s *Scheduler) Recheck() {
	s.freed = slices.Clone(s.fleet.open)
	if !s.Promises {
		return
	}
	for _, h := range s.fleet.eachHost {
		if h.rank.vacant.latestMS != 0 { // it depends on PreemptAfterMS
			s.reserve.hostChanged(h)
		}
	}
}

// Placeable reports whether free devices could run a job that is not queued, at the uptime nowMS. The
// caller must have called Serves for its selector before.
func (s *Scheduler) Placeable(j *model.Job, nowMS int64) bool {
	s.nowMS = nowMS
	b := &band{edge: s.bandEdge(Runtime(j))}
	c := newClass(nil, s.classNeeds(j), s.users.of(j.Submitter))
	if len(j.PinnedDevices()) > 0 {
		c.target = s.newTarget(j)
	} else if t, ok := s.targets.Get(s.targetText(j)); ok {
		c.target = t
	} else if _, ok := s.targets.Get(j.Selector); ok {
		c.target = s.newTarget(j)
	} else {
		return false
	}
	o := s.turns.owners[PartyOf(j)]
	if o == nil && s.turns.on {
		o = &owner{Standing: Standing{SinceMS: nowMS}}
	}
	s.updateLimits()
	b.own = s.ownNeeded(c, OrderOf(j))
	return s.choose(c, b, s.turns.of(o, OrderOf(j), s.rankingOf(j))) != nil
}

// RemoveDevice removes a device. Jobs that are pinned to it stay queued.
func (s *Scheduler) RemoveDevice(id string) {
	slot, ok := s.fleet.slot(id)
	if !ok {
		return
	}
	s.reserve.hostChanged(s.fleet.slots[slot].host)
	s.reserve.poolChanged()
	s.fleet.remove(id)
	s.Charge(id, Charge{})
	s.claimsStale = len(s.claiming) > 0
	s.eachTarget(func(_ string, t *target) bool {
		if t.stable.has(slot) {
			t.stale = true
			s.noteShort(t)
		}
		t.matched.set(slot, false)
		t.stable.set(slot, false)
		return true
	})
	s.notePaused()
}

// targetText returns the key of the target of a job in Scheduler.targets. No selector begins with =.
// Two spellings of a selector have two targets, which costs little and has no other effect.
func (s *Scheduler) targetText(j *model.Job) string {
	if j.Pinned != "" {
		return "=" + j.Pinned
	}
	text := j.Selector
	if s.Hardware && isSet(&j.JobSpec) {
		text = setPrefix + text
	}
	if host := boundTo(j); host != "" {
		return boundPrefix + host + boundPrefix + text
	}
	return text
}

// targetOf returns the target of a job.
func (s *Scheduler) targetOf(j *model.Job) (*target, bool) {
	if j.Pinned != "" && j.PerHost() == 1 {
		return s.pinned.Get(j.Pinned)
	}
	return s.targets.Get(s.targetText(j))
}

// classOf returns the class of a job.
func (s *Scheduler) classOf(j *model.Job) (*class, bool) {
	t, ok := s.targetOf(j)
	if !ok {
		return nil, false
	}
	i, ok := t.find(s.classNeeds(j), s.users.of(j.Submitter))
	if !ok {
		return nil, false
	}
	return t.classes[i], true
}

// classFor is classOf for a job that is being added. It creates the class if necessary.
func (s *Scheduler) classFor(j *model.Job) *class {
	t, ok := s.targetOf(j)
	switch {
	case ok && t.jobs == 0:
		s.idle = slices.DeleteFunc(s.idle, func(other *target) bool { return other == t })
	case ok:
	default:
		t = s.newTarget(j)
		if t.pinned != nil && len(t.pinned) == 1 {
			s.pinned.Set(j.Pinned, t)
		} else {
			s.targets.Set(t.text, t)
		}
		if t.host != "" {
			s.bound++
		}
	}
	return t.classFor(s.classNeeds(j), s.users.of(j.Submitter))
}

// newTarget returns the target of a job, and matches it against all devices.
func (s *Scheduler) newTarget(j *model.Job) *target {
	if j.Pinned == "" {
		t := s.selectorTarget(s.targetText(j), mustParse(j.Selector))
		if s.Hardware && NeedsWhole(&j.JobSpec, t.selector) {
			s.fleet.keepWhole(t)
		}
		if host := boundTo(j); host != "" {
			s.fleet.keepHost(t, host)
		}
		return t
	}
	t := &target{text: s.targetText(j), pinned: j.PinnedDevices()}
	for _, id := range t.pinned {
		if slot, ok := s.fleet.slot(id); ok {
			t.matched.set(slot, true)
		}
	}
	return t
}

func (s *Scheduler) selectorTarget(text string, sel selector.Selector) *target {
	if !s.Units {
		sel = sel.Legacy()
	} else if !s.Nominal {
		sel = sel.Exact()
	}
	t := &target{text: text, selector: sel, stale: true}
	t.matched, t.stable = s.fleet.known.matching(sel)
	dropDisplays(sel, s.fleet.displays, t.matched, t.stable)
	return t
}

func mustParse(text string) selector.Selector {
	parsed, err := selector.Parse(text)
	if err != nil {
		panic(fmt.Sprintf("scheduler: invalid selector of a queued job: %v", err))
	}
	return parsed
}

// maxIdleTargets is the maximum number of selectors without a queued job. They are kept so that the
// next job with the selector need not be matched against all devices.
const maxIdleTargets = 64

// retire removes a target without jobs, or keeps it for the next one.
func (s *Scheduler) retire(t *target) {
	switch {
	case len(t.pinned) == 1:
		s.pinned.Delete(t.pinned[0])
		return
	case t.pinned != nil:
		s.targets.Delete(t.text)
		return
	case t.host != "":
		s.targets.Delete(t.text)
		s.bound--
		return
	}
	s.idle = append(s.idle, t)
	if len(s.idle) > maxIdleTargets {
		s.targets.Delete(s.idle[0].text)
		s.idle = slices.Delete(s.idle, 0, 1)
	}
}
