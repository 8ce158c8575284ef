package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// Service jobs end through the same code as other jobs. putJob records each change to them, and
// settleServices derives the service's state after the command. See fsm/DESIGN.md, "Services" for the
// rules.

const (
	// The restart backoff doubles from firstPauseMS to longestPauseMS, and resets once a job has
	// served for steadyMS. The last two values match those of Kubernetes.
	firstPauseMS   = secondMS
	longestPauseMS = 5 * minuteMS
	steadyMS       = 10 * minuteMS
	// If a specification was ready before, its failed starts probably have an external cause, such
	// as a file server outage. The backoff then grows to longestRetryPauseMS, and the service fails
	// only after longestFailingMS.
	longestRetryPauseMS = hourMS
	longestFailingMS    = dayMS
	// longestYieldMS limits how long a woken service waits for yielding jobs to exit. It is twice
	// the time that hosts allow for in-flight requests to finish.
	longestYieldMS = 10 * minuteMS
)

// servedBy returns the service whose current job is j, or nil.
func (v *View) servedBy(j *model.Job) *model.Service {
	if j == nil || j.Serves == nil {
		return nil
	}
	if s := v.services.get(j.Serves.Service); s != nil && s.Job == j.Number && s.State.HasJob() {
		return s
	}
	return nil
}

// enterState moves a service to state, clears fields that no longer apply, stores the row and emits
// an event.
func (t *txn) enterState(row model.Service, state model.ServiceState, reason string) *model.Service {
	row.State, row.Reason, row.SinceMS = state, clip(reason), t.NowMS()
	row.StoppedBy, row.StopReason = "", ""
	if state != model.ServiceRestarting {
		row.RestartAtMS, row.RestartUptimeMS = 0, 0
	}
	if state != model.ServiceRestarting && state != model.ServiceSleeping {
		row.SleptFor = 0
	}
	if state != model.ServiceReady {
		row.Listener = ""
	}
	if state == model.ServiceStopped {
		row.Correctable, row.CorrectByMS = false, 0
	}
	s, _ := t.services.put(row)
	t.emitService(s, s.Reason)
	return s
}

// emitService emits an event with a service's state. reason can be empty.
func (t *txn) emitService(s *model.Service, reason string) {
	e := command.Event{Kind: command.EventService, Service: s.Name, Job: s.Job, Headline: s.State.String()}
	if reason != "" {
		e.Details = ": " + reason
	}
	e.Reason = e.Headline + e.Details
	t.emit(e)
}

// startService queues a service's next job. Queue size limits do not apply, because no client could
// retry a rejected restart and the number of services is already limited.
func (t *txn) startService(row model.Service, reason string) *model.Service {
	var in inheritance
	if t.HoldOf(&row) != nil {
		in = t.inheritanceOfService(&row)
		t.endJobOf(&row, "service "+row.Name+" starts again", model.KillReplaced)
	}
	return t.startServiceWith(row, reason, in)
}

// startServiceWith queues a service's next job, which takes over the inherited devices if they
// match.
func (t *txn) startServiceWith(row model.Service, reason string, in inheritance) *model.Service {
	t.creditReadiness(&row)
	if row.Restored {
		return t.enterState(row, model.ServiceStopped, stoppedByRestore)
	}
	spec := row.Spec
	spec.After = spec.From
	if a := t.acceptAfter(&spec); a.Code != command.OK {
		return t.enterState(row, model.ServiceFailed, a.storedReason())
	}
	for _, id := range spec.PinnedDevices() {
		if t.devices.get(id) == nil {
			return t.enterState(row, model.ServiceFailed, "its device "+id+" was retired")
		}
	}
	j := t.newJob(&spec, row.Identity)
	j.AdminPriority = row.AdminPriority
	j.Large = t.isLarge(&j, t.UptimeMS(), 0)
	if row.SleptFor != 0 && t.meta.Feature >= command.LevelServed {
		t.moveBeforeOwn(&j)
	}
	t.meta.LastJob++
	j.Number = t.meta.LastJob
	t.emit(command.Event{Kind: command.EventJobQueued, Job: j.Number})
	t.putServiceJob(j, in)
	row.Job, row.WasReady = j.Number, false
	row.Leaving = false
	return t.enterState(row, model.ServiceStarting, reason)
}

