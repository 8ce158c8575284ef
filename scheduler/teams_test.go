package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"rcd/jepsen/draw"
	"rcd/model"
)

// This file has groups, hard limits, full GPUs, sizes and further reservations for the oracle.

// teams is the state of these rules.
type teams struct {
	groups  []*model.Group
	holders map[uint64]*model.Job // by lease
	// common is how many common devices each queued job may get, as of the last call of oracle.reservation.
	common        map[uint64]int64
	next, wasNext map[string]*model.Job // see NextInLine; as of that call, and of the last pass
	kept          map[string]int64      // the common devices that next needs
	further       []*reserved
	waited        []uint64     // the jobs that kept devices with a reservation after the last pass
	awaiting      []*model.Job // preemptible jobs with a claim, in order; they are not in oracle.jobs
	attempt       *attempt     // see decide
	yielding      bool         // see drawYielding
	weak          bool         // see Scheduler.UseWeakCards
}

func (o *oracle) access(j *model.Job, d *model.Device) model.Access {
	if o.teams != nil {
		for _, g := range o.teams.groups {
			if slices.Contains(g.Hosts, d.Host) {
				return g.AccessOf(j)
			}
		}
	}
	return model.AccessCommon
}

// admits reports whether neither a group nor an outside process keeps a job from a device.
func (o *oracle) admits(j *model.Job, d *model.Device) bool {
	return o.teams == nil || (o.access(j, d) != model.AccessNone && (j.Pinned != "" || !d.Full()))
}

// counted returns how many of the devices count for the hard limit of a job.
func (o *oracle) counted(j *model.Job, devices []*model.Device) (n int64) {
	for _, d := range devices {
		if !j.Preemptible && o.access(j, d) == model.AccessCommon {
			n++
		}
	}
	return n
}

func (o *oracle) withinLimit(j *model.Job, devices ...*model.Device) bool {
	return o.teams == nil || o.counted(j, devices) <= o.teams.common[j.Number]
}

// payer returns the job for whose hard limit a device counts, or nil.
func (o *oracle) payer(d *model.Device) *model.Job {
	j := o.teams.holders[d.Lease]
	if j == nil || j.Preemptible {
		if i := slices.IndexFunc(o.claimants, func(k *model.Job) bool { return k.Number == d.ClaimedBy }); i >= 0 {
			j = o.claimants[i]
		}
	}
	if j == nil || o.counted(j, []*model.Device{d}) == 0 {
		return nil
	}
	return j
}

// roomFor returns how many common devices the limit leaves a job, if the promise counts with some.
func (o *oracle) roomFor(j *model.Job, promise *reserved) int64 {
	q := quotaWith(o.quotas, j.Submitter, hasMax)
	if q == nil {
		return unlimited
	}
	room, own := q.Max, int64(0)
	for _, d := range o.devices {
		if k := o.payer(d); k != nil && k.Submitter == j.Submitter {
			room--
			if k == j {
				own++
			}
		}
	}
	if promise != nil && promise.job != j && promise.job.Submitter == j.Submitter {
		room -= o.counted(promise.job, promise.all)
	}
	return max(room, 0) + own
}

// applyLimits sets teams.common.
func (o *oracle) applyLimits(promise *reserved) {
	if o.teams == nil {
		return
	}
	o.teams.common = map[uint64]int64{}
	couldRun := func(j *model.Job, room int64) bool {
		o.teams.common[j.Number] = room
		names, hosts := o.reservableHosts(j), needsOf(j).hosts
		own := len(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return o.access(j, &model.Device{Host: name}) != model.AccessOwn }))
		return len(names) >= hosts && int64((hosts-own)*needsOf(j).perHost) <= room
	}
	o.teams.next = map[string]*model.Job{}
	kept := map[string]int64{} // by that job
	o.teams.kept = kept
	for _, j := range slices.SortedFunc(slices.Values(o.jobs), func(a, b *model.Job) int {
		return compareBools(OrderOf(b).Less(OrderOf(a)), OrderOf(a).Less(OrderOf(b)))
	}) {
		q := quotaWith(o.quotas, j.Submitter, hasMax)
		if q == nil || roleOf(j) != ordinary || j.Number == o.promised || o.teams.next[j.Submitter] != nil {
			continue
		}
		needed := int64(0)
		for needed <= q.Max && !couldRun(j, needed) {
			needed++
		}
		if needed > 0 && needed <= q.Max && (needed > o.roomFor(j, promise) || (o.teams.wasNext[j.Submitter] == j && o.isFirstOfItsKind(j))) {
			o.teams.next[j.Submitter], kept[j.Submitter] = j, needed
		}
	}
	for _, j := range slices.Concat(o.jobs, o.claimants) {
		o.teams.common[j.Number] = o.roomFor(j, promise)
		if next := o.teams.next[j.Submitter]; next != nil && j.Preempts == nil && j.Number != o.promised && OrderOf(next).Less(OrderOf(j)) {
			o.teams.common[j.Number] = max(o.roomFor(j, promise)-kept[j.Submitter], 0)
		}
	}
}

