package fsm

import (
	"cmp"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// A host refuses a job when a local problem prevents the start. The job returns to its queue
// position, and the scheduler avoids the hosts in RefusedBy. The job fails as soon as no eligible
// host remains (see job_refusal_hosts.go). A job that is pinned to the host, or is waiting for disk
// space or a file server, instead tries the same host again after a delay.

// levelRefusals is the feature level from which hosts can refuse jobs and report missing abilities,
// and retries prefer a different host.
const levelRefusals = command.LevelResults

// levelAwaitRoom is the feature level at which a job without files waits for a host whose disk is full.
const levelAwaitRoom = 6

// levelRulesSettle is the feature level from which a refused job fails as soon as a group or a hard
// limit rules out its last host, unless it has a claim there. Below it, the job fails only when
// something else triggers a check, such as a device that leaves service.
const levelRulesSettle = 11

// A job pinned to a refusing host waits refusalPauseMS for each refusal so far, up to
// maxRefusalPauseMS. Causes that no model.Ability reports, such as a missing account, last until an
// operator fixes them.
const (
	refusalPauseMS    = minuteMS
	maxRefusalPauseMS = 10 * minuteMS
)

// maxRefusalReason limits model.HostRefusal.Reason. It fits a path and a container engine error.
const maxRefusalReason = 400

// refusal describes the refusal of an attempt for decideEnd.
type refusal struct {
	by []model.HostRefusal // Job.RefusedBy, including this refusal
	// noHost explains, host by host, why the job cannot start elsewhere. It is empty if the job
	// can.
	noHost string
}

// refusalIn extracts the refusal from an exit report. It returns nil if there is none, or if the
// job cannot return to the queue.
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
	switch pinned := t.needOf(j, &needCache{}).host != ""; {
	case pinned && t.mayHaveMistypedVolume(j, b.Refusal):
		r.noHost = listCauses("the host with its files cannot start it", []hostCause{{j.Host, row.RefusalOf(j.Host).Text()}})
	case !pinned && !t.outlastsRefusals(&row) && !t.hasLastResort(&row):
		r.noHost = t.whyNoHost(&row, (*model.Device).InPool, hostCache{})
	}
	return r
}

// canMove reports whether a placed job can return to the queue to try another host.
func (t *txn) canMove(j *model.Job) bool {
	if j.Kind == model.KindCopy || j.Hold != 0 || j.HeldAfter != 0 || j.Files {
		return false
	}
	takeoverCannotWait := j.Takeover != nil && j.Takeover.NoWait
	if j.NoWait || takeoverCannotWait {
		return false
	}
	return len(t.mustLease(j.Lease).Jobs) == 1 // jobs running inside j tie it to this host
}

// withRefusals merges others into a list sorted by host, skipping hosts that are already listed.
// The inputs are not modified.
func withRefusals(list []model.HostRefusal, others ...model.HostRefusal) []model.HostRefusal {
	for _, r := range others {
		i, found := slices.BinarySearchFunc(list, r.Host, func(r model.HostRefusal, host string) int { return cmp.Compare(r.Host, host) })
		if !found {
			list = slices.Insert(slices.Clone(list), i, r)
		}
	}
	return list
}

// refused reports whether an attempt ends because any rank's host refused the job or could not
// fetch its files.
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

// rankRefused reports whether another rank returned to the queue after a refusal or failed fetch.
func (v *View) rankRefused(j *model.Job) bool {
	first := v.returnedRank(j)
	return first != nil && (first.Refusals > j.Refusals || first.Unfetched > j.Unfetched)
}

// restrictNext sets the hosts that a job's next attempt avoids. Call it after countReturn.
func (t *txn) restrictNext(ended, next *model.Job, d decision) {
	if t.meta.Feature < levelRefusals {
		return
	}
	if next.Refusals > ended.Refusals || next.Unfetched > ended.Unfetched { // it has not run
		next.RefusedBy, next.FailedHost, next.StartByMS = ended.RefusedBy, ended.FailedHost, ended.StartByMS
		next.Earlier[len(next.Earlier)-1].Refused = next.Refusals > ended.Refusals
		return
	}
	// If one rank starts too late, all ranks are killed with KillByHost. Do not blame the hosts
	// whose ranks did start.
	blameless := ended.Hosts > 1 && ended.KillCause == model.KillByHost && ended.StartUptimeMS != 0
	if d.end == model.EndHostLost && t.countsProgress() { // see stopOtherRanks
		blameless = false
	}
	if d.fate == fateRetried && !blameless && (d.byMachine() || d.state() == model.JobLost) {
		next.FailedHost = ended.Host
	}
}