// moveBeforeOwn queues a woken service's job ahead of its owner's other jobs, which may be its
// clients. Jobs blocked by a gate count, because they keep their positions. The service job
// receives at least the first job's priority, since a lower priority would delay the owner's turn.
func (v *View) moveBeforeOwn(j *model.Job) {
	first, party := j, scheduler.PartyOf(j)
	for _, other := range v.jobsAt(&v.byState, int64(model.JobQueued)) {
		if other.QueueAtMS <= first.QueueAtMS && other.Serves == nil && scheduler.PartyOf(other) == party {
			first = other
		}
	}
	if first == j {
		return
	}
	j.AddedPriority = max(first.Priority-j.Priority, 0)
	j.Priority += j.AddedPriority
	j.QueueAtMS = first.QueueAtMS - 1
	j.QueuedUptimeMS -= v.queueKey(j.QueuedUptimeMS, j.Priority) - j.QueueAtMS
}

// endJobOf cancels or kills the job of a service, or releases its hold. The caller then changes the service.
func (t *txn) endJobOf(s *model.Service, reason string, cause model.KillCause) {
	if hold := t.HoldOf(s); hold != nil {
		t.killJob(hold, reason, model.KillRelease, false)
	}
	if j := t.jobs.get(s.Job); j != nil && s.State.HasJob() && !j.State.Terminal() {
		t.endServing(j, reason, cause)
	}
}

// endServing cancels or kills a service job without updating the service row.
func (t *txn) endServing(j *model.Job, reason string, cause model.KillCause) {
	if j.State == model.JobQueued {
		t.endJob(j, ending{end: model.EndCancelled, reason: reason, origin: model.OriginUser})
		return
	}
	t.flagKill(j, reason, cause)
}

// stopWithJob stops a service when a user kills its newest job, even if that job is already ending.
func (t *txn) stopWithJob(j *model.Job, by string) {
	if j.Serves == nil {
		return
	}
	if s := t.services.get(j.Serves.Service); s != nil && s.Job == j.Number && s.State != model.ServiceStopped {
		t.enterState(*s, model.ServiceStopped, j.ID()+" was "+by)
	}
}

// sleep kills a service's job to free its devices for the queued job numbered waiting.
func (t *txn) sleep(s *model.Service, reason string, waiting uint64) {
	t.endJobOf(s, "service "+s.Name+" sleeps: "+reason, model.KillSleep)
	row := *s
	row.SleptFor, row.Exits, row.Restored = waiting, 0, false
	t.enterState(row, model.ServiceSleeping, reason)
}

// wake restarts a sleeping service. If the job that it yielded to is still queued, the restart is
// deferred to startWoken. Otherwise the service's owner might have the earlier turn and take the
// devices back.
func (t *txn) wake(s *model.Service, reason string) {
	switch {
	case !t.isQueued(s.SleptFor):
		t.startService(*s, reason)
	case s.State == model.ServiceSleeping:
		t.restartAfter(*s, longestYieldMS, reason+"; it is queued when it has left its devices to "+model.JobID(s.SleptFor))
	}
}

func (v *View) isQueued(job uint64) bool {
	j := v.jobs.get(job)
	return j != nil && j.State == model.JobQueued
}