// isFirstOfItsKind reports whether the owner of a job has no earlier one with the same request.
func (o *oracle) isFirstOfItsKind(j *model.Job) bool {
	return !slices.ContainsFunc(o.jobs, func(k *model.Job) bool {
		same := k.Submitter == j.Submitter && k.Pinned == j.Pinned && k.Selector == j.Selector && needsOf(k) == needsOf(j)
		same = same && k.Priority == j.Priority && k.Large == j.Large && k.Number != o.promised
		return same && roundUp(Runtime(k)) == roundUp(Runtime(j)) && OrderOf(k).Less(OrderOf(j))
	})
}

// allowedOptions removes the later hosts that would exceed the limit of a job.
func (o *oracle) allowedOptions(j *model.Job, sorted []option) []option {
	var taken []*model.Device
	return slices.DeleteFunc(sorted, func(each option) bool {
		with := slices.Concat(taken, each.devices[:needsOf(j).perHost])
		if !o.withinLimit(j, with...) {
			return true
		}
		taken = with
		return false
	})
}

// reservableHosts returns the hosts that a job could use for a reservation.
func (o *oracle) reservableHosts(j *model.Job) (names []string) {
	perHost := needsOf(j).perHost
	for name, devices := range o.hosts(func(d *model.Device) bool { return d.InPool() && !d.Permanent && o.fits(j, d) }) {
		if len(devices) >= perHost && o.withinLimit(j, devices[:perHost]...) {
			names = append(names, name)
		}
	}
	return names
}

// reserveFurther sets teams.further.
func (o *oracle) reserveFurther(first *reserved) {
	if o.teams == nil {
		return
	}
	o.teams.further = nil
	if first == nil {
		return
	}
	taken, queue := o.reservableHosts(first.job), o.byWait(o.queue())
	for _, over := range []bool{false, true} {
		for _, j := range queue {
			if roleOf(j) != ordinary || o.over(j) != over {
				continue
			}
			r, hosts := o.firstReservation([]*model.Job{j}), o.reservableHosts(j)
			if r != nil && r.untilMS != unlimited && !slices.ContainsFunc(hosts, func(name string) bool { return slices.Contains(taken, name) }) {
				o.teams.further, taken = append(o.teams.further, r), append(taken, hosts...)
			}
		}
	}
}

// delaysFurther is delays for the further reservations.
func (o *oracle) delaysFurther(j *model.Job, d *model.Device, startMS int64) bool {
	if o.teams == nil || j.Preemptible {
		return false
	}
	i := slices.IndexFunc(o.teams.further, func(r *reserved) bool { return slices.Contains(r.free, d) })
	if i < 0 {
		return false
	}
	r := o.teams.further[i]
	older := func(k *model.Job) bool {
		single := roleOf(k) == ordinary && needsOf(k).devices() == 1 && !o.over(k)
		return single && o.ahead(k, r.job) && OrderOf(k).Less(OrderOf(r.job)) && o.couldUseOne(k, r.all)
	}
	switch {
	case j == r.job || o.inTime(j, d, startMS, r.untilMS):
		return false
	case j.Preempts != nil:
		return true
	case o.over(r.job):
		return o.over(j) && o.ahead(r.job, j) && o.excess(j) >= o.excess(r.job)
	case r.untilMS == 0 && !slices.Contains(o.teams.waited, r.job.Number):
	case needsOf(j).devices() == 1 && o.priority(j) <= o.priority(r.job) && !slices.ContainsFunc(o.jobs, older):
		return true
	}
	return o.over(j) || o.ahead(r.job, j)
}

