package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/defect"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/scheduler"
)

// reporter rejects a report that is not from the registered agent instance of the host.
func (t *txn) reporter(host, instance string) outcome {
	switch a := t.agents.get(host); {
	case a == nil:
		return reject(command.UnknownAgent, "host %q is not registered; register it first", short(host))
	case a.Instance != instance:
		return reject(command.StaleInstance, "a newer agent process of %q has registered; stop this one", short(host))
	}
	return outcome{}
}

// reported returns the job that a host reports about, or a rejection. A report must name the latest
// lease of the job.
func (t *txn) reported(ref model.JobRef, host, instance string) (*model.Job, outcome) {
	if a := t.reporter(host, instance); a.Code != command.OK {
		return nil, a
	}
	j := t.jobs.get(ref.Job)
	if j == nil {
		return nil, reject(command.NotFound, "job %s no longer exists; delete its record", model.JobID(ref.Job))
	}
	if j.Lease == 0 || j.Lease != ref.Lease || j.Host != host {
		return nil, reject(command.StaleLease, "job %s does not have lease %s; kill the processes of that lease", j.ID(), model.LeaseID(ref.Lease))
	}
	return j, outcome{}
}

// jobStart records that the process of a job is running.
func (t *txn) jobStart(b *command.JobStart) outcome {
	j, a := t.reported(b.JobRef, b.Host, b.Instance)
	if j == nil {
		return a
	}
	if j.State.Terminal() {
		a := reject(command.AlreadyEnded, "job %s has ended (%s); kill its processes", j.ID(), j.State)
		a.jobs = []uint64{j.Number}
		return a
	}
	t.recordContact(b.Host)
	if j.State == model.JobAssigned {
		t.begin(t.mustLease(j.Lease))
		row := *j
		row.State, row.StartedAtMS, row.StartUptimeMS = model.JobRunning, t.NowMS(), max(t.UptimeMS(), 1)
		setDirectory(&row, b.Directory)
		t.setUsedImage(&row, b.UsedImage)
		setCredential(&row, b.TokenHash)
		t.beginRun(&row, b.Prepared)
		if row.Hosts > 1 && row.Rank == 0 {
			row.MasterAddress, row.MasterPort = clip(b.MasterAddress), b.MasterPort
		}
		t.putJob(row)
		t.emit(command.Event{Kind: command.EventJobStarted, Job: j.Number, Lease: j.Lease, Host: j.Host})
		t.notifyStart(j)
		t.noteStart(j)
		t.killInOtherImage(t.mustJob(j.Number))
	}
	return outcome{jobs: []uint64{j.Number}}
}

// begin records that a job of the lease has started.
func (t *txn) begin(l *model.Lease) {
	if l.Begun {
		return
	}
	row := *l
	row.Begun = true
	t.leases.put(row)
	if l.Fetches && t.mustJob(l.Jobs[0]).KillRequested { // its grace time counts, not its limit
		return
	}
	t.delayEnd(&row, t.UptimeMS()-l.AcquiredUptimeMS-scheduler.StartAllowanceMS-t.spareMS(l))
}

// maxOutputDigest leaves room for a longer digest than SHA-256.
const maxOutputDigest = 64

