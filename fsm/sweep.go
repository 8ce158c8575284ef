package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/model"
)

// sweep applies the silence and the missing leases that the leader reports. It checks every rule
// again, and ignores silence from before the epoch, so that a new leader, or one that was
// suspended, cannot end jobs.
func (t *txn) sweep(b *command.Sweep) outcome {
	age := min(max(b.EpochMS, 0), t.epochAgeMS())
	holdoffOver := age >= t.settings.HoldoffMS || defect.Holdoff
	heard := make([]string, 0, len(b.Contacts))
	for _, h := range b.Contacts {
		heard = append(heard, h.Host)
		if t.isInstance(h.Host, h.Instance) {
			t.setInContact(h.Host)
		}
	}
	slices.Sort(heard)
	var due []string
	for i := range b.Silent {
		s := &b.Silent[i]
		if _, contact := slices.BinarySearch(heard, s.Host); !contact && t.isInstance(s.Host, s.Instance) && t.applySilence(s, age, holdoffOver) {
			due = append(due, s.Host)
		}
	}
	for _, number := range b.Unordered {
		t.requeueUnordered(number, b.Unordered) // first, or the jobs would be lost with their host
	}
	t.reportSilentRacks() // first, so that the webhooks of devices name their rack
	t.writeOffAll(due)
	t.replaceOnSilent(b.Silent, age)
	if holdoffOver {
		for _, u := range b.Missing {
			t.endUnreported(u, age)
		}
	}
	for _, s := range b.Sessions {
		t.applySessionSilence(s, age, holdoffOver)
	}
	t.applyReady(b.Services, holdoffOver)
	t.applyIdle(b.Idle, b.Services, holdoffOver)
	t.endPauses()
	t.endLateHandOvers()
	t.endDrained()
	t.endLateRanks()
	t.notifyEndings()
	t.reviewClaims()
	t.releaseOverdue()
	t.endRefusalPauses()
	t.restartDue()
	return outcome{}
}

// SweepAtMS returns the uptime in milliseconds from which a sweep has an effect even without
// silence: it ends the pause of a suspect device or a hand-over, the jobs on a drained host, or a job that one of
// several hosts has not started, notifies of the coming end of a hold, signals victims of a preemption, releases a bound job, lets a refused one try again, restarts a service, or reports a silent rack. It
// returns false if there is none.
// Uptime does not advance without entries, so the leader must add the time since the last entry.
func (v *View) SweepAtMS() (uptimeMS int64, ok bool) {
	due := func(end int64) {
		if end != 0 && (!ok || end < uptimeMS) {
			uptimeMS, ok = end, true
		}
	}
	for _, d := range v.devices.scan {
		due(d.PauseEndUptimeMS)
		due(d.HandOverAtMS)
	}
	for _, a := range v.agents.scan {
		due(a.DrainEndUptimeMS)
	}
	for _, j := range v.jobsAt(&v.byState, int64(model.JobAssigned)) {
		if !j.KillRequested {
			due(v.startDue(j))
		}
	}
	for _, l := range v.leases.scan {
		due(v.endingNoticeDue(l))
	}
	for j := range v.claimants {
		due(v.PreemptionAtMS(j))
	}
	for _, atMS := range v.dueToVacate(v.reservation) {
		due(atMS)
	}
	for _, atMS := range v.releasesDue {
		due(max(v.uptimeAt(atMS), 1))
	}
	for _, endMS := range v.refusalPauses {
		due(endMS)
	}
	for _, s := range v.services.scan {
		due(s.RestartUptimeMS)
	}
	for _, r := range v.racksToReport() {
		due(v.rackReportDue(r))
	}
	return uptimeMS, ok
}

func (t *txn) isInstance(host, instance string) bool {
	a := t.agents.get(host)
	return a != nil && a.Instance == instance
}

// recordContact records contact with an agent. Unknown devices of its host become ready or busy
// again. A quarantine stays.
func (t *txn) recordContact(host string) {
	if t.setInContact(host) {
		t.reviewWithholding()
	}
}

// setInContact is recordContact without the check of a withheld mass write-off. It reports whether
// the host was silent.
func (t *txn) setInContact(host string) bool {
	a := t.agents.get(host)
	if a == nil || !a.Silent {
		return false
	}
	row := *a
	t.agents.put(*t.markInContact(&row))
	if a.WrittenOff {
		t.reviewRetainedOn(host)
	}
	for _, d := range t.DevicesOn(host) {
		row := *d
		if updateState(t, &row); row.State != d.State {
			t.putDevice(row)
		}
	}
	return true
}

// markInContact sets the fields of an agent that is in contact, and reports the return of its rack.
func (t *txn) markInContact(row *model.Agent) *model.Agent {
	t.reportRackReturn(row.Host)
	t.noteContact(row.Host)
	row.Silent, row.WrittenOff = false, false
	row.LastContactMS, row.ContactUptimeMS = t.NowMS(), t.UptimeMS()
	return row
}

