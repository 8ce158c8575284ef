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

// stoppable reports whether a device has a preemptible job that can be stopped for another claim.
func stoppable(d *model.Device) bool { return d.InPool() && d.Victim != nil && d.ClaimedBy == 0 }

// startsElsewhere returns the first job with a claim that can start now, and its devices.
func (o *oracle) startsElsewhere(r *reserved) (*model.Job, []*model.Device) {
	slices.SortFunc(o.claimants, func(a, b *model.Job) int {
		return cmp.Or(cmp.Compare(a.QueueAtMS, b.QueueAtMS), cmp.Compare(a.Number, b.Number))
	})
	for _, j := range o.claimants {
		without := *o
		without.devices = slices.Clone(o.devices)
		for i, d := range o.devices {
			if d.ClaimedBy == j.Number && d.Lease == 0 {
				own := *d
				own.ClaimedBy, without.devices[i] = 0, &own
			}
		}
		if devices := without.atSource(j, r); devices != nil {
			return j, devices
		}
		waits := o.promises && (j.StartByMS == 0 || j.StartByMS >= j.Preempts.AtMS+o.afterMS+StopAllowanceMS)
		without.byOpen, without.claimant = waits, j.Number
		devices := without.free(j, r)
		claim := slices.DeleteFunc(slices.Clone(o.devices), func(d *model.Device) bool { return d.ClaimedBy != j.Number })
		if o.teams != nil { // of two sets with the same preference, it may take either
			if devices != nil && o.preference(j, devices)[0] == 0 && slices.Compare(o.preference(j, devices), o.preference(j, claim)) < 0 {
				return j, devices
			}
			continue
		}
		if devices != nil && (!waits || slices.Compare(without.quality(devices), without.quality(claim)) <= 0) {
			return j, devices
		}
	}
	return nil, nil
}

// openSets returns every set of open devices that fits a job.
func (o *oracle) openSets(j *model.Job) [][]*model.Device {
	return o.openSetsOn(j, needsOf(j).hosts)
}

// openSetsOn is like openSets, but returns the job's devices on only hostCount of its hosts.
func (o *oracle) openSetsOn(j *model.Job, hostCount int) (sets [][]*model.Device) {
	needs := needsOf(j)
	hosts := o.hosts(func(d *model.Device) bool { return (d.Free() || stoppable(d)) && o.fits(j, d) && !o.rests(j, d) })
	for _, names := range subsets(slices.Sorted(maps.Keys(hosts)), hostCount) {
		combined := [][]*model.Device{nil}
		for _, name := range names {
			var longer [][]*model.Device
			for _, set := range combined {
				for _, more := range subsets(hosts[name], needs.perHost) {
					longer = append(longer, slices.Concat(set, more))
				}
			}
			combined = longer
		}
		sets = append(sets, combined...)
	}
	return slices.DeleteFunc(sets, func(set []*model.Device) bool { return !o.withinLimit(j, set...) })
}

// claimable returns every set that a job could claim, the best first.
func (o *oracle) claimable(j *model.Job, r *reserved) [][]*model.Device {
	if j.NoWait || !slices.ContainsFunc(o.devices, stoppable) {
		return nil
	}
	sets := slices.DeleteFunc(o.openSets(j), func(set []*model.Device) bool {
		startMS := o.price(set).signalMS + StopAllowanceMS
		return slices.ContainsFunc(set, func(d *model.Device) bool { return o.delays(j, d, r, startMS) })
	})
	if len(sets) == 0 {
		return nil
	}
	slices.SortStableFunc(sets, func(a, b []*model.Device) int {
		x, y := o.price(a), o.price(b)
		return cmp.Or(cmp.Compare(x.flawed, y.flawed), cmp.Compare(x.signalMS, y.signalMS), cmp.Compare(x.lost, y.lost))
	})
	return sets
}

func subsets[T any](of []T, n int) (all [][]T) {
	if n == 0 {
		return [][]T{nil}
	}
	for i := range of {
		for _, rest := range subsets(of[i+1:], n-1) {
			all = append(all, append([]T{of[i]}, rest...))
		}
	}
	return all
}