// jobFinish stores the result of a job and frees its devices, which the same entry can give to
// queued jobs.
func (t *txn) jobFinish(b *command.JobFinish) outcome {
	j, a := t.reported(b.JobRef, b.Host, b.Instance)
	if j == nil {
		return a
	}
	if !b.End.Known() {
		return reject(command.BadRequest, "unknown kind of end; upgrade the controllers, then report it again")
	}
	if len(b.OutputDigest) > maxOutputDigest {
		return reject(command.BadRequest, "the digest of the output is longer than %d bytes", maxOutputDigest)
	}
	if j.State.Terminal() {
		return t.addLateResult(j, b)
	}
	t.recordContact(b.Host)
	if t.returnedInLost(j, b) {
		return t.finishReturned(j, b)
	}
	if b.Shutdown && t.shutdownDecides(j) {
		j = t.stopForShutdown(j)
	}
	l := t.mustLease(j.Lease)
	ranMS := t.NowMS() - cmp.Or(j.StartedAtMS, l.AcquiredAtMS)
	e := endingOf(b, j)
	e.reason, e.refusal = t.withHost(e.reason, b, j), t.refusalIn(b, j)
	if b.FetchFault != nil && b.End == model.EndStartFailed && j.State == model.JobAssigned {
		e.unfetched = t.recordFetchFault(j, b.FetchFault) && t.canMove(j)
		j = t.mustJob(j.Number)
	}
	if t.stoppedByLost(j, e) {
		j, e = t.completeLostStop(j, e)
	}
	if b.End == model.EndSupervisorDied && t.meta.Feature >= levelRetry {
		e.inputRead = j.Stdio != model.StdioLogs // the host has no record of it
	}
	if defect.Exit && j.Number%3 == 0 {
		e.code = nil
	}
	if b.WasReady {
		t.noteWasReady(j)
		t.discountUnready(j, b.UnreadyMS)
	}
	row := *t.endJob(t.withUnreportedRun(j, b), e)
	if defect.Digest {
		row.FinishedAtMS += defect.Noise
	}
	if row.StartedAtMS == 0 && b.End != model.EndStartFailed {
		row.StartedAtMS = t.NowMS() // it ran, but the report of its start has not arrived
	}
	row.ProgramMissing, row.GPU, row.Background = b.ProgramMissing, b.GPU, clip(b.Background)
	row.Used, row.CredentialHash = boundedUse(b.Used, len(row.Devices)), nil
	if b.OutsideModel.Valid() && b.OutsideModel.Host == b.Host {
		row.OutsideModel = b.OutsideModel
	}
	setDirectory(&row, b.Directory)
	t.setUsedImage(&row, b.UsedImage)
	setOutput(&row, b)
	t.noteResult(t.putJob(row), b)
	if len(l.Jobs) > 1 {
		t.begin(l) // the host has reported the job, and the lease continues
		l = t.mustLease(row.Lease)
	}
	t.finished = t.inheritanceOf(j)
	endByMS, handOverAtMS := t.endBy(&row), t.handOverAtMS(j)
	t.leaveLease(l, row.Number, func(t *txn, d *model.Device) {
		updateState(t, d)
		if d.Lease == 0 && d.ClaimedBy == 0 {
			d.HandOverAtMS = handOverAtMS
		}
		t.addSharedFaults(d, faultsOf(d, b, &row)...)
		if t.mayHaveLeftProcesses(j, b) {
			quarantine(model.ReasonRegistration, "job "+j.ID()+": "+e.reason)(t, d)
		}
		byHost := t.meta.Feature >= levelBlame && row.Origin == model.OriginHost && row.State != model.JobSucceeded
		// d can belong to the job's hold without being one of the devices that the job used.
		if slices.Contains(row.Devices, d.ID) && !byHost && !b.DiskFull && !d.IsSlot() {
			t.updateSuspect(d, &row, ranMS)
		}
	})
	t.handOver(j)
	t.keep(&row, b, endByMS)
	return outcome{jobs: []uint64{j.Number}}
}

// mayHaveLeftProcesses reports whether an agent has lost an assigned job that it may have started. For a running
// job, its registration has already put the devices in quarantine; see undelivered.
func (t *txn) mayHaveLeftProcesses(j *model.Job, b *command.JobFinish) bool {
	lost := b.End == model.EndSupervisorDied && b.Origin == model.OriginAgent
	return lost && j.State == model.JobAssigned && t.meta.Feature >= command.LevelResults
}

// A device is suspect after quick failures of jobs from this many submits in a row. Otherwise it
// would run one job after the other while healthy devices are busy. It is then paused for the user
// whose job has failed, and again after each further quick failure; see pauseAfterFailure.
const (
	suspectAfter   = 3
	quickFailureMS = 30 * secondMS // importing torch and failing at the first CUDA call takes about 10 s
	suspectPauseMS = 5 * minuteMS  // the cost of a false alarm, and the interval at which a bad device fails a job
)