// couldUseOne reports whether a job that needs one device waits for one of these.
func (o *oracle) couldUseOne(j *model.Job, devices []*model.Device) bool {
	return slices.ContainsFunc(devices, func(d *model.Device) bool {
		return ((j.Pinned == d.ID && o.admits(j, d)) || o.fits(j, d)) && o.withinLimit(j, d)
	})
}

// sizes are the memories of the test, and where each ranks.
var sizes = map[string]int64{"8188M": 8, "23028M": 24, "24564M": 24, "32768M": 32, "81559M": 80, "4096M": lastSize, "": lastSize}

// preference returns what a job compares first among sets; smaller is better.
func (o *oracle) preference(j *model.Job, set []*model.Device) []int64 {
	var suspects, paused, access, brevity, size int64
	kinds := map[string]bool{}
	for _, d := range set {
		memory, _ := d.Label("vram")
		name, _ := d.Label("model")
		rank := sizes[memory]
		if IsSlice(d) || o.isWeak(d) {
			rank = lastSize
		}
		if rank != lastSize {
			memory = ""
		}
		if d.Suspect != "" {
			suspects++
		}
		if d.PauseEndUptimeMS != 0 {
			paused++
		}
		kinds[fmt.Sprint(rank, name, memory)] = true
		access += int64(o.access(j, d))
		brevity = max(brevity, o.brevity(j, d))
		size = max(size, rank)
	}
	return []int64{suspects, paused, access, brevity, min(int64(len(kinds)), 2) + o.lastPenalty(size), size}
}

// bestSet returns the free set that a job prefers, or nil.
func (o *oracle) bestSet(j *model.Job, r *reserved) []*model.Device {
	sets := slices.DeleteFunc(o.openSets(j), func(set []*model.Device) bool {
		return slices.ContainsFunc(set, func(d *model.Device) bool { return !d.Free() || awaitedByOther(j, d) || o.delays(j, d, r, o.nowMS) })
	})
	return o.mostPreferred(j, sets)
}

func (o *oracle) mostPreferred(j *model.Job, sets [][]*model.Device) []*model.Device {
	if len(sets) == 0 {
		return nil
	}
	return slices.MinFunc(sets, func(a, b []*model.Device) int { return slices.Compare(o.preference(j, a), o.preference(j, b)) })
}

// checkChoice checks that a job has got a set that is as good as any that it could start on, and that it could
// claim without waiting too long for a reservation.
func (p *preemption) checkChoice(j *model.Job, got []*model.Device) {
	r := p.reservation()
	best := p.bestSet(j, r)
	if roleOf(j) == ordinary && j.Pinned == "" {
		all, claimable := p.openSets(j), p.claimable(j, r)
		if len(all) == len(claimable) || best == nil {
			best = p.mostPreferred(j, claimable)
		}
	}
	if best == nil || (p.preference(j, best)[0] > 0 && len(best) > 1) { // among flawed sets, the search is not complete
		return
	}
	is, want := p.preference(j, got), p.preference(j, best)
	if slices.Compare(is, want) > 0 && (len(best) > 1 || want[0] == 0 || !slices.ContainsFunc(got, stoppable)) {
		p.t.Fatalf("job %d gets %v with %v, and %v has %v", j.Number, idsOf(got), is, idsOf(best), want)
	}
	if len(got) > 1 && is[4] == 1 {
		p.seen["equal cards"]++
	}
}

// teamsPass is pass with these rules. Among sets of the same preference, any is right.
func (p *preemption) teamsPass() {
	p.dropLostClaims()
	for _, j := range slices.Clone(p.claimants) {
		lost := slices.ContainsFunc(j.Claim, func(id string) bool { return !p.s.Matches(j, id) })
		if lost {
			p.dequeue(j)
		} else if !slices.ContainsFunc(p.devices, func(d *model.Device) bool { return d.ClaimedBy == j.Number && d.Lease != 0 }) {
			p.start(j, j.Claim)
		}
	}
	decide := func(take func(*model.Job, []string)) func(uint64, []string) {
		return func(number uint64, ids []string) {
			if p.followAttempt(number, ids) {
				return
			}
			if i := slices.IndexFunc(p.claimants, func(k *model.Job) bool { return k.Number == number }); i >= 0 {
				j := p.claimants[i] // read it before p.first sorts the claimants
				p.keptReservation()
				if p.promised != p.s.Promised() { // with equal sets, p.first would go on to the promise
					p.first()
				}
				p.checkElsewhere(j, ids)
				take(j, ids)
				return
			}
			j, _ := p.first()
			if j == nil || j.Number != number {
				p.t.Fatalf("job %d got %v, want %+v", number, ids, j)
			}
			set := p.allowed(j, ids)
			p.checkChoice(j, set)
			p.seen[fmt.Sprint("access ", p.access(j, set[0]))]++
			p.takeTurn(j, set, func() { take(j, ids) })
		}
	}
	p.s.PlaceOrClaim(p.nowMS, decide(p.start), decide(p.claim))
	if j, devices := p.first(); j != nil {
		p.t.Fatalf("job %d could start on %v, or claim them", j.Number, idsOf(devices))
	}
	p.compareReservations()
}

