package fsm

import (
	"cmp"
	"math"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// Row timestamps use cluster time, the replicated wall clock. The table records each jump in that
// clock as a gap, so that it can compute the uptime between any two timestamps and undo a jump. See
// fsm/DESIGN.md, "Cluster time" for an example.

// levelGaps is the feature level from which the table records the jumps of cluster time.
const levelGaps = 6

const (
	// ClockToleranceMS is the smallest jump that is recorded, and the smallest difference that clock.set corrects.
	// Elections and restarts stay below it.
	ClockToleranceMS = minuteMS
	// maxGaps covers a controller that is switched off every night for longer than the default
	// result retention. Beyond this limit, withoutOneGap drops a gap, which then counts as uptime.
	maxGaps = 64
	// earliestClockMS is the start of 1990. An earlier clock reading is treated as unset.
	earliestClockMS = 631_152_000_000
)

// gap is a period of cluster time in which no uptime passed, because all controllers were down or a
// clock was wrong.
type gap struct {
	FromMS int64 `cbor:"1,keyasint"`
	ToMS   int64 `cbor:"2,keyasint"`
}

func (g gap) lengthMS() int64 { return g.ToMS - g.FromMS }

// uptimeBetween returns the length of a period of cluster time without its gaps.
func (v *View) uptimeBetween(fromMS, toMS int64) int64 {
	ms := toMS - fromMS
	for _, g := range v.meta.Gaps {
		ms -= max(min(g.ToMS, toMS)-max(g.FromMS, fromMS), 0)
	}
	return ms
}

// TimeAfter returns the cluster time that is uptimeMS of uptime after atMS, assuming no new gaps.
func (v *View) TimeAfter(atMS, uptimeMS int64) int64 {
	endMS := atMS + uptimeMS
	for _, g := range v.meta.Gaps {
		if g.ToMS > atMS && g.FromMS < endMS {
			endMS += g.ToMS - max(g.FromMS, atMS)
		}
	}
	return endMS
}

// TimeBefore returns the cluster time that lies uptimeMS before atMS, counting only uptime. It
// skips gaps, in which all controllers were down or a clock was wrong.
func (v *View) TimeBefore(atMS, uptimeMS int64) int64 {
	startMS := atMS - uptimeMS
	for _, g := range slices.Backward(v.meta.Gaps) {
		if g.FromMS < atMS && g.ToMS > startMS {
			startMS -= min(g.ToMS, atMS) - g.FromMS
		}
	}
	return startMS
}

// CorrectsTime reports whether a clock.set command with the clock reading wallMS would change the
// cluster time nowMS.
func (v *View) CorrectsTime(nowMS, wallMS int64) bool {
	if v.meta.Feature < command.LevelClockSet || wallMS < earliestClockMS {
		return false
	}
	return wallMS-nowMS >= ClockToleranceMS || nowMS-wallMS >= ClockToleranceMS
}

// clockSet sets cluster time to a wall clock reading. No deadline expires, because no uptime
// passes.
func (t *txn) clockSet(b *command.ClockSet) outcome {
	switch {
	case !t.CorrectsTime(t.NowMS(), b.WallMS):
	case b.WallMS > t.NowMS():
		t.advanceTime(b.WallMS)
	default:
		t.setTimeBack(t.NowMS() - b.WallMS)
	}
	return outcome{}
}

// passIdle advances cluster time to untilMS without recording a gap, and returns the increase. The
// previous leader was running until then, but had nothing to append to the Raft log.
func (t *txn) passIdle(untilMS int64) int64 {
	fromMS := t.NowMS()
	if t.meta.Feature >= levelGaps {
		t.raiseTime(untilMS)
	}
	return t.NowMS() - fromMS
}

func (t *txn) raiseTime(toMS int64) {
	t.meta.Now = max(t.meta.Now, min(max(toMS, 0), math.MaxInt64/nsPerMS)*nsPerMS)
}

// advanceTime moves cluster time forward to wallMS and records a large jump as a gap. It returns
// the jump's length, excluding any part that only reverses an earlier setTimeBack.
func (t *txn) advanceTime(wallMS int64) (outageMS int64) {
	fromMS := t.NowMS()
	t.raiseTime(wallMS)
	jumpMS := t.NowMS() - fromMS
	if t.meta.Feature < levelGaps || jumpMS < ClockToleranceMS {
		return jumpMS
	}
	// A matching forward jump shows that the earlier backward correction was wrong, so undo it.
	if backMS := t.meta.SetBackMS; backMS != 0 && jumpMS > backMS-ClockToleranceMS {
		backMS = min(backMS, jumpMS)
		t.meta.SetBackMS = 0
		t.moveHistory(backMS)
		fromMS += backMS
	}
	t.addGap(fromMS)
	return t.NowMS() - fromMS
}

// addGap records that no uptime passed between the cluster time fromMS and now.
func (t *txn) addGap(fromMS int64) {
	if t.meta.Feature < levelGaps || t.NowMS()-fromMS < ClockToleranceMS {
		return
	}
	gaps := append(slices.Clone(t.meta.Gaps), gap{fromMS, t.NowMS()})
	if len(gaps) > maxGaps {
		gaps = withoutOneGap(gaps, t.TimeBefore(fromMS, max(t.KeepResultsMS(), t.settings.FinishedAgeMS)))
	}
	t.meta.Gaps = gaps
}

// withoutOneGap removes the oldest gap if it ended before beforeMS, and otherwise the shortest gap.
func withoutOneGap(gaps []gap, beforeMS int64) []gap {
	if gaps[0].ToMS < beforeMS {
		return gaps[1:]
	}
	shortest := slices.MinFunc(gaps, func(a, b gap) int { return cmp.Compare(a.lengthMS(), b.lengthMS()) })
	return slices.DeleteFunc(gaps, func(g gap) bool { return g == shortest })
}

// setTimeBack moves cluster time back by shrinking the newest gaps, so that events from before the
// clock error keep their timestamps.
//
// If the gaps are too short, either the clock was ahead before they were recorded or it is behind
// now. All timestamps then move equally, and SetBackMS lets advanceTime reverse the move.
func (t *txn) setTimeBack(byMS int64) {
	gapsMS := t.NowMS() - t.uptimeBetween(0, t.NowMS())
	t.meta.Now -= byMS * nsPerMS
	if gapsMS < byMS-ClockToleranceMS {
		t.meta.SetBackMS += byMS
		t.moveHistory(-byMS)
		return
	}
	// Distribute the correction over the gaps, newest first.
	old, gaps := t.meta.Gaps, slices.Clone(t.meta.Gaps)
	cutMS := make([]int64, len(old))
	for i := len(old) - 1; i >= 0; i-- {
		cutMS[i] = min(byMS, old[i].lengthMS())
		byMS -= cutMS[i]
	}
	// Each timestamp moves back by the amount of gap time removed before it.
	move := func(atMS int64) int64 {
		movedMS := atMS - byMS // the small remainder that the gaps could not absorb
		for i, g := range old {
			movedMS -= min(max(atMS-(g.ToMS-cutMS[i]), 0), cutMS[i])
		}
		return movedMS
	}
	for i, g := range old {
		gaps[i] = gap{move(g.FromMS), move(g.ToMS)}
	}
	t.meta.Gaps = nil
	for _, g := range gaps {
		if g.lengthMS() > 0 {
			t.meta.Gaps = append(t.meta.Gaps, g)
		}
	}
	t.moveTimes(move)
}

// moveHistory moves all times and gaps by the same amount.
func (t *txn) moveHistory(byMS int64) {
	t.meta.Gaps = slices.Clone(t.meta.Gaps)
	for i, g := range t.meta.Gaps {
		t.meta.Gaps[i] = gap{g.FromMS + byMS, g.ToMS + byMS}
	}
	t.moveTimes(func(atMS int64) int64 { return atMS + byMS })
}

// mover adjusts the timestamps in rows. It copies nested values before changing them, because
// stored rows are immutable.
type mover struct {
	to    func(atMS int64) int64 // must preserve the order of timestamps
	moved bool
}

func (m *mover) move(times ...*int64) {
	for _, at := range times {
		if *at == 0 {
			continue
		}
		if to := max(m.to(*at), 1); to != *at {
			*at, m.moved = to, true
		}
	}
}

// moveRows calls change on a copy of each row, and stores the copy with put if a timestamp moved.
func moveRows[V any](m *mover, rows []*V, change func(*V), put func(V)) {
	for _, old := range rows {
		row := *old
		m.moved = false
		change(&row)
		if m.moved {
			put(row)
		}
	}
}

// edited returns a copy of *part with change applied, or nil if part is nil.
func edited[V any](part *V, change func(*V)) *V {
	if part == nil {
		return nil
	}
	own := *part
	change(&own)
	return &own
}

// editedAll returns a copy of list with change applied to each element.
func editedAll[V any](list []V, change func(*V)) []V {
	own := slices.Clone(list)
	for i := range own {
		change(&own[i])
	}
	return own
}

// moveTimes maps every timestamp in the table through the given function. It emits no events,
// because the adjustment changes no decision.
func (t *txn) moveTimes(to func(atMS int64) int64) {
	m := &mover{to: to}
	moveRows(m, t.jobs.all(), m.job, func(j model.Job) {
		now, old := t.jobs.put(j)
		t.indexJob(old, now)
	})
	moveRows(m, t.leases.all(), m.lease, func(l model.Lease) { t.leases.put(l) })
	moveRows(m, t.devices.all(), m.device, func(d model.Device) { t.devices.put(d) })
	moveRows(m, t.agents.all(), m.agent, func(a model.Agent) { t.agents.put(a) })
	moveRows(m, t.services.all(), m.service, func(s model.Service) { t.services.put(s) })
	moveRows(m, t.sheets.all(), m.sheet, func(s model.Sheet) { t.sheets.put(s) })
	moveRows(m, t.members.all(), m.member, func(c model.Member) { t.members.put(c) })
	moveRows(m, t.webhooks.all(), m.webhook, func(w model.Webhook) { t.webhooks.put(w) })
	moveRows(m, t.tokens.all(), m.token, func(k model.Token) { t.tokens.put(k) })
	moveRows(m, t.audit.all(), m.audit, func(r AuditRecord) { t.audit.put(r) })
	moveRows(m, t.problems.all(), m.problem, func(p model.Problem) { t.problems.put(p) })
	moveRows(m, t.people.all(), m.person, func(p model.Person) { t.people.put(p) })
	t.moveUsage(to)
	t.sched = newScheduler(t.View) // the old scheduler references the replaced rows
}

func (m *mover) lease(l *model.Lease)     { m.move(&l.AcquiredAtMS) }
func (m *mover) service(s *model.Service) { m.move(&s.SinceMS, &s.RestartAtMS) }
func (m *mover) sheet(s *model.Sheet)     { m.move(&s.UpdatedAtMS) }
func (m *mover) member(c *model.Member)   { m.move(&c.SinceMS) }
func (m *mover) webhook(w *model.Webhook) {
	m.move(&w.AtMS)
	if w.Problem != nil {
		w.Problem = new(*w.Problem)
		m.problem(w.Problem)
	}
}

func (m *mover) person(p *model.Person)   { m.move(&p.SeenMS) }
func (m *mover) problem(p *model.Problem) { m.move(&p.SeenMS) }
func (m *mover) token(k *model.Token)     { m.move(&k.CreatedAtMS) }
func (m *mover) audit(r *AuditRecord)     { m.move(&r.AtMS) }

func (m *mover) job(j *model.Job) {
	m.move(&j.SubmittedAtMS, &j.QueuedAtMS, &j.StartedAtMS, &j.FinishedAtMS)
	j.Earlier = editedAll(j.Earlier, func(a *model.Attempt) { m.move(&a.StartedAtMS, &a.FinishedAtMS) })
	j.Idle = edited(j.Idle, func(i *model.Idle) { m.move(&i.SinceMS, &i.EndMS) })
	j.Work = edited(j.Work, m.work)
}

func (m *mover) work(w *model.Work) {
	version := func(v *model.Version) { m.move(&v.AtMS) }
	note := func(n *model.WorkNote) { m.move(&n.AtMS, &n.WrittenAtMS, &n.VersionAtMS) }
	m.move(&w.Run.EndedAtMS, &w.BoundAtMS, &w.BarredAtMS, &w.AwaySinceMS, &w.EvictedAtMS)
	w.Stored, w.Rest, w.Saved = edited(w.Stored, version), edited(w.Rest, version), edited(w.Saved, version)
	w.Fallback = edited(w.Fallback, func(r *model.Run) { m.move(&r.EndedAtMS) })
	w.Lacks, w.Notes = edited(w.Lacks, note), editedAll(w.Notes, note)
}

func (m *mover) device(d *model.Device) {
	label := func(l *model.Label) { m.move(&l.UpdatedAtMS) }
	d.Declared, d.Detected = editedAll(d.Declared, label), editedAll(d.Detected, label)
	d.Recoveries = editedAll(d.Recoveries, func(r *model.Recovery) { m.move(&r.AtMS) })
	d.Outages = editedAll(d.Outages, func(o *model.Outage) { m.move(&o.StartMS, &o.EndMS) })
	d.Drain = edited(d.Drain, m.drain)
}

func (m *mover) agent(a *model.Agent) {
	m.move(&a.RegisteredAtMS, &a.LastContactMS)
	a.Drain = edited(a.Drain, m.drain)
}

func (m *mover) drain(d *model.Drain) { m.move(&d.SinceMS, &d.DeadlineMS) }

// moveUsage reassigns each day's usage to the day that contains its adjusted noon, but never to a
// future day.
func (t *txn) moveUsage(to func(atMS int64) int64) {
	var moved []model.Usage
	for _, old := range t.usage.all() {
		row := *old
		row.Day = min(max(to(old.Day*dayMS+dayMS/2), 0), t.NowMS()) / dayMS
		if row.Day != old.Day {
			t.usage.remove(usageKey(old.Day, old.By, old.Name))
			moved = append(moved, row)
		}
	}
	for _, row := range moved {
		if old := t.usage.get(usageKey(row.Day, row.By, row.Name)); old != nil {
			row.Add(*old)
		}
		t.usage.put(row)
	}
}
