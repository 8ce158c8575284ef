package fsm

import (
	"cmp"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// A job that a host has refused returns to its place in the queue, and the scheduler keeps it from the hosts in
// its RefusedBy. It fails when no host is left (job_refusal_hosts.go), at once or later in the queue. A job that is
// bound to a host has no other, so it forgets the refusal after a while instead. So does a job that awaits room.

// levelRefusals is the feature level at which hosts refuse jobs and lack abilities, and retries prefer other hosts.
const levelRefusals = command.LevelResults

// levelAwaitRoom is the feature level at which a job without files waits for a host whose disk is full.
const levelAwaitRoom = 6

// levelOneLastResort is the feature level at which a job gets another last resort only after all its ranks have run.
const levelOneLastResort = 6

// A bound job pauses for refusalPauseMS after its first refusal and that much longer after each further one, up to
// maxRefusalPauseMS. The causes that no ability covers, such as a missing account, need an operator.
const (
	refusalPauseMS    = minuteMS
	maxRefusalPauseMS = 10 * minuteMS
)

// maxRefusalReason limits model.HostRefusal.Reason, which has room for a path and the error of an engine.
const maxRefusalReason = 400

// refusal describes the refusal of an attempt for decideEnd.
type refusal struct {
	by []model.HostRefusal // RefusedBy with this one
	// noHost is why the job cannot start elsewhere, and names each host; "": it can.
	noHost string
}

// refusalIn returns the refusal that the host of a job reports, or nil without one, or if the job cannot return.
func (t *txn) refusalIn(b *command.JobFinish, j *model.Job) *refusal {
	if b.Refusal == model.RefusalNone || b.End != model.EndStartFailed || t.meta.Feature < levelRefusals {
		return nil
	}
	if b.InputRead || j.State != model.JobAssigned || !t.canMove(j) {
		return nil
	}
	row := *j
	row.RefusedBy = withRefusals(j.RefusedBy, model.HostRefusal{
		Host: j.Host, Cause: b.Refusal, Reason: textfmt.Ellipsis(strings.TrimPrefix(b.Reason, "start: "), maxRefusalReason), UptimeMS: t.UptimeMS(),
	})
	r := &refusal{by: row.RefusedBy}
	if t.needOf(j, &needCache{}).host == "" && !t.outlastsRefusals(&row) && !t.hasLastResort(&row) {
		r.noHost = t.whyNoHost(&row, (*model.Device).InPool, hostCache{})
	}
	return r
}

// canMove reports whether a placed job could as well have got another host.
func (t *txn) canMove(j *model.Job) bool {
	if j.Kind == model.KindCopy || j.Hold != 0 || j.HeldAfter != 0 || j.Files {
		return false
	}
	takeoverCannotWait := j.Takeover != nil && j.Takeover.NoWait
	if j.NoWait || takeoverCannotWait {
		return false
	}
	return len(t.mustLease(j.Lease).Jobs) == 1 // jobs inside have its host
}

// withRefusals returns a list with others added for the hosts that it does not have. It changes neither.
func withRefusals(list []model.HostRefusal, others ...model.HostRefusal) []model.HostRefusal {
	for _, r := range others {
		i, found := slices.BinarySearchFunc(list, r.Host, func(r model.HostRefusal, host string) int { return cmp.Compare(r.Host, host) })
		if !found {
			list = slices.Insert(slices.Clone(list), i, r)
		}
	}
	return list
}

// refused reports whether an attempt ends because its host, or that of another rank, has refused it or
// could not fetch its files.
func (a attempt) refused(e ending) bool {
	if a.KillRequested {
		return a.KillCause == model.KillWithRank && a.rankRefused
	}
	return e.refusal != nil || e.unfetched
}

func (a attempt) decideRefusal(e ending) decision {
	switch {
	case e.over:
		return e.finalBecause("not queued again, because it may have succeeded")
	case e.inputRead:
		return e.finalBecause("not queued again, because the job has read input")
	case a.endedElsewhere:
		return e.finalBecause("not queued again, because it has already ended on another host")
	case e.refusal != nil && e.refusal.noHost != "" && !a.KillRequested:
		e.reason = e.refusal.noHost
		return e.final()
	case e.refusal == nil && e.unfetched:
		return e.inPlace(fateUnfetched)
	}
	return e.inPlace(fateRefused)
}

// rankRefused reports whether another rank of a job has returned to the queue because of a refusal.
func (v *View) rankRefused(j *model.Job) bool {
	first := v.returnedRank(j)
	return first != nil && (first.Refusals > j.Refusals || first.Unfetched > j.Unfetched)
}

// restrictNext sets the hosts that the next attempt of a job avoids. Its counters are set.
func (t *txn) restrictNext(ended, next *model.Job, d decision) {
	if t.meta.Feature < levelRefusals {
		return
	}
	if next.Refusals > ended.Refusals || next.Unfetched > ended.Unfetched { // it has not run
		next.RefusedBy, next.FailedHost, next.StartByMS = ended.RefusedBy, ended.FailedHost, ended.StartByMS
		next.Earlier[len(next.Earlier)-1].Refused = next.Refusals > ended.Refusals
		return
	}
	// When one rank is late, all are killed for a fault of the host.
	blameless := ended.Hosts > 1 && ended.KillCause == model.KillByHost && ended.StartUptimeMS != 0
	if d.end == model.EndHostLost && t.countsProgress() { // see stopOtherRanks
		blameless = false
	}
	if d.fate == fateRetried && !blameless && (d.byMachine() || d.state() == model.JobLost) {
		next.FailedHost = ended.Host
	}
}

// shareRestriction gives all ranks of a job that is complete again the hosts that one of them avoids.
func (t *txn) shareRestriction(j *model.Job) {
	if j.Hosts <= 1 {
		return
	}
	var all model.Job
	for _, each := range t.Ranks(j) {
		all.RefusedBy = withRefusals(all.RefusedBy, each.RefusedBy...)
		all.FailedHost = cmp.Or(all.FailedHost, each.FailedHost)
	}
	for _, each := range t.Ranks(j) {
		if row := *each; row.State == model.JobQueued && !scheduler.SameRestriction(each, &all) {
			row.RefusedBy, row.FailedHost = all.RefusedBy, all.FailedHost
			t.putJob(row)
		}
	}
}

// deferredRefusals is what settleRefused must examine.
type deferredRefusals struct {
	jobs      []uint64
	fewer     bool     // some jobs have fewer hosts than before
	recovered []string // hosts that have regained an ability
	impaired  []string // hosts that have lost one
}

// refusedKey returns the key of a job in View.refused, or the zero key.
func refusedKey(j *model.Job) scheduler.Order {
	if j == nil || len(j.RefusedBy) == 0 || j.State != model.JobQueued || j.Rank != 0 || j.Retrying {
		return scheduler.Order{}
	}
	return scheduler.Order{Number: j.Number}
}

// noteRefused is called for each change of a job.
func (t *txn) noteRefused(now *model.Job) {
	if refusedKey(now).Number != 0 {
		t.refusals.jobs = append(t.refusals.jobs, now.Number)
	}
}

// noteAbilities is called for each change of a device. old is nil for a new one.
func (t *txn) noteAbilities(old, now *model.Device) {
	if old == nil || t.refused.len()+t.bound.len() == 0 {
		return
	}
	was, is := old.Lacks(), now.Lacks()
	if is&^was != 0 || (mayReturn(old) && !mayReturn(now)) {
		t.refusals.fewer = true
	}
	if is&^was != 0 {
		t.refusals.impaired = append(t.refusals.impaired, now.Host)
	}
	if was&^is != 0 {
		t.refusals.recovered = append(t.refusals.recovered, now.Host)
	}
}

// mayReturn reports whether a device is in the pool, or only out of contact. A job that waits for it must not fail
// because its agent restarts. If the silence lasts, the device goes into quarantine.
func mayReturn(d *model.Device) bool {
	return d.State != model.DeviceUnhealthy && !d.Absent && d.Drain == nil
}

// settleRefused ends the refused jobs in the queue for which no host is left. It returns false if
// there was nothing to do.
func (t *txn) settleRefused() bool {
	if len(t.refusals.jobs)+len(t.refusals.recovered) == 0 && !t.refusals.fewer {
		return false
	}
	todo := t.refusals
	t.refusals = deferredRefusals{}
	for _, host := range slices.Compact(todo.recovered) {
		t.forgetRefusals(t.jobsNamed(&t.bound, host))
		for _, j := range t.jobsNamed(&t.bound, host) {
			if !t.isBarred(j) {
				t.setBarred(j, 0)
			}
		}
		t.forgetRefusals(t.awaitingRoomOn(host))
	}
	for _, host := range slices.Compact(todo.impaired) {
		for _, j := range t.jobsNamed(&t.bound, host) {
			t.updateBarred(j)
		}
	}
	if todo.fewer {
		for key := range t.refused.tree.Scan {
			todo.jobs = append(todo.jobs, key.Number)
		}
	}
	cache := hostCache{}
	for _, number := range takeAll(&todo.jobs) {
		j := t.jobs.get(number)
		if refusedKey(j).Number == 0 || j.BoundTo() != "" {
			continue
		}
		switch why := t.whyNoHost(j, mayReturn, cache); {
		case why == "" || awaitsHost(j):
		case t.hasLastResort(j):
			t.takeLastResort(j)
		case !t.outlastsRefusals(j):
			t.endJob(j, ending{end: model.EndStartFailed, code: new(int32(-1)), reason: why, origin: model.OriginHost})
		}
	}
	return true
}

// outlastsRefusals reports whether a job awaits room, or has written files that only hosts have. It does not fail for
// lack of a host, but waits like a bound job.
func (v *View) outlastsRefusals(j *model.Job) bool {
	return v.awaitsRoom(j) || slices.ContainsFunc(ownInputs(v.Ranks(j)), func(in input) bool {
		return in.of.Work != nil && v.locateInput(in, in.of.Work).run != nil
	})
}

// awaitsRoom reports whether a host has lacked room for a job that brings neither files nor an image. The job cannot
// be the cause. No ability keeps such jobs from that host, so the whole queue would fail there.
func (v *View) awaitsRoom(j *model.Job) bool {
	if v.meta.Feature < levelAwaitRoom || j.Needs() != 0 || len(j.RefusedBy) >= model.MaxRefusals {
		return false
	}
	return slices.ContainsFunc(j.RefusedBy, func(r model.HostRefusal) bool { return r.Cause == model.RefusalNoRoom })
}

// mayHaveRoom reports whether a host that has refused a job for lack of room does not report a full disk, and so
// will not report its end either. full has the answers for hosts so far.
func (v *View) mayHaveRoom(j *model.Job, full map[string]bool) bool {
	return slices.ContainsFunc(j.RefusedBy, func(r model.HostRefusal) bool {
		if _, known := full[r.Host]; !known {
			full[r.Host] = slices.ContainsFunc(v.Inabilities(r.Host), func(n model.Inability) bool { return n.Ability == model.AbilityFiles })
		}
		return r.Cause == model.RefusalNoRoom && !full[r.Host]
	})
}

// awaitingRoomOn returns the ranks of the queued jobs that await room, and that a host has refused.
func (v *View) awaitingRoomOn(host string) (jobs []*model.Job) {
	for key := range v.refused.tree.Scan {
		if j := v.jobs.get(key.Number); v.awaitsRoom(j) && j.RefusalOf(host) != nil {
			jobs = append(jobs, v.Ranks(j)...)
		}
	}
	return jobs
}

// couldMakeRoom reports whether a host that has refused a job may have old last copies that it could delete.
func (v *View) couldMakeRoom(r model.HostRefusal) bool {
	return r.Cause == model.RefusalNoRoom && v.servesResults(r.Host)
}

func (v *View) hasLastResort(j *model.Job) bool {
	if v.meta.Feature < command.LevelServed || j.Work == nil || j.Work.LastResort {
		return false
	}
	// The start of a rank clears only its own mark, and another rank can be refused after that each time.
	marked := func(rank *model.Job) bool { return rank.Work != nil && rank.Work.LastResort }
	if v.meta.Feature >= levelOneLastResort && slices.ContainsFunc(v.Ranks(j), marked) {
		return false
	}
	return slices.ContainsFunc(j.RefusedBy, v.couldMakeRoom)
}

// takeLastResort lets a job for which no host is left try those without room once more.
func (t *txn) takeLastResort(j *model.Job) {
	for _, rank := range t.Ranks(j) {
		row := *rank
		row.RefusedBy = withRefusals(nil, slices.DeleteFunc(slices.Clone(j.RefusedBy), t.couldMakeRoom)...)
		w := row.WorkState()
		w.LastResort = true
		t.putWork(&row, w)
	}
}

// forgetRefusals lets queued jobs get the hosts that have refused them.
func (t *txn) forgetRefusals(jobs []*model.Job) {
	for _, j := range jobs {
		if row := *t.mustJob(j.Number); len(row.RefusedBy) > 0 {
			row.RefusedBy = nil
			t.putJob(row)
		}
	}
}

// isBarred reports whether the host of a bound job has refused it, or lacks an ability that it needs.
func (v *View) isBarred(j *model.Job) bool {
	needed := func(n model.Inability) bool { return n.Ability&j.Needs() != 0 }
	return j.RefusalOf(j.BoundTo()) != nil || slices.ContainsFunc(v.Inabilities(j.BoundTo()), needed)
}

// updateBarred starts the time after which a bound job is released from a host that cannot start it. That time
// continues while the job tries again.
func (t *txn) updateBarred(j *model.Job) {
	switch {
	case j.Work == nil:
	case j.BoundTo() == "":
		t.setBarred(j, 0)
	case j.Work.BarredAtMS == 0 && t.isBarred(j):
		t.setBarred(j, t.NowMS())
	}
}

func (t *txn) setBarred(j *model.Job, atMS int64) {
	if w := *j.Work; w.BarredAtMS != atMS {
		w.BarredAtMS = atMS
		t.putWork(j, w)
	}
}

// refusalPauses yields the jobs that are bound to a host that has refused them, or that wait for a host with room,
// with the uptime at which they try again.
func (v *View) refusalPauses(yield func(*model.Job, int64) bool) {
	full := map[string]bool{} // never iterated
	for key := range v.refused.tree.Scan {
		j := v.jobs.get(key.Number)
		var pauseMS int64
		switch {
		case v.awaitsRoom(j) && v.mayHaveRoom(j, full):
			pauseMS = growingPauseMS(j)
		case j.FetchFrom() != "" && j.BoundTo() == "":
			pauseMS = maxRefusalPauseMS
		default:
			continue
		}
		last := slices.MaxFunc(j.RefusedBy, func(a, b model.HostRefusal) int { return cmp.Compare(a.UptimeMS, b.UptimeMS) })
		if !yield(j, last.UptimeMS+pauseMS) {
			return
		}
	}
	for _, j := range v.BoundJobs() {
		r := j.RefusalOf(j.BoundTo())
		if r != nil && !yield(j, r.UptimeMS+growingPauseMS(j)) {
			return
		}
	}
}

func growingPauseMS(j *model.Job) int64 {
	return min(int64(j.Refusals)*refusalPauseMS, maxRefusalPauseMS)
}

// endRefusalPauses lets the jobs whose pause is over try again.
func (t *txn) endRefusalPauses() {
	var due []*model.Job
	for j, endMS := range t.refusalPauses {
		if endMS <= t.UptimeMS() {
			due = append(due, t.Ranks(j)...)
		}
	}
	t.forgetRefusals(due)
}

// refusals verifies the refusals of a row alone.
func (c *checker) refusals(j *model.Job) {
	if j.Refusals > 0 && j.Requeues+j.Preemptions+j.Refusals > j.Attempt {
		c.found("job %d has %d refusals, too many for %d attempts", j.Number, j.Refusals, j.Attempt)
	}
}