// checkElsewhere checks the devices on which a job with a claim starts.
func (p *preemption) checkElsewhere(j *model.Job, ids []string) {
	got := slices.DeleteFunc(slices.Clone(p.devices), func(d *model.Device) bool { return !slices.Contains(ids, d.ID) })
	claim := slices.DeleteFunc(slices.Clone(p.devices), func(d *model.Device) bool { return d.ClaimedBy != j.Number })
	barred := slices.ContainsFunc(got, func(d *model.Device) bool { return !p.fits(j, d) })
	is, was := p.preference(j, got), p.preference(j, claim)
	worse := is[0] == 0 && was[0] == 0 && slices.Compare(is, was) > 0
	if barred || !p.withinLimit(j, got...) || (worse && !p.isIdleChoice(j, got)) {
		p.t.Fatalf("job %d leaves its claim %v for %v", j.Number, j.Claim, ids)
	}
}

func (p *preemption) compareReservations() {
	var got, want []uint64
	if r := p.reservation(); r != nil {
		want = append(want, r.job.Number)
	}
	p.teams.waited = nil
	for _, r := range p.teams.further {
		if len(r.free) > 0 {
			want, p.teams.waited = append(want, r.job.Number), append(p.teams.waited, r.job.Number)
			p.seen["further reservation"]++
		}
	}
	if r := p.s.Reservation(); r != nil {
		got = append(got, r.Job)
	}
	for _, r := range p.s.FurtherReservations() {
		got = append(got, r.Job)
	}
	if !slices.Equal(got, want) || p.s.Promised() != p.promised || p.s.Pending() {
		p.t.Fatalf("the jobs %v have reservations and %d the promise, want %v and %d", got, p.s.Promised(), want, p.promised)
	}
	p.teams.wasNext = p.teams.next
	if !maps.EqualFunc(p.s.InLine(), p.teams.next, func(is NextInLine, j *model.Job) bool { return is.Job == j.Number }) {
		p.t.Fatalf("%v are next in line, want %v", p.s.InLine(), p.teams.next)
	}
	if len(p.teams.next) > 0 {
		p.seen["holds back"]++
	}
}

// charge reports to the scheduler for whom each device counts.
func (p *preemption) charge() {
	if p.teams == nil {
		return
	}
	for _, j := range p.running {
		p.teams.holders[j.Number] = j
	}
	for _, d := range p.devices {
		var c Charge
		if j := p.payer(d); j != nil {
			c = ChargeOf(j)
		}
		p.s.Charge(d.ID, c)
	}
}

// toggleFull fills a device, or empties it.
func (p *preemption) toggleFull(d model.Device) {
	was := len(d.Detected)
	d.Detected = slices.DeleteFunc(slices.Clone(d.Detected), func(l model.Label) bool { return l.Key == model.FullLabel })
	if len(d.Detected) == was {
		d.Detected = append(d.Detected, model.Label{Key: model.FullLabel, Value: "python"})
		slices.SortFunc(d.Detected, func(a, b model.Label) int { return cmp.Compare(a.Key, b.Key) })
	}
	p.put(&d)
	p.s.PutDevice(&d)
}