// price is what sorts the sets that a job could claim.
type price struct{ flawed, signalMS, lost int64 }

func (o *oracle) price(set []*model.Device) price {
	p := price{signalMS: o.nowMS}
	counted := map[uint64]bool{}
	for _, d := range o.devices {
		if d.Victim != nil && d.Claimant() != 0 && !d.Victim.Stopping {
			counted[d.Victim.Job] = true // it is stopped anyway
		}
	}
	for _, d := range set {
		if d.Suspect != "" {
			p.flawed = 1
		}
		if v := d.Victim; v != nil && !v.Stopping {
			p.signalMS = max(p.signalMS, v.StartMS+o.afterMS)
			if !counted[v.Job] {
				counted[v.Job], p.lost = true, p.lost+int64(v.Devices)*(o.nowMS-v.StartMS+1)
			}
		}
	}
	return p
}

// preemption changes a scheduler and the oracle together, as fsm would.
type preemption struct {
	*oracle
	t       *rapid.T
	s       *Scheduler
	running []*model.Job // the number of each is that of its lease
	seen    map[string]int
}

// change applies a function to the devices that satisfy a condition.
func (p *preemption) change(which func(*model.Device) bool, to func(*model.Device)) {
	for _, d := range slices.Clone(p.devices) {
		row := *d
		if which(d) {
			to(&row)
			p.put(&row)
			p.s.SetDeviceState(&row)
		}
	}
	p.charge()
}

// count adds the devices of a job to those of its party, or subtracts them.
func (p *preemption) count(j *model.Job, sign int) {
	party, n := PartyOf(j), sign*needsOf(j).devices()
	p.used[party] += int64(n)
	p.s.Use(party, n)
	if sign > 0 && p.turns {
		p.since[party] = p.nowMS
		p.s.SetSince(party, p.nowMS)
	}
}

// dequeue removes a job from the queue, with its claim.
func (p *preemption) dequeue(j *model.Job) {
	is := func(k *model.Job) bool { return k == j }
	p.jobs, p.claimants = slices.DeleteFunc(p.jobs, is), slices.DeleteFunc(p.claimants, is)
	p.s.Remove(j)
	if j.Preempts != nil {
		p.count(j, -1)
		p.change(func(d *model.Device) bool { return d.ClaimedBy == j.Number }, func(d *model.Device) { d.ClaimedBy, d.ClaimedUntilMS = 0, 0 })
	}
}

func among(ids []string) func(*model.Device) bool {
	return func(d *model.Device) bool { return slices.Contains(ids, d.ID) }
}

func (p *preemption) start(j *model.Job, ids []string) {
	p.dequeue(j)
	p.count(j, 1)
	p.running = append(p.running, j)
	p.change(among(ids), func(d *model.Device) { *d = *occupied(d, j, p.nowMS) })
	p.markGuests(j)
}

func (p *preemption) claim(j *model.Job, ids []string) {
	p.dequeue(j)
	row := *j
	row.Claim, row.Preempts = ids, &model.Preemption{AtMS: p.nowMS}
	p.count(&row, 1)
	p.change(among(ids), func(d *model.Device) {
		d.ClaimedBy = j.Number
		if j.MaxRuntimeS != 0 {
			d.ClaimedUntilMS = p.nowMS + p.afterMS + OccupationMS(j.MaxRuntimeS)
		}
	})
	p.claimants = append(p.claimants, &row)
	p.s.Add(&row)
	p.charge()
}

func idsOf(devices []*model.Device) (ids []string) {
	for _, d := range devices {
		ids = append(ids, d.ID)
	}
	slices.Sort(ids)
	return ids
}

// allowed returns devices that a job has got, which it must be able to start on or to claim.
func (p *preemption) allowed(j *model.Job, ids []string) []*model.Device {
	sets := p.openSets(j)
	i := slices.IndexFunc(sets, func(set []*model.Device) bool { return slices.Equal(idsOf(set), ids) })
	if i < 0 {
		p.t.Fatalf("job %d cannot use %v", j.Number, ids)
	}
	startMS, r := p.nowMS, p.reservation()
	if slices.ContainsFunc(sets[i], stoppable) {
		startMS = p.price(sets[i]).signalMS + StopAllowanceMS
	}
	if slices.ContainsFunc(sets[i], func(d *model.Device) bool { return p.delays(j, d, r, startMS) }) {
		p.t.Fatalf("job %d delays the reservation on %v", j.Number, ids)
	}
	return sets[i]
}