// shareRestriction makes every rank avoid the hosts that any rank avoids. Call it once all ranks
// are back in the queue.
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
	jobs       []uint64
	fewer      bool     // some jobs have fewer hosts than before
	recovered  []string // hosts that have regained an ability or disk space, or have stopped pausing a user
	impaired   []string // hosts that have lost one
	responding []string // hosts on which a file system responds again
}

// refusedKey returns the key of a job in View.refused, or the zero key.
func refusedKey(j *model.Job) scheduler.Order {
	if j == nil || len(j.RefusedBy) == 0 || j.State != model.JobQueued || j.Rank != 0 || j.Retrying {
		return scheduler.Order{}
	}
	return scheduler.Order{Number: j.Number}
}

// noteRefused marks a queued job with refusals for settleRefused. It is called for every job
// change.
func (t *txn) noteRefused(now *model.Job) {
	if refusedKey(now).Number != 0 {
		t.refusals.jobs = append(t.refusals.jobs, now.Number)
	}
}

// noteRules tells settleRefused that a group or a hard limit may have changed.
func (t *txn) noteRules() {
	if t.meta.Feature >= levelRulesSettle {
		t.refusals.fewer = true
	}
}

// noteAbilities tells settleRefused when a device leaves service, or loses or regains an ability.
// old is nil for a new device.
func (t *txn) noteAbilities(old, now *model.Device) {
	if old == nil || t.refused.len()+t.bound.len() == 0 {
		return
	}
	t.noteFileServers(old, now)
	was, is := old.Lacks(), now.Lacks()
	if is&^was != 0 || (mayReturn(old) && !mayReturn(now)) {
		t.refusals.fewer = true
	}
	if is&^was != 0 {
		t.refusals.impaired = append(t.refusals.impaired, now.Host)
	}
	if was&^is != 0 || t.resumesUser(old, now) || t.regainsRoom(old, now) {
		t.refusals.recovered = append(t.refusals.recovered, now.Host)
	}
}

// mayReturn reports whether a device is in service or merely unreachable. A job that waits for the
// device must not fail just because the agent restarts. A longer outage quarantines the device.
func mayReturn(d *model.Device) bool {
	return d.State != model.DeviceUnhealthy && !d.Absent && d.Drain == nil
}