func (p *preemption) submitForTeam(number uint64) {
	t := p.t
	j := draw.Job(t, number)
	if j.Pinned == "" {
		j.Selector = rapid.SampledFrom([]string{"!zz", "!zz", "!zz", "vram>=40G", "a", "model!=A10", "model in (T400,H100)"}).Draw(t, "selector")
		j.Count = rapid.SampledFrom([]uint32{1, 1, 2, 2, 3}).Draw(t, "count")
		j.Hosts = rapid.SampledFrom([]uint32{1, 1, 1, 2}).Draw(t, "hosts")
	}
	j.Work, j.Identity = nil, model.UserScope(j.Submitter)
	j.Preemptible = rapid.IntRange(0, 3).Draw(t, "preemptible") == 0
	p.drawYielding(j)
	p.drawPlace(t, j)
	p.jobs = append(p.jobs, j)
	p.s.Add(j)
}

// TestTeamsShareMixedCardsLikeTheOracle is TestPreemptsLikeTheOracle with the rules of this file.
func TestTeamsShareMixedCardsLikeTheOracle(t *testing.T) {
	seen := map[string]int{}
	rapid.Check(t, func(t *rapid.T) { playTeams(t, seen, false) })
	delete(seen, "lent") // see TestStoppableWorkYieldsLikeTheOracle
	delete(seen, "claims from guests")
	t.Log(seen)
	if len(seen) != 6 {
		t.Errorf("the streams contained only %v", seen)
	}
}

// playTeams compares the passes after random changes. With yielding, most jobs can be stopped.
func playTeams(t *rapid.T, seen map[string]int, yielding bool) {
	quotas := []*model.Quota{
		{User: "*", NoDevices: true, HasMax: !yielding && rapid.Bool().Draw(t, "limits"), Max: rapid.Int64Range(0, 6).Draw(t, "max")},
		{User: "ann", Devices: 3, NoDevices: rapid.Bool().Draw(t, "no quota")},
	}
	s := New(quotas)
	o := &oracle{quotas: quotas, used: map[string]int64{}, since: map[string]int64{}, fill: true, gpus: true, large: true, turns: true, promises: true}
	o.agingMS, o.afterMS, o.teams = 60_000, 100_000, &teams{groups: draw.Groups(t), holders: map[uint64]*model.Job{}}
	s.FillUnknown, s.Hardware, s.LastResort, s.Racks, s.LargeJobs, s.Further, s.Units = true, true, true, true, true, true, true
	s.PreemptAfterMS, o.takeIdle = o.afterMS, rapid.Bool().Draw(t, "take idle")
	s.TakeTurns(o.agingMS, Kept{})
	if yielding {
		o.teams.groups = []*model.Group{{Name: "vision", Members: []string{"ann"}, Hosts: []string{"h0", "h1"}}}
	}
	s.UseGroups(o.teams.groups)
	s.UseSizes()
	o.lend, o.teams.yielding = yielding || rapid.Bool().Draw(t, "lend"), yielding
	if o.teams.weak = rapid.Bool().Draw(t, "weak cards"); o.teams.weak {
		s.UseWeakCards()
	}
	if o.timeLimits = rapid.Bool().Draw(t, "time limits"); o.timeLimits {
		s.UseTimeLimits()
	}
	o.ownOrder = rapid.Bool().Draw(t, "own order")
	s.SkipFull()
	o.configure(s)
	for id := range 16 {
		d := o.drawCard(t, id)
		o.drawCeiling(t, d)
		o.put(d)
		s.PutDevice(d)
	}
	p := &preemption{oracle: o, t: t, s: s, seen: seen}
	for number := uint64(1); number < 30; {
		o.nowMS += rapid.SampledFrom([]int64{0, 1000, 60_000}).Draw(t, "later")
		for range rapid.IntRange(1, 3).Draw(t, "changes") {
			switch change, queued := rapid.IntRange(0, 8).Draw(t, "change"), slices.Concat(o.jobs, o.claimants); {
			case change < 5:
				p.submitForTeam(number)
				number++
			case change < 7 && len(p.running) > 0:
				p.changeRunning(p.running[rapid.IntRange(0, len(p.running)-1).Draw(t, "which")])
			case change == 7 && len(queued) > 0:
				p.dequeue(queued[rapid.IntRange(0, len(queued)-1).Draw(t, "which")])
			case change == 8 && o.timeLimits && rapid.Bool().Draw(t, "ceiling"):
				p.changeCeiling(*o.devices[rapid.IntRange(0, 15).Draw(t, "which")])
			case change == 8:
				p.changeCard(*o.devices[rapid.IntRange(0, 15).Draw(t, "which")])
			}
		}
		p.teamsPass()
	}
}
