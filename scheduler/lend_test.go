package scheduler

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"rcd/model"
)

// This file has the rules of Scheduler.Lend and MembersFirst for the oracle.

// attempt is a decision by these rules: a job, and each set that it may get.
type attempt struct {
	tier tier
	job  *model.Job
	sets [][]*model.Device
}

// beforeBackground runs when no ordinary job can start. It returns a service that can be lent devices, or else a
// preemptible job that can start or claim on the hosts of its group.
func (o *oracle) beforeBackground(r *reserved) *attempt {
	if o.teams == nil || !o.lend {
		return nil
	}
	for _, j := range o.queue() {
		if j.Preemptible || j.Serves == nil || j.Serves.YieldAfterMS == 0 {
			continue
		}
		if sets := o.backgroundSets(j, r, (*model.Device).Free); len(sets) > 0 {
			return &attempt{tierLent, j, sets}
		}
	}
	for _, j := range slices.Concat(o.teams.awaiting, o.queue()) {
		if !j.Preemptible {
			continue
		}
		if sets := o.memberSets(j, r); len(sets) > 0 {
			return &attempt{tierMember, j, sets}
		}
	}
	return nil
}

// afterBackground returns a preemptible job with a claim that can start on devices that no other job has wanted.
func (o *oracle) afterBackground(r *reserved) *attempt {
	if o.teams == nil {
		return nil
	}
	for _, j := range o.teams.awaiting {
		claim := slices.DeleteFunc(slices.Clone(o.devices), func(d *model.Device) bool { return d.AwaitedBy != j.Number })
		noWorse := func(d *model.Device) bool {
			return d.Free() && o.isNoWorse(j, d, claim)
		}
		if sets := o.backgroundSets(j, r, noWorse); len(sets) > 0 {
			return &attempt{tierAwaiting, j, sets}
		}
	}
	return nil
}

// decide notes an attempt for the test, and returns it as oracle.first does.
func (o *oracle) decide(a *attempt) (*model.Job, []*model.Device) {
	o.teams.attempt = a
	return a.job, a.sets[0]
}

// backgroundSets returns the sets of devices with a property on which a job that can be stopped delays no reservation.
func (o *oracle) backgroundSets(j *model.Job, r *reserved, counts func(*model.Device) bool) [][]*model.Device {
	return o.backgroundSetsOn(j, needsOf(j).hosts, r, counts)
}

// backgroundSetsOn is like backgroundSets, but for only hostCount of the job's hosts.
func (o *oracle) backgroundSetsOn(j *model.Job, hostCount int, r *reserved, counts func(*model.Device) bool) [][]*model.Device {
	asBackground := *j
	asBackground.Preemptible, asBackground.Preempts = true, nil
	return slices.DeleteFunc(o.openSetsOn(j, hostCount), func(set []*model.Device) bool {
		startMS := o.nowMS
		if slices.ContainsFunc(set, stoppable) {
			startMS = o.price(set).signalMS + StopAllowanceMS
		}
		return slices.ContainsFunc(set, func(d *model.Device) bool {
			return !counts(d) || awaitedByOther(j, d) || o.delays(&asBackground, d, r, startMS)
		})
	})
}

// awaitedByOther reports whether the claim of a preemptible job keeps another one from a device.
func awaitedByOther(j *model.Job, d *model.Device) bool {
	return j.Preemptible && d.AwaitedBy != 0 && d.AwaitedBy != j.Number
}

// memberSets returns the free sets that a preemptible job gets before all guests, or else those that it can claim.
func (o *oracle) memberSets(j *model.Job, r *reserved) [][]*model.Device {
	own := func(d *model.Device) bool { return o.access(j, d) == model.AccessOwn }
	open := func(d *model.Device) bool {
		if own(d) {
			return d.Free() || d.Victim.Guest || d.Victim.Stopping
		}
		return d.Free() && j.Hosts > 1 && o.access(j, d) == model.AccessCommon
	}
	if j.Hosts > 1 && len(o.backgroundSetsOn(j, 1, r, func(d *model.Device) bool { return own(d) && open(d) })) == 0 {
		return nil
	}
	free := o.backgroundSets(j, r, func(d *model.Device) bool { return d.Free() && open(d) })
	if len(free) > 0 || j.Preempts != nil {
		return free
	}
	return o.backgroundSets(j, r, open)
}

// followAttempt checks and applies a decision of the scheduler, if the next one of the oracle is by these rules.
func (p *preemption) followAttempt(number uint64, ids []string) bool {
	if !p.lend || slices.ContainsFunc(p.claimants, func(k *model.Job) bool { return k.Number == number }) {
		return false
	}
	p.teams.attempt = nil
	p.first()
	a := p.teams.attempt
	if a == nil {
		return false
	}
	i := slices.IndexFunc(a.sets, func(set []*model.Device) bool { return slices.Equal(idsOf(set), ids) })
	if a.job.Number != number || i < 0 || p.s.Lends() != (a.tier == tierLent) {
		p.t.Fatalf("job %d got %v (lent: %v), want job %d in tier %d, for example on %v", number, ids, p.s.Lends(), a.job.Number, a.tier, idsOf(a.sets[0]))
	}
	j, set := a.job, a.sets[i]
	switch {
	case a.tier == tierLent:
		p.seen["lent"]++
		p.takeTurn(j, set, func() { p.start(j, ids) })
		p.change(among(ids), func(d *model.Device) { d.Victim = &model.Victim{Job: j.Number, Devices: len(ids), StartMS: p.nowMS} })
	case slices.ContainsFunc(set, stoppable):
		p.seen["claims from guests"]++
		p.await(j, ids)
	case j.Preempts != nil:
		p.start(p.stopAwaiting(j), ids)
	default:
		p.start(j, ids)
	}
	return true
}

