package scheduler

import (
	"maps"
	"slices"

	"rcd/model"
)

// This file has the rule of Scheduler.TakeIdle for the oracle.

// startsOnIdle runs when no other job can start. It returns the first job with a claim that can start on free
// devices, and these. startsElsewhere has sorted those jobs.
func (o *oracle) startsOnIdle(r *reserved) (*model.Job, []*model.Device) {
	if !o.takeIdle {
		return nil, nil
	}
	for _, j := range o.claimants {
		if devices := o.idleFor(j).free(j, r); devices != nil {
			return j, devices
		}
	}
	return nil, nil
}

// idleFor returns a copy of the oracle in which a job with a claim can get only what it may take instead.
func (o *oracle) idleFor(j *model.Job) *oracle {
	claim := slices.DeleteFunc(slices.Clone(o.devices), func(d *model.Device) bool { return d.ClaimedBy != j.Number })
	idle := *o
	idle.byOpen, idle.claimant, idle.devices = true, j.Number, slices.Clone(o.devices)
	for i, d := range o.devices {
		if d.ClaimedBy == j.Number && d.Lease == 0 {
			own := *d
			own.ClaimedBy, idle.devices[i] = 0, &own
		}
	}
	idle.spurns = func(d *model.Device) bool { return !o.isNoWorse(j, d, claim) }
	if o.teams == nil {
		return &idle
	}
	if next := o.teams.next[j.Submitter]; next != nil && OrderOf(next).Less(OrderOf(j)) {
		teams := *o.teams
		teams.common = maps.Clone(teams.common)
		teams.common[j.Number] = max(teams.common[j.Number]-teams.kept[j.Submitter], o.counted(j, claim))
		idle.teams = &teams
	}
	return &idle
}

// isNoWorse reports whether a device is as good as the worst one of a claim, by flaws and by ceiling.
func (o *oracle) isNoWorse(j *model.Job, d *model.Device, claim []*model.Device) bool {
	asHealthy := func(own *model.Device) bool { return slices.Compare(o.flaws(j, d), o.flaws(j, own)) <= 0 }
	asLong := func(own *model.Device) bool { return o.brevity(j, d) <= o.brevity(j, own) }
	return slices.ContainsFunc(claim, asHealthy) && slices.ContainsFunc(claim, asLong)
}

// flaws returns why a job may prefer a preemption to a free device; smaller is better.
func (o *oracle) flaws(j *model.Job, d *model.Device) []int64 {
	is := o.preference(j, []*model.Device{d})
	paused, suspect, last := is[1], max(is[0], is[1]), int64(0)
	if o.teams != nil && is[5] >= lastSize {
		last = 1
	}
	return []int64{paused, suspect, last}
}

// isIdleChoice reports whether it is the turn of a job to leave its claim for free devices, and these are the best.
func (p *preemption) isIdleChoice(j *model.Job, got []*model.Device) bool {
	first, want := p.first()
	if !p.takeIdle || first != j || slices.ContainsFunc(got, p.idleFor(j).spurns) {
		return false
	}
	best := p.preference(j, want)
	return best[0] > 0 || slices.Equal(p.preference(j, got), best) // among flawed sets, the search is not complete
}