// startWoken queues the jobs of woken services that have finished yielding their devices. It runs
// after a scheduler pass.
func (t *txn) startWoken() {
	var woken []*model.Service
	for _, s := range t.eachService {
		if s.State == model.ServiceRestarting && s.SleptFor != 0 {
			woken = append(woken, s)
		}
	}
	if len(woken) == 0 {
		return
	}
	yielding := t.idleJobsEnding()
	for _, s := range woken {
		if !yielding || !t.isQueued(s.SleptFor) {
			t.startService(*s, "woken")
		}
	}
}

// idleJobsEnding reports whether any idle job or sleeping service is still exiting on a reachable
// host. All of them matter, because one queued job can need the devices of several.
func (v *View) idleJobsEnding() bool {
	for _, l := range v.leases.scan {
		j := v.jobs.get(l.Jobs[0])
		if (j.KillCause == model.KillSleep || j.KillCause == model.KillGPUIdle) && !v.unreachable(l.Host) {
			return true
		}
	}
	return false
}

func (t *txn) restartAfter(row model.Service, pauseMS int64, reason string) {
	row.RestartAtMS, row.RestartUptimeMS = t.NowMS()+pauseMS, t.UptimeMS()+pauseMS
	t.enterState(row, model.ServiceRestarting, reason)
}

// settleServices updates the services whose jobs changed. It must run after retryAll, so that a
// refused job is not mistaken for a finished one. It returns false if there was nothing to do.
func (t *txn) settleServices() bool {
	changed := takeAll(&t.changedServing)
	for _, number := range changed {
		j := t.jobs.get(number)
		if j == nil {
			continue
		}
		t.updatePermanent(j)
		if s := t.servedBy(j); s != nil {
			t.followJob(*s, j)
		} else if !j.State.Terminal() && !j.KillRequested { // an attempt of a lost lease table
			t.endServing(j, "it is no longer the job of service "+j.Serves.Service, model.KillReplaced)
		}
	}
	return len(changed) > 0
}

// followJob updates a service's state after its current job changes.
func (t *txn) followJob(s model.Service, j *model.Job) {
	switch {
	case j.KillRequested && j.KillCause.ByUser():
		t.enterState(s, model.ServiceStopped, j.ID()+" was "+j.KillBy)
	case j.KillRequested && (j.KillCause == model.KillReplaced || j.KillCause.Returns()):
		t.startService(s, j.ID()+": "+j.KillBy)
	case j.State.Terminal():
		t.followEnd(s, j)
	case s.Restored && j.State == model.JobQueued:
		t.stopRestored(&s)
	case s.State == model.ServiceReady && j.State != model.JobRunning:
		s.WasReady = false
		t.enterState(s, model.ServiceStarting, j.ID()+" has returned to the queue")
	}
}

// followEnd updates a service whose job ended without being deliberately stopped or replaced.
func (t *txn) followEnd(s model.Service, j *model.Job) {
	reason := j.ID() + ": " + j.StoredEndText()
	if j.State == model.JobSucceeded && !j.CutShort { // a server is not supposed to exit
		reason = j.ID() + ": exited with code 0"
	}
	t.creditReadiness(&s)
	switch {
	case s.Restored:
		t.enterState(s, model.ServiceStopped, stoppedByRestore)
	case j.End == model.EndDependency || j.End == model.EndNoDevice: // the next one would end in the same way
		t.enterState(s, model.ServiceFailed, reason)
	case !s.WasReady:
		t.followFailedStart(s, j, reason)
	case j.End == model.EndTimedOut || j.CutShort:
		s.Exits = 0
		t.startService(s, reason)
	default:
		t.followCrash(s, j, reason)
	}
}

// creditReadiness marks a service as Proven and resets its failure tracking if its outgoing job
// became ready.
func (v *View) creditReadiness(s *model.Service) {
	if v.meta.Feature < command.LevelServed || !s.WasReady {
		return
	}
	s.Proven, s.FailingSinceMS = true, 0
	s.Correctable, s.CorrectByMS = false, 0
	if v.isSteady(s) {
		s.Exits = 0
	}
}