// markGuests sets model.Victim.Guest for a job that has started.
func (p *preemption) markGuests(j *model.Job) {
	if p.teams == nil || !p.lend {
		return
	}
	borrowed := func(d *model.Device) bool { return d.Lease == j.Number && p.access(j, d) == model.AccessBorrowed }
	p.change(borrowed, func(d *model.Device) {
		guest := *d.Victim
		guest.Guest, d.Victim = true, &guest
	})
}

// await is claim for a preemptible job.
func (p *preemption) await(j *model.Job, ids []string) {
	p.dequeue(j)
	row := *j
	row.Claim, row.Preempts = ids, &model.Preemption{AtMS: p.nowMS}
	p.count(&row, 1)
	p.change(among(ids), func(d *model.Device) { d.AwaitedBy = j.Number })
	p.teams.awaiting = append(p.teams.awaiting, &row)
	slices.SortFunc(p.teams.awaiting, func(a, b *model.Job) int {
		return cmp.Or(cmp.Compare(a.QueueAtMS, b.QueueAtMS), cmp.Compare(a.Number, b.Number))
	})
	p.s.Add(&row)
}

// stopAwaiting returns a preemptible job with a claim to the queue.
func (p *preemption) stopAwaiting(j *model.Job) *model.Job {
	p.teams.awaiting = slices.DeleteFunc(p.teams.awaiting, func(k *model.Job) bool { return k == j })
	p.s.Remove(j)
	p.count(j, -1)
	p.change(func(d *model.Device) bool { return d.AwaitedBy == j.Number }, func(d *model.Device) { d.AwaitedBy = 0 })
	row := *j
	row.Claim, row.Preempts = nil, nil
	p.jobs = append(p.jobs, &row)
	p.s.Add(&row)
	return &row
}

// dropLostClaims ends the claims of preemptible jobs of which another job has got a device.
func (p *preemption) dropLostClaims() {
	for _, j := range slices.Clone(p.teams.awaiting) {
		if slices.ContainsFunc(p.devices, func(d *model.Device) bool {
			return d.AwaitedBy == j.Number && !d.Free() && (!stoppable(d) || !d.Victim.YieldsToMembers())
		}) {
			p.stopAwaiting(j)
		}
	}
}

// drawYielding makes most jobs large, preemptible, or services that yield. The oracle lacks the rules for services
// under a hard limit, so such a stream has none.
func (p *preemption) drawYielding(j *model.Job) {
	if !p.teams.yielding || rapid.IntRange(0, 4).Draw(p.t, "as drawn") == 4 {
		return
	}
	j.Pinned, j.Selector, j.MaxRuntimeS, j.RuntimeRequested, j.Preemptible = "", "!zz", 0, false, false
	switch j.Number % 5 {
	case 1, 2:
		j.Preemptible = true
	case 3:
		j.Submitter, j.Identity, j.Count, j.Hosts = "ben", model.UserScope("ben"), 3, 2
	default:
		j.Count, j.Hosts, j.Serves = min(max(j.Count, 1), 2), 1, &model.Serves{Service: j.ID(), YieldAfterMS: 1}
	}
}

// A multi-node job cannot use MIG slices, even if it needs only one device per host.
func TestSlicesOnAGroupsHostDoNotLetAMultiNodeJobOvertake(t *testing.T) {
	for mig, want := range map[string]uint64{"on": 1, "off": 2} {
		groups := []*model.Group{{Name: "vision", Members: []string{"ann"}, Hosts: []string{"h0"}}}
		o, s := &oracle{gpus: true, lend: true, teams: &teams{groups: groups}}, New(nil)
		s.Hardware = true
		s.UseGroups(groups)
		o.configure(s)
		for _, host := range []string{"h0", "h1", "h2"} {
			d := &model.Device{ID: host + ":0", Host: host}
			if host == "h0" {
				d.Detected = []model.Label{{Key: model.MIGLabel, Value: mig}}
			}
			o.put(d)
			s.PutDevice(d)
		}
		for i, user := range []string{"ben", "ann"} {
			j := &model.Job{Number: uint64(i + 1), QueueAtMS: int64(i)}
			j.Submitter, j.Identity = user, model.UserScope(user)
			j.Selector, j.Count, j.Hosts, j.Preemptible = "!zz", 1, 2, true
			o.jobs = append(o.jobs, j)
			s.Add(j)
		}
		if got, _ := s.Next(0); got != want {
			t.Errorf("mig=%s: the scheduler starts job %d, want %d", mig, got, want)
		}
		if got, _ := o.first(); got == nil || got.Number != want {
			t.Errorf("mig=%s: the oracle starts %+v, want job %d", mig, got, want)
		}
	}
}

func TestStoppableWorkYieldsLikeTheOracle(t *testing.T) {
	seen := map[string]int{}
	rapid.Check(t, func(t *rapid.T) { playTeams(t, seen, true) })
	t.Log(seen)
	if seen["lent"] == 0 || seen["claims from guests"] == 0 {
		t.Errorf("the streams contained only %v", seen)
	}
}