// applySilence makes the devices of a silent agent unknown until the next contact, and reports
// whether the host is due to be written off.
func (t *txn) applySilence(s *command.AgentSilence, age int64, holdoffOver bool) (due bool) {
	a := t.agents.get(s.Host)
	bound := min(age, t.UptimeMS()-a.RegisteredUptime)
	silence, detached := min(s.SilenceMS, bound, t.UptimeMS()-a.ContactUptimeMS), min(s.DetachedMS, bound)
	if detached < t.settings.UnknownAfterMS && silence < t.settings.UnknownSilenceMS {
		return false
	}
	if defect.Silence {
		for _, l := range t.LeasesOn(s.Host) {
			t.loseLease(l, ending{end: model.EndHostLost, origin: model.OriginHost}, updateState)
		}
		return false
	}
	if !a.Silent {
		row := *a
		row.Silent, row.SilentRack = true, ""
		if s.SilenceMS < age { // otherwise the time of the last contact is unknown
			row.LastContactMS = max(a.LastContactMS, t.NowMS()-max(silence, 0))
		}
		row.ContactUptimeMS = max(a.ContactUptimeMS, t.UptimeMS()-max(silence, 0))
		t.agents.put(row)
		t.noteContact(s.Host)
	}
	for _, d := range t.DevicesOn(s.Host) {
		if d.State == model.DeviceReady || d.State == model.DeviceBusy {
			row := *d
			t.makeUnknown(&row)
			t.putDevice(row)
		}
	}
	return t.WriteOffDue(s.Host, age, silence)
}

// WriteOffDue reports whether a sweep would write off a host, or end retained jobs there, after
// silenceMS without contact. The epoch is epochMS old.
func (v *View) WriteOffDue(host string, epochMS, silenceMS int64) bool {
	a := v.agents.get(host)
	if a == nil || epochMS < v.settings.HoldoffMS && !defect.Holdoff || silenceMS < v.settings.WriteOffAfterMS {
		return false
	}
	retained := v.retainsJobs(a, epochMS)
	return !a.WrittenOff || slices.ContainsFunc(v.LeasesOn(host), func(l *model.Lease) bool {
		if reader := (txn{View: v}); reader.awaitsReturn(l, epochMS) {
			return slices.ContainsFunc(l.Jobs[1:], v.killPending)
		}
		return !retained || v.lostEarly(l) || slices.ContainsFunc(l.Jobs, v.killPending)
	})
}

// lostEarly reports whether the job of a lease is lost as soon as its host is written off: one that
// also runs on other hosts, which wait for it, or that can start again elsewhere, and a copy, whose
// client cannot reach it. So is one that has not started and cannot start elsewhere, because its files
// are there. See awaitsReturn for the exception.
func (v *View) lostEarly(l *model.Lease) bool {
	j := v.Job(l.Jobs[0])
	again := j.Retries > 0
	if v.meta.Feature >= levelRetry {
		again = j.RetriesUsed() < j.Retries && j.Stdio == model.StdioLogs || stopping(j) // see decideEnd
	}
	return j.Hosts > 1 || again || j.Kind == model.KindCopy || j.FilesHost != "" && j.State == model.JobAssigned
}

// killPending reports whether an active job is being killed.
func (v *View) killPending(job uint64) bool {
	j := v.Job(job)
	return j.KillRequested && j.State.Active()
}

// retainsJobs reports whether jobs on a silent host keep their leases, because they may still run
// there.
func (v *View) retainsJobs(a *model.Agent, epochMS int64) bool {
	return v.settings.RetainDisconnected && v.EpochUptimeMS()+epochMS-a.ContactUptimeMS < v.settings.LostAfterMS
}

// writeOff puts the devices of a silent host in quarantine. Its jobs are lost unless they are
// retained, and jobs that are being killed end.
func (t *txn) writeOff(host string) {
	const detail = "no contact with its host"
	a := t.agents.get(host)
	retained := t.retainsJobs(a, t.epochAgeMS())
	for _, l := range t.LeasesOn(host) {
		killable := l.Jobs
		if t.awaitsReturn(l, t.epochAgeMS()) {
			t.stopOtherRanks(t.mustJob(l.Jobs[0]))
			killable = l.Jobs[1:]
		} else if !retained || t.lostEarly(l) {
			t.loseLease(l, hostGone(detail), quarantine(model.ReasonWorkerLost, detail))
			continue
		}
		for _, number := range killable {
			if t.killPending(number) {
				j := t.mustJob(number)
				t.endWithoutHost(j, j.KillBy, "ended")
			}
		}
	}
	if a.WrittenOff {
		return // devices that an operator has cleared since stay cleared
	}
	row := *a
	row.WrittenOff = true
	t.agents.put(row)
	t.endWithFiles(host, hostGone(detail))
	t.abandonUploads(host, model.UnsavedHostLost)
	t.reviewRetainedOn(host)
	for _, d := range t.DevicesOn(host) {
		if idleSlot := d.IsSlot() && d.Lease == 0; d.State != model.DeviceUnhealthy && !idleSlot {
			row := *d
			quarantine(model.ReasonWorkerLost, detail)(t, &row)
			t.putDevice(row)
		}
	}
}