// pass compares each decision of a pass with that of the oracle. Among claims of equal price, any is right.
func (p *preemption) pass() {
	for _, j := range slices.Clone(p.claimants) {
		if !slices.ContainsFunc(p.devices, func(d *model.Device) bool { return d.ClaimedBy == j.Number && d.Lease != 0 }) {
			p.start(j, j.Claim)
		}
	}
	// chosen is set if the scheduler has chosen among all open devices, and rightly.
	next := func(number uint64, ids []string, claims bool) (_ *model.Job, _ []*model.Device, chosen bool) {
		j, want := p.first()
		elsewhere := j != nil && p.atSource(j, p.reservation()) == nil
		if elsewhere && j.Number == number && p.promises && roleOf(j) == ordinary && slices.ContainsFunc(p.devices, stoppable) {
			if p.checkInvisible(j, ids) {
				p.seen["chooses among open devices"]++
			}
			return j, p.allowed(j, ids), true
		}
		if j == nil || j.Number != number || claims != slices.ContainsFunc(want, stoppable) {
			p.t.Fatalf("job %d got %v (claim: %v), want %+v on %v", number, ids, claims, j, idsOf(want))
		}
		return j, want, false
	}
	p.s.PlaceOrClaim(p.nowMS, func(number uint64, ids []string) {
		j, want, _ := next(number, ids, false)
		if !slices.Equal(ids, idsOf(want)) {
			p.t.Fatalf("job %d started on %v, want %v", number, ids, idsOf(want))
		}
		if j.Preempts != nil {
			p.seen["starts elsewhere"]++
		}
		p.takeTurn(j, want, func() { p.start(j, ids) })
	}, func(number uint64, ids []string) {
		j, best, chosen := next(number, ids, true)
		if chosen {
			p.takeTurn(j, best, func() { p.claim(j, ids) })
			return
		}
		sets := p.claimable(j, p.reservation())
		i := slices.IndexFunc(sets, func(set []*model.Device) bool { return slices.Equal(idsOf(set), ids) })
		if i < 0 {
			p.t.Fatalf("job %d cannot claim %v", number, ids)
		}
		got, want := p.price(sets[i]), p.price(best)
		if j.Hosts > 1 { // its hosts are chosen one after the other
			got.lost = want.lost
		}
		if got != want {
			p.t.Fatalf("job %d claims %v for %+v, want %v for %+v", number, ids, got, idsOf(best), want)
		}
		p.seen[fmt.Sprint("claims several devices: ", len(ids) > 1)]++
		p.takeTurn(j, sets[i], func() { p.claim(j, ids) })
	})
	if j, devices := p.first(); j != nil {
		p.t.Fatalf("job %d could start on %v, or claim them", j.Number, idsOf(devices))
	}
	r, shown := p.reservation(), p.s.Reservation()
	if (r == nil) != (shown == nil) || (r != nil && r.job.Number != shown.Job) || p.s.Kept() != p.kept || p.s.Promised() != p.promised {
		p.t.Fatalf("reservation %+v and %+v, want %+v and %+v", shown, p.s.Kept(), r, p.kept)
	}
}

func (p *preemption) submit(number uint64) {
	t := p.t
	j := draw.Job(t, number)
	if j.Pinned == "" && rapid.Bool().Draw(t, "any device") {
		j.Selector = "!zz"
	}
	if rapid.Bool().Draw(t, "several") && j.Pinned == "" {
		j.Count = uint32(rapid.IntRange(1, 4).Draw(t, "count"))
	}
	j.Preemptible, j.NoWait = rapid.Bool().Draw(t, "preemptible"), rapid.IntRange(0, 9).Draw(t, "no wait") == 9
	if rapid.IntRange(0, 4).Draw(t, "timeout") == 4 {
		j.StartByMS = p.nowMS + 500_000
	}
	if p.turns {
		p.drawPlace(t, j)
	}
	p.jobs = append(p.jobs, j)
	p.s.Add(j)
}