// isSteady reports whether the job of a service has been ready for steadyMS.
func (v *View) isSteady(s *model.Service) bool {
	return s.State == model.ServiceReady && v.NowMS()-s.SinceMS >= steadyMS
}

// followCrash restarts a service whose job exited after becoming ready. The service keeps its
// devices if possible, except in a crash loop.
func (t *txn) followCrash(s model.Service, j *model.Job, reason string) {
	if t.meta.Feature < command.LevelServed && j.FinishedAtMS-j.StartedAtMS >= steadyMS {
		s.Exits = 0
	}
	in := t.inheritanceOfEnded(j)
	if s.Exits > 0 || !t.canInherit(&s, in) {
		t.pause(s, longestPauseMS, reason)
		return
	}
	if !t.isSteady(&s) {
		s.Exits++
	}
	t.startServiceWith(s, reason, in)
}

// followFailedStart handles a job that ended without becoming ready. It schedules a restart, or
// marks the service as failed.
func (t *txn) followFailedStart(s model.Service, j *model.Job, reason string) {
	s.FailedStarts++
	t.holdForCorrection(&s, j)
	if s.Proven && s.FailedStarts == 1 {
		s.FailingSinceMS = t.UptimeMS()
	}
	switch {
	case s.Proven && t.UptimeMS()-s.FailingSinceMS < longestFailingMS:
		t.pause(s, longestRetryPauseMS, reason)
	case s.FailedStarts < model.MaxFailedStarts: // a Proven service may have been queued all day
		t.pause(s, longestPauseMS, reason)
	default:
		t.enterState(s, model.ServiceFailed, fmt.Sprintf("%d starts in a row never became ready; %s", s.FailedStarts, reason))
	}
}

// pause counts an exit and schedules a restart with exponential backoff, capped at longestMS.
func (t *txn) pause(s model.Service, longestMS int64, reason string) {
	const enough = 20 // doublings to exceed the longest pause
	pauseMS := min(int64(firstPauseMS)<<min(s.Exits, enough), longestMS)
	s.Exits++
	t.restartAfter(s, pauseMS, reason)
}

// noteWasReady records the readiness given in a job's exit report. A short-lived job can exit
// before any liveness sweep reports it as ready.
func (t *txn) noteWasReady(j *model.Job) {
	if s := t.servedBy(j); s != nil && !s.WasReady {
		row := *s
		row.WasReady, row.FailedStarts = true, 0
		t.services.put(row)
	}
}

const stoppedByRestore = "it had no running job after a restore of the lease table"

// restoreServices stops restored services that have no running job, because their owners may have
// stopped or replaced them since the backup. The others wait for their hosts to report readiness.
func (t *txn) restoreServices() {
	for _, s := range t.Services() {
		j := t.jobs.get(s.Job)
		switch {
		case s.State == model.ServiceStopped || s.State == model.ServiceFailed:
		case s.State.HasJob() && j != nil && j.State == model.JobRunning:
			row := *s
			row.Restored = true
			t.enterState(row, model.ServiceStarting, "its host has not reported "+j.ID()+" since a restore of the lease table")
		default:
			t.stopRestored(s)
		}
	}
}

func (t *txn) stopRestored(s *model.Service) {
	t.endJobOf(s, "service "+s.Name+" was stopped by a restore of the lease table", model.KillReplaced)
	t.enterState(*s, model.ServiceStopped, stoppedByRestore)
}

// earlierFailure returns the job number under which a device records this service's quick failures.
// They count as one, so that a crash loop does not make the device suspect.
func (v *View) earlierFailure(j *model.Job, d *model.Device) uint64 {
	i := slices.IndexFunc(d.QuickFailures, func(number uint64) bool {
		other := v.jobs.get(number)
		return other != nil && other.Serves != nil && other.Serves.Service == j.Serves.Service
	})
	if i < 0 {
		return j.Number
	}
	return d.QuickFailures[i]
}