// cannotRunAfterSetup reports whether the program of a job with a set-up is missing or not executable. Such a
// job has started by then, so it exits as a shell does.
func cannotRunAfterSetup(j *model.Job) bool {
	const notExecutable, notFound = 126, 127
	return j.Setup != "" && j.ExitCode != nil && (*j.ExitCode == notExecutable || *j.ExitCode == notFound)
}

// updateSuspect updates whether a device is suspect when a job ends. ranMS is in cluster time,
// because uptime does not include the time without a leader, in which the job also ran.
func (t *txn) updateSuspect(d *model.Device, j *model.Job, ranMS int64) {
	if j.State == model.JobSucceeded && j.Kind == model.KindJob {
		clearSuspect(d)
		return
	}
	quick := ranMS < quickFailureMS
	if j.StartedAtMS == 0 { // it could not start; that is no sign of a bad device if the program is missing
		quick = j.Origin != model.OriginJob
	}
	if !quick || j.State != model.JobFailed || j.Kind != model.KindJob || j.Hold != 0 || j.KillRequested {
		return
	}
	if j.SetupFailed || cannotRunAfterSetup(j) { // its program has never used the device
		return
	}
	if j.End == model.EndOutOfMemory && d.IsPart() { // it asked for too little
		return
	}
	if j.Takeover != nil { // its owner corrects a program whose first failure has counted
		return
	}
	if d.Suspect != "" {
		added := t.addFailedUser(d, j.Submitter)
		t.pauseAfterFailure(d, j, added)
		return
	}
	submit := t.failedSubmit(j, d.ID)
	if j.Serves != nil {
		submit = t.earlierFailure(j, d)
	}
	if slices.Contains(d.QuickFailures, submit) {
		return
	}
	d.QuickFailures = append(slices.Clone(d.QuickFailures), submit)
	if len(d.QuickFailures) < suspectAfter {
		return
	}
	for _, number := range d.QuickFailures {
		if failed := t.jobs.get(number); failed != nil {
			t.addFailedUser(d, failed.Submitter)
		}
	}
	if len(d.FailedUsers) < model.SuspectUsers { // the others have failed before the device was suspect
		d.FailedUsers = nil
		t.addFailedUser(d, j.Submitter)
	}
	d.QuickFailures = nil
	t.pauseAfterFailure(d, j, true)
	d.Suspect = fmt.Sprintf("%d quick failures in a row, last %s", suspectAfter, j.ID())
	if j.ExitCode != nil && j.StartedAtMS != 0 {
		d.Suspect += fmt.Sprintf(" with exit code %d", *j.ExitCode)
	}
}

// addFailedUser makes the pauses of a device apply to a user, and reports whether the row has changed.
func (t *txn) addFailedUser(d *model.Device, user string) bool {
	if t.meta.Feature < levelPause || len(d.FailedUsers) == model.SuspectUsers || slices.Contains(d.FailedUsers, user) {
		return false
	}
	d.FailedUsers = append(slices.Clone(d.FailedUsers), user)
	return true
}

// clearSuspect resets the counter of quick failures and ends that a device is suspect.
func clearSuspect(d *model.Device) {
	d.QuickFailures, d.FailedUsers, d.Suspect, d.PauseEndUptimeMS = nil, nil, "", 0
	d.SparedUsers = nil
}

// endPauses ends the pause of suspect devices when its time is over.
func (t *txn) endPauses() {
	for _, d := range t.Devices() {
		if d.PauseEndUptimeMS != 0 && d.PauseEndUptimeMS <= t.UptimeMS() {
			row := *d
			row.PauseEndUptimeMS = 0
			t.putDevice(row)
		}
	}
}

