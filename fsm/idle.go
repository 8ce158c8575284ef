package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// A job or hold whose GPUs are idle ends if a queued job would get them. Its host measures how long they
// have been idle, and a sweep reports it. The owner is notified at half of Settings.IdleAfterMS, and has
// as much time again, also if the setting or the leader has changed.

// minIdleMS is the lowest value of Settings.IdleAfterMS other than 0: the interval at which hosts measure.
const minIdleMS = 10 * secondMS

// idleChanges is what reports about idle GPUs change. Each job stands for its jobs on all hosts.
type idleChanges struct {
	idle  []idleJob // idle for half of the limit; not in the table yet
	inUse []*model.Job
	ends  []idleEnd
}

type idleJob struct {
	*model.Job
	idleMS int64
	unused bool // idleMS is the time since the last request to its service
}

type idleEnd struct {
	idleJob
	waiting uint64 // the queued job that gets a device of it
}

// IdleAndUnusedReports returns the reports that a sweep must contain, because they change the lease table at an
// uptime: those about idle jobs, and those about services that go to sleep. One queued job can need devices of
// both sorts. reports is sorted by job. mayEnd: the holdoff is over.
func (v *View) IdleAndUnusedReports(reports []model.IdleJob, services []model.ServiceReport, uptimeMS int64, mayEnd bool) ([]model.IdleJob, []model.ServiceReport) {
	changes := v.idleChanges(reports, services, uptimeMS, mayEnd)
	var concerned []uint64 // the first job of each submit
	for _, j := range changes.idle {
		concerned = append(concerned, j.FirstRank())
	}
	for _, j := range changes.inUse {
		concerned = append(concerned, j.FirstRank())
	}
	for _, end := range changes.ends {
		concerned = append(concerned, end.FirstRank())
	}
	if len(concerned) == 0 {
		return nil, nil
	}
	var worth []model.IdleJob
	for _, r := range reports {
		if j := v.jobs.get(r.Job); j != nil && slices.Contains(concerned, j.FirstRank()) {
			worth = append(worth, r)
		}
	}
	return worth, slices.DeleteFunc(slices.Clone(services), func(r model.ServiceReport) bool { return !slices.Contains(concerned, r.Job) })
}

func (v *View) idleChanges(reports []model.IdleJob, services []model.ServiceReport, uptimeMS int64, mayEnd bool) (changes idleChanges) {
	limit := v.settings.IdleAfterMS
	if limit == 0 {
		reports = nil
	}
	var due []idleJob
	for _, r := range reports {
		j := v.jobs.get(r.Job)
		if j == nil || j.Rank != 0 || j.Kind == model.KindCopy || j.Hold != 0 || j.KillRequested || j.Preemptible { // that yields anyway
			continue
		}
		idleMS, known := v.idleFor(j, reports, uptimeMS)
		idle := idleMS >= limit/2
		switch {
		case !known:
		case idle && j.Idle == nil:
			changes.idle = append(changes.idle, idleJob{Job: j, idleMS: idleMS})
		case !idle && j.Idle != nil:
			changes.inUse = append(changes.inUse, j)
		case idle && idleMS >= limit && uptimeMS >= j.Idle.EndUptimeMS && mayEnd:
			due = append(due, idleJob{Job: j, idleMS: idleMS})
		}
	}
	if mayEnd {
		due = v.addUnused(due, services, uptimeMS)
	}
	changes.ends = v.idleEnds(due, uptimeMS)
	return changes
}

// idleFor returns how long all GPUs of a job have been idle, on all its hosts. It is not known unless each
// of them runs the job, is in contact and has reported. Time before the start of the job and before an
// extension does not count.
func (v *View) idleFor(first *model.Job, reports []model.IdleJob, uptimeMS int64) (idleMS int64, known bool) {
	for _, j := range v.Ranks(first) {
		i, reported := slices.BinarySearchFunc(reports, j.Number, func(r model.IdleJob, number uint64) int { return cmp.Compare(r.Job, number) })
		a := v.agents.get(j.Host)
		if !reported || reports[i].Lease != j.Lease || j.State != model.JobRunning || a == nil || a.Silent {
			return 0, false
		}
		ms := max(min(reports[i].IdleMS, uptimeMS-max(j.StartUptimeMS, j.KeptUptimeMS)), 0)
		if !known || ms < idleMS {
			idleMS, known = ms, true
		}
	}
	return idleMS, known
}