// loseLease ends the lease and marks its jobs as lost, those inside a hold before the hold.
func (t *txn) loseLease(l *model.Lease, e ending, after func(*txn, *model.Device)) {
	for _, number := range slices.Backward(l.Jobs) {
		j := t.mustJob(number)
		e.inputRead = j.Stdio != model.StdioLogs // the host has not reported it
		end := e
		if j.FilesHost != "" && e.hostGone {
			end.reason += filesLost
		}
		t.endJob(j, end)
		t.leaveLease(t.mustLease(l.Number), number, after)
	}
}

// NotReported is the end reason of a job whose attached host does not report the lease.
const NotReported = "its host no longer reports it"

// endUnreported ends a lease that its attached host has not reported for too long.
func (t *txn) endUnreported(u command.MissingLease, age int64) {
	l := t.leases.get(u.Lease)
	if l == nil {
		return
	}
	a := t.agents.get(l.Host)
	if a == nil || a.Silent {
		return // see applySilence
	}
	limit := t.settings.LeaseUnstartedMS
	if l.Begun {
		limit = t.settings.LeaseUnnamedMS
	}
	unnamed := min(u.MissingMS, age, t.UptimeMS()-a.RegisteredUptime, t.UptimeMS()-l.AcquiredUptimeMS)
	if unnamed < limit {
		return
	}
	t.loseLease(l, ending{end: model.EndSupervisorDied, reason: NotReported, origin: model.OriginAgent, webhook: model.WebhookLeaseExpired}, quarantine(model.ReasonLeaseExpired, "lease "+model.LeaseID(l.Number)+": "+NotReported))
}

// requeueUnordered returns a job to the queue if its order was never written to a session and its
// host has become silent. Otherwise a dead host would lose queued jobs. A job that is being killed
// ends instead. A job inside a hold ends when the hold returns to the queue, which is possible only
// if no order for a job of the lease was written.
func (t *txn) requeueUnordered(number uint64, unordered []uint64) {
	j := t.jobs.get(number)
	if j == nil || j.State != model.JobAssigned || j.PlacedTerm != t.meta.Term {
		return
	}
	l := t.mustLease(j.Lease)
	a := t.agents.get(l.Host)
	switch {
	case l.Begun || a == nil || !a.Silent:
	case j.KillRequested:
		t.endJob(j, ending{end: j.KillCause.End(), reason: j.KillBy, origin: model.OriginUser})
		t.leaveLease(l, number, updateState)
	case j.Kind == model.KindCopy:
		t.endJob(j, ending{end: model.EndKilled, reason: "no contact with its host", origin: model.OriginHost})
		t.leaveLease(l, number, updateState)
	case j.FilesHost != "": // it cannot start elsewhere
	case j.Rank > 0: // it is ordered only after rank 0 has started, and returns with that
	case t.meta.Feature >= command.LevelRequeue && t.endedElsewhere(j): // that host has reported it without an order
	case j.Hold == 0 && noneOrdered(l, unordered):
		for _, each := range slices.Backward(t.Ranks(j)) {
			t.endInside(each)
			t.requeue(each)
		}
	}
}

// applySessionSilence ends a job whose client has been silent for the length of its session. This
// includes queued jobs, which would otherwise occupy a device that no client uses. A hold shows a
// warning after half of the time. Silence counts from the start of the epoch or the submission, and
// no job ends during the holdoff.
func (t *txn) applySessionSilence(s command.SessionSilence, age int64, holdoffOver bool) {
	j := t.jobs.get(s.Job)
	if !hasSession(j) || j.KillRequested {
		return
	}
	if s.SilenceMS <= 0 {
		if j.SessionSilent {
			t.markSilent(j, false)
		}
		return
	}
	silence, bound := min(s.SilenceMS, age, t.UptimeMS()-j.QueuedUptimeMS), j.SessionS*secondMS
	if silence >= bound/2 && !j.SessionSilent && !j.SessionQueue {
		j = t.markSilent(j, true)
	}
	if silence >= bound && holdoffOver {
		// detached is true here because killJob checks itself what sweeps have reported about the
		// host.
		t.killJob(j, "no contact with its client for "+model.Seconds(silence/secondMS), model.KillSilentClient, true)
	}
}

// markSilent records that the client of a hold is silent, or in contact again.
func (t *txn) markSilent(j *model.Job, silent bool) *model.Job {
	row := *j
	row.SessionSilent = silent
	kind := command.EventHoldContact
	w := model.Webhook{Kind: model.WebhookSessionContact, Device: j.Device(), Job: j.Number, Reason: "contact with its client again"}
	if silent {
		kind, w.Kind = command.EventHoldSilent, model.WebhookSessionSilent
		w.Reason = "no contact with its client for half of the " + model.Seconds(j.SessionS) + " after which the hold ends"
	}
	t.emit(command.Event{Kind: kind, Job: j.Number, Host: j.Host})
	t.addWebhook(w)
	return t.putJob(row)
}