// endingOf translates the report of a host.
func endingOf(b *command.JobFinish, j *model.Job) ending {
	e := ending{end: b.End, reason: clip(b.Reason), origin: originOf(b.Origin), code: b.ExitCode, signal: b.Signal, inputRead: b.InputRead}
	e.reported, e.warned = true, b.Warned
	e.setupFailed = b.SetupFailed
	switch b.End {
	case model.EndKilled: // the host receives only some of the causes
		if j.KillRequested {
			e.end = j.KillCause.End()
		}
		if e.reason == "" {
			e.reason = j.KillBy
		}
	case model.EndTimedOut, model.EndIdle:
		if j.Kind == model.KindJob {
			e.webhook = model.WebhookWatchdogTrip
		}
	case model.EndStartFailed:
		code := int32(-1)
		e.code = &code
	case model.EndSupervisorDied:
		if e.code = nil; e.origin == model.OriginHost {
			e.end = model.EndHostLost
		}
		if e.reason == "" {
			e.reason = "supervisor_died"
		}
	}
	return e
}

func originOf(o model.Origin) model.Origin {
	if o <= model.OriginUser {
		return o
	}
	return model.OriginAgent
}

func setOutput(j *model.Job, b *command.JobFinish) {
	if !b.OutputKnown {
		j.Output = model.OutputPartial
		return
	}
	j.OutputKnown, j.OutputLength, j.OutputDigest = true, b.OutputLength, b.OutputDigest
	j.Output = model.OutputStored
	if b.OutputGap {
		j.Output = model.OutputPartial
	}
}

// addLateResult adds details to a job that has already ended: its exit code and its output, once
// each. It does not change the state or known details. The code of the rejection tells the host
// that the report was processed.
func (t *txn) addLateResult(j *model.Job, b *command.JobFinish) outcome {
	row, news := *j, false
	if b.ExitCode != nil && b.End != model.EndSupervisorDied && j.ExitCode == nil && j.LateExitCode == nil {
		row.LateExitCode, news = b.ExitCode, true
	}
	if b.OutputKnown && !j.OutputKnown {
		setOutput(&row, b)
		news = true
	}
	if news {
		t.putJob(row)
		t.emit(command.Event{Kind: command.EventJobLateResult, Job: j.Number, Host: j.Host})
	}
	t.resumeUpload(t.mustJob(j.Number))
	for _, d := range t.DevicesOn(b.Host) { // another job may have them by now; the quarantine lasts beyond it
		if faults := append(faultsOf(d, b, j), t.faultsOfSuperseded(d, b, j)...); len(faults) > 0 {
			row := *t.mustDevice(d.ID)
			t.addSharedFaults(&row, faults...)
			t.putDevice(row)
		}
	}
	a := reject(command.AlreadyEnded, "job %s had already ended (%s); missing details were added", j.ID(), j.State)
	a.jobs = []uint64{j.Number}
	return a
}

// jobKill cancels a queued job, and orders the host to kill a placed one. If the job was retained
// on a host that is written off, it ends here, and the flag stays in case the host returns. A kill
// of a hold includes the jobs inside.
func (t *txn) jobKill(b *command.JobKill) outcome {
	if err := model.CheckKillReason(b.Reason); err != nil {
		return reject(command.BadRequest, "%v", err)
	}
	if b.Array {
		return t.arrayKill(b)
	}
	j, a := t.owned(b.Job, b.By, b.Identity, b.Admin)
	if j == nil {
		return a
	}
	if left := t.LiveInside(j.Number); j.State.Terminal() && len(left) > 0 {
		return reject(command.NotCancellable, "%s %s has ended (%s), and the jobs inside (%s) are ending; wait for them", j.Kind, j.ID(), j.State, jobList(left))
	}
	if j.State.Terminal() && j.Serves != nil {
		return reject(command.NotCancellable, "job %s has already ended (%s)", j.ID(), j.State).
			with(suggest.RC("Stop its service", "service", "stop", j.Serves.Service))
	}
	if j.State.Terminal() {
		return reject(command.NotCancellable, "job %s has already ended (%s)", j.ID(), j.State)
	}
	return t.killOnRequest(j, killReason("killed", j, b.By, b.Admin)+quotedReason(b.Reason), b)
}