// idleEnds returns the jobs among due whose end lets queued jobs start, and these. It frees the devices of
// one idle job after the other in a trial of the scheduler, the longest idle first.
func (v *View) idleEnds(due []idleJob, uptimeMS int64) (ends []idleEnd) {
	if len(due) == 0 || v.queueLen() == 0 {
		return nil
	}
	slices.SortStableFunc(due, func(a, b idleJob) int { return cmp.Compare(b.idleMS, a.idleMS) })
	owners := map[string]int{} // by device: the index in due; never iterated
	var devices []*model.Device
	for i, job := range due {
		for _, j := range v.Ranks(job.Job) {
			for _, id := range j.Devices {
				owners[id] = i
				devices = append(devices, v.devices.get(id))
			}
		}
	}
	t := newTrial(v)
	t.addFor(devices)
	for _, l := range v.leases.scan { // jobs that are being killed leave their devices anyway
		if len(l.Devices) > 0 && v.jobs.get(l.Jobs[0]).KillRequested {
			t.freeCounted(l)
		}
	}
	t.place(uptimeMS, trialPass{})
	ended := make([]bool, len(due))
	for _, job := range due {
		for _, j := range v.Ranks(job.Job) {
			t.freeCounted(v.leases.get(j.Lease)) // no job ends for one that waits for a limit
		}
		needs := func(waiting *model.Job, devices []string) {
			for _, id := range devices {
				if i, idle := owners[id]; idle && !ended[i] {
					ended[i] = true
					ends = append(ends, idleEnd{due[i], waiting.Number})
				}
			}
		}
		t.place(uptimeMS, trialPass{
			placed: func(j *model.Job, l *model.Lease, _ int64) { needs(j, l.Devices) },
			claimed: func(j *model.Job, devices []string) int64 {
				needs(j, devices)
				return uptimeMS + scheduler.StopAllowanceMS
			},
		})
	}
	return ends
}

// maxIdleCandidates is the number of queued jobs for which a sweep considers ending idle ones. It
// bounds the time of the entry.
const maxIdleCandidates = 1000

// addFor adds the first queued jobs that match one of the devices, and all that need several devices, because
// one of these has the reservation.
func (t *trial) addFor(devices []*model.Device) {
	of, matches := scheduler.DevicesOf(devices), map[string]bool{} // by selector; never iterated
	match := func(j *model.Job) bool {
		if j.Pinned != "" {
			return slices.ContainsFunc(devices, func(d *model.Device) bool { return slices.Contains(j.PinnedDevices(), d.ID) })
		}
		if _, known := matches[j.Selector]; !known {
			parsed, err := t.v.parseSelector(j.Selector)
			matches[j.Selector] = err == nil && of.AnyMatch(parsed)
		}
		return matches[j.Selector]
	}
	// Jobs that a group or a limit keeps from the devices must not displace all others. The rest of a kind could not
	// start there either.
	type kind struct {
		submitter, target string
		perHost           int
		hosts             uint32
		runtimeS          int64
	}
	added, thins := map[kind]int{}, t.v.groups.len() > 0 || t.sched.HasLimits() // never iterated
	for j := range t.v.Queued() {
		k := kind{j.Submitter, targetKey(j), j.PerHost(), j.Hosts, scheduler.Runtime(j)}
		ends := j.NoWait || j.StartByMS != 0 && j.StartByMS <= t.v.UptimeMS() // with the entry that is being applied
		switch {
		case len(t.jobs) == maxIdleCandidates, j.Preemptible: // those are last, and no job ends for them
			return
		case thins && added[k] > len(devices) && !slices.Contains(t.v.meta.InLine, j.Number) && j.Number != t.v.meta.Promised:
		case !ends && (j.PerHost() > 1 || j.Hosts > 1 || match(j) || slices.Contains(t.v.meta.InLine, j.Number)):
			added[k]++
			t.add(j)
		}
	}
}