// settleRefused fails queued, refused jobs that have no eligible host left. It returns false if
// there was nothing to do.
func (t *txn) settleRefused() bool {
	if len(t.refusals.jobs)+len(t.refusals.recovered)+len(t.refusals.responding) == 0 && !t.refusals.fewer {
		return false
	}
	todo := t.refusals
	t.refusals = deferredRefusals{}
	// Jobs that are waiting for a recovered host can try it again immediately.
	for _, host := range slices.Compact(todo.recovered) {
		t.forgetRefusals(t.jobsNamed(&t.bound, host))
		for _, j := range t.jobsNamed(&t.bound, host) {
			if !t.isBarred(j) {
				t.setBarred(j, 0)
			}
		}
		t.forgetRefusals(t.awaitingRoomOn(host))
	}
	for _, host := range slices.Compact(todo.responding) {
		t.forgetRefusals(t.awaitingFileServerOn(host))
	}
	for _, host := range slices.Compact(todo.impaired) {
		for _, j := range t.jobsNamed(&t.bound, host) {
			t.updateBarred(j)
		}
	}
	// Any refused job may have just lost its last eligible host.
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
		// A job with a claim can still start, even above a lowered limit. If a scheduler pass drops
		// the claim, schedule checks the job again.
		if len(j.Claim) > 0 && t.meta.Feature >= levelRulesSettle {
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

// outlastsRefusals reports whether a job stays queued even if every host has refused it. That
// applies if the job is waiting for disk space or a file server, or has written files that exist
// only on hosts.
func (v *View) outlastsRefusals(j *model.Job) bool {
	return v.awaitsRoom(j) || v.awaitsFileServer(j) || slices.ContainsFunc(ownInputs(v.Ranks(j)), func(in input) bool {
		return in.of.Work != nil && v.locateInput(in, in.of.Work).run != nil
	})
}

// awaitsRoom reports whether a job without files or an image was refused because of a full disk.
// Such a job cannot have caused the problem, so it waits. It requires no ability that would steer
// it away from that host, where the whole queue would otherwise fail. Any job also waits if it was
// refused because of unfetched results.
func (v *View) awaitsRoom(j *model.Job) bool {
	if v.awaitsFetch(j) {
		return true
	}
	if v.meta.Feature < levelAwaitRoom || j.Needs() != 0 || len(j.RefusedBy) >= model.MaxRefusals {
		return false
	}
	return slices.ContainsFunc(j.RefusedBy, func(r model.HostRefusal) bool { return r.Cause == model.RefusalNoRoom })
}

// mayHaveRoom reports whether a host refused j for lack of disk space but does not report a full
// disk. That host may never announce a recovery, so j must try again on a timer. full caches which
// hosts report a full disk.
func (v *View) mayHaveRoom(j *model.Job, full map[string]bool) bool {
	return slices.ContainsFunc(j.RefusedBy, func(r model.HostRefusal) bool {
		if _, known := full[r.Host]; !known {
			full[r.Host] = slices.ContainsFunc(v.Inabilities(r.Host), func(n model.Inability) bool { return n.Ability == model.AbilityFiles })
		}
		forRoom := r.Cause == model.RefusalNoRoom || (r.Cause == model.RefusalUnfetched && v.awaitsFetch(j))
		return forRoom && !full[r.Host]
	})
}

// awaitingRoomOn returns all ranks of the queued jobs that host refused and that wait for disk
// space.
func (v *View) awaitingRoomOn(host string) (jobs []*model.Job) {
	for key := range v.refused.tree.Scan {
		if j := v.jobs.get(key.Number); v.awaitsRoom(j) && j.RefusalOf(host) != nil {
			jobs = append(jobs, v.Ranks(j)...)
		}
	}
	return jobs
}

// forgetRefusals clears RefusedBy, so that queued jobs can try those hosts again.
func (t *txn) forgetRefusals(jobs []*model.Job) {
	for _, j := range jobs {
		if row := *t.mustJob(j.Number); len(row.RefusedBy) > 0 {
			row.RefusedBy = nil
			t.putJob(row)
		}
	}
}

// isBarred reports whether the host to which j is pinned has refused j or lacks a required ability.
func (v *View) isBarred(j *model.Job) bool {
	needed := func(n model.Inability) bool { return n.Ability&j.Needs() != 0 }
	return j.RefusalOf(j.BoundTo()) != nil || slices.ContainsFunc(v.Inabilities(j.BoundTo()), needed)
}

// updateBarred starts the timer that eventually unpins a job from a host that cannot start it. The
// timer keeps running while the job tries that host again.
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

// refusalPauses yields the refused jobs that will try the same hosts again, each with the uptime of
// that try. These jobs are pinned to a host, wait for disk space or a file server, or fetch files
// from another host.
func (v *View) refusalPauses(yield func(*model.Job, int64) bool) {
	full := map[string]bool{} // never iterated
	mounts := &mountCache{reporting: map[string]bool{}}
	for key := range v.refused.tree.Scan {
		j := v.jobs.get(key.Number)
		var pauseMS int64
		switch {
		case v.awaitsRoom(j) && v.mayHaveRoom(j, full):
			pauseMS = growingPauseMS(j)
		case v.awaitsFileServer(j):
			pauseMS = v.fileServerPauseMS(j, mounts)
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

// refusals verifies a job's refusal count against its number of attempts.
func (c *checker) refusals(j *model.Job) {
	if j.Refusals > 0 && j.Requeues+j.Preemptions+j.Refusals > j.Attempt {
		c.found("job %d has %d refusals, too many for %d attempts", j.Number, j.Refusals, j.Attempt)
	}
}