// killOnRequest is killJob for the command of a user.
func (t *txn) killOnRequest(j *model.Job, by string, b *command.JobKill) outcome {
	before := t.Ranks(j)
	result := t.killJob(j, by, model.KillByUser, b.Detached)
	if !b.Interrupt || j.Kind != model.KindJob || j.Serves != nil {
		return result
	}
	for _, was := range before {
		if row := *t.mustJob(was.Number); row.State.Active() && (!was.KillRequested || hasGraceTime(was) || t.borrowsGraceTime(was)) {
			row.Interrupted = true
			t.putJob(row)
		}
	}
	return result
}

// hasGraceTime reports whether a job that is being killed gets time to save its work.
func hasGraceTime(j *model.Job) bool { return stopping(j) || j.SavesForDrain() || j.Interrupted }

// killJob ends a queued job at once, and a placed one through its host.
func (t *txn) killJob(j *model.Job, by string, cause model.KillCause, detached bool) outcome {
	a := outcome{jobs: []uint64{j.Number}}
	if cause.ByUser() {
		t.stopWithJob(j, by)
	}
	if j.State == model.JobQueued {
		e := ending{end: model.EndCancelled, reason: by, origin: model.OriginUser}
		if j.StartByMS != 0 && j.StartByMS <= t.UptimeMS()+deadlineSlackMS {
			e = t.tooLate(j)
		}
		t.endJob(j, e)
		a.Kill = command.KillCancelled
		return a
	}
	j = t.killRanks(j, by, cause)
	a.Kill = command.KillOrdered
	if detached && t.settings.RetainDisconnected && t.outOfReach(j.Host) && t.agents.get(j.Host).WrittenOff {
		t.endWithoutHost(j, j.KillBy, "ended")
		a.Kill = command.KillFinalized
	}
	return a
}

// outOfReach reports whether the host is silent, as reported in this epoch, and the holdoff is
// over.
func (t *txn) outOfReach(host string) bool {
	a := t.agents.get(host)
	return a != nil && a.Silent && t.epochAgeMS() >= t.settings.HoldoffMS
}

// epochAgeMS returns the uptime since the start of the epoch.
func (t *txn) epochAgeMS() int64 { return (t.meta.Uptime - t.meta.EpochUptime) / nsPerMS }

// endLate ends the queued jobs whose deadline to start has passed. It runs before the scheduler, so
// that no such job is placed: its client has reported a timeout.
func (t *txn) endLate() {
	for {
		first, ok := t.byStart.tree.Min()
		if !ok || first.At > max(t.UptimeMS(), 1) {
			return
		}
		j := t.mustJob(first.Number)
		t.endJob(j, t.tooLate(j))
	}
}

// deadlineSlackMS is how much earlier than the deadline a client cancels its job because of it: its
// clock has started before the submit arrived.
const deadlineSlackMS = secondMS

// tooLate returns the end of a queued job at its deadline to start.
func (t *txn) tooLate(j *model.Job) ending {
	reason := "not started in time"
	if waitedS := (t.NowMS() - j.SubmittedAtMS + secondMS/2) / secondMS; waitedS > 0 {
		reason = "not started within " + model.Seconds(waitedS)
	}
	return ending{end: model.EndQueueTimeout, reason: reason, origin: model.OriginUser}
}

// passOutage moves the deadlines of jobs and drains forward by the time between two epochs, which
// uptime does not include.
func (t *txn) passOutage(ms int64) {
	if ms <= 0 {
		return
	}
	waiting := t.jobsAt(&t.byState, int64(model.JobAssigned))
	for _, k := range t.byStart.tree.Items() {
		waiting = append(waiting, t.mustJob(k.Number))
	}
	for _, j := range waiting {
		if j.StartByMS != 0 {
			row := *j
			row.StartByMS = max(j.StartByMS-ms, 1)
			t.putJob(row)
		}
	}
	for _, a := range t.Agents() {
		if a.DrainEndUptimeMS != 0 {
			row := *a
			row.DrainEndUptimeMS = max(a.DrainEndUptimeMS-ms, 1)
			t.agents.put(row)
		}
	}
}