// applyIdle applies the reports of a sweep about idle GPUs and services.
func (t *txn) applyIdle(reports []model.IdleJob, services []model.ServiceReport, holdoffOver bool) {
	slices.SortFunc(reports, func(a, b model.IdleJob) int { return cmp.Compare(a.Job, b.Job) })
	changes := t.idleChanges(reports, services, t.UptimeMS(), holdoffOver)
	for _, j := range changes.idle {
		leftMS := max(t.settings.IdleAfterMS-j.idleMS, t.settings.IdleAfterMS/2)
		t.setIdle(j.Job, &model.Idle{SinceMS: t.NowMS() - j.idleMS, EndMS: t.NowMS() + leftMS, EndUptimeMS: t.UptimeMS() + leftMS})
		reason := fmt.Sprintf("no GPU use for %s; the %s ends in %s if another job needs its devices; to keep it, run rc extend %s",
			roughly(j.idleMS), j.Kind, roughly(leftMS), j.ID())
		if j.Serves != nil {
			reason = fmt.Sprintf("no GPU use for %s; service %s sleeps in %s if another job needs its devices, until the next request",
				roughly(j.idleMS), j.Serves.Service, roughly(leftMS))
		}
		t.emit(command.Event{Kind: command.EventJobIdle, Job: j.Number, Lease: j.Lease, Host: j.Host, Reason: reason})
		t.notify(j.Job, model.WebhookJobIdle, reason)
	}
	for _, j := range changes.inUse {
		t.endIdle(j)
	}
	for _, end := range changes.ends {
		if s := t.servedBy(end.Job); s != nil {
			t.sleep(s, end.reason(), end.waiting)
			continue
		}
		t.killJob(end.Job, end.reason()+"; to continue, submit it again", model.KillGPUIdle, false)
	}
}

func (e idleEnd) reason() string {
	missing := "GPU use"
	if e.unused {
		missing = "request"
	}
	return fmt.Sprintf("no %s for %s while %s waited for a device", missing, roughly(e.idleMS), model.JobID(e.waiting))
}

// keepIdle restarts the measurement of idle GPUs at the request of the owner, and changes no limit.
func (t *txn) keepIdle(j *model.Job) outcome {
	switch {
	case t.settings.IdleAfterMS == 0:
		return reject(command.NotExtendable, "this cluster ends no idle jobs, so only a time limit can be extended; name the time to add")
	case j.Hold != 0:
		return reject(command.NotExtendable, "job %s runs inside %s, which has the devices; extend that", j.ID(), model.JobID(j.Hold))
	case j.State == model.JobQueued:
		return reject(command.NotExtendable, "job %s has no device yet; name the time to add to its limit", j.ID())
	}
	t.restartIdle(j.Number)
	t.emit(command.Event{Kind: command.EventJobExtended, Job: j.Number, Lease: j.Lease, Host: j.Host})
	return outcome{jobs: []uint64{j.Number}}
}

// restartIdle treats the GPUs of a job as used until now, on all its hosts.
func (t *txn) restartIdle(job uint64) {
	for _, j := range t.Ranks(t.mustJob(job)) {
		if j.State.Active() {
			row := *j
			row.Idle, row.KeptUptimeMS = nil, t.UptimeMS()
			t.putJob(row)
		}
	}
}

// forgetIdle ends the idle state of all jobs, because the cluster no longer ends them.
func (t *txn) forgetIdle() {
	for _, j := range t.jobsAt(&t.byState, int64(model.JobRunning)) {
		if t.mustJob(j.Number).Idle != nil { // not done with another rank
			t.endIdle(j)
		}
	}
}

func (t *txn) endIdle(j *model.Job) {
	t.setIdle(j, nil)
	t.emit(command.Event{Kind: command.EventJobInUse, Job: j.Number, Lease: j.Lease, Host: j.Host})
}

// setIdle sets or removes the state of a job on all its hosts.
func (t *txn) setIdle(first *model.Job, idle *model.Idle) {
	for _, j := range t.Ranks(first) {
		if j.State.Active() {
			row := *j
			row.Idle = idle
			t.putJob(row)
		}
	}
}

// roughly formats a duration in milliseconds for messages: in minutes from ten minutes on.
func roughly(ms int64) string {
	if ms >= 10*minuteMS {
		ms -= ms % minuteMS
	}
	return model.Seconds(ms / secondMS)
}