// changeRunning ends a job or, if it is preemptible, may change its victim.
func (p *preemption) changeRunning(j *model.Job) {
	own := func(d *model.Device) bool { return d.Lease == j.Number }
	victim := &model.Victim{Job: j.Number, Devices: needsOf(j).devices(), StartMS: p.nowMS, Fetching: p.lend && j.FetchFrom() != ""}
	switch how := rapid.IntRange(0, 5).Draw(p.t, "how"); {
	case how < 3 || !j.Preemptible:
		p.running = slices.DeleteFunc(p.running, func(k *model.Job) bool { return k == j })
		p.count(j, -1)
		p.change(own, func(d *model.Device) { d.State, d.Lease, d.FreeByMS, d.Victim = model.DeviceReady, 0, 0, nil })
		return
	case how == 3:
		victim = &model.Victim{Job: j.Number, Stopping: true}
	case how == 4:
		victim = nil // one of its hosts is silent
	}
	p.change(own, func(d *model.Device) { d.Victim = victim })
}

// TestPreemptsLikeTheOracle is TestPlacesLikeAFullPass with preemptible jobs, claims and no-wait jobs.
func TestPreemptsLikeTheOracle(t *testing.T) {
	seen := map[string]int{}
	rapid.Check(t, func(t *rapid.T) {
		var quotas []*model.Quota
		if rapid.Bool().Draw(t, "quotas") {
			quotas = []*model.Quota{{User: "*", Devices: 3}, {User: "ann", Devices: 5}}
		}
		s, o := New(quotas), &oracle{quotas: quotas, used: map[string]int64{}, fill: true, gpus: true, large: true}
		s.FillUnknown, s.Hardware, s.LastResort, s.Racks, s.LargeJobs = true, true, true, true, true
		o.afterMS = rapid.SampledFrom([]int64{0, 100_000, 600_000}).Draw(t, "preempt after")
		if s.PreemptAfterMS, o.turns = o.afterMS, rapid.Bool().Draw(t, "turns"); o.turns {
			o.agingMS, o.since = rapid.SampledFrom([]int64{0, 1000, 60_000}).Draw(t, "aging"), map[string]int64{}
			s.TakeTurns(o.agingMS, Kept{})
		}
		o.drawRules(t)
		o.configure(s)
		for id := range 12 {
			d := draw.Device(t, id)
			d.State, d.Lease, d.FreeByMS, d.Absent, d.Drain = model.DeviceReady, 0, 0, false, nil
			d.Permanent = false
			o.put(d)
			s.PutDevice(d)
		}
		p := &preemption{oracle: o, t: t, s: s, seen: seen}
		number := uint64(0)
		for range 30 {
			o.nowMS += rapid.SampledFrom([]int64{0, 1000, 60_000}).Draw(t, "later")
			for range rapid.IntRange(1, 3).Draw(t, "changes") {
				switch change, queued := rapid.IntRange(0, 7).Draw(t, "change"), slices.Concat(o.jobs, o.claimants); {
				case change < 4:
					number++
					p.submit(number)
				case change < 6 && len(p.running) > 0:
					p.changeRunning(p.running[rapid.IntRange(0, len(p.running)-1).Draw(t, "which")])
				case change == 6 && len(queued) > 0:
					p.dequeue(queued[rapid.IntRange(0, len(queued)-1).Draw(t, "which")])
				case change == 7:
					id, drain := o.devices[rapid.IntRange(0, 11).Draw(t, "which")].ID, draw.Drain(t)
					p.change(func(d *model.Device) bool { return d.ID == id && d.ClaimedBy == 0 }, func(d *model.Device) { d.Drain = drain })
				}
			}
			p.pass()
		}
	})
	t.Log(seen)
	if len(seen) != 4 {
		t.Errorf("the streams contained only %v", seen)
	}
}
