package fsm

import (
	"slices"
	"strconv"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// leaseRelease ends a lease like a kill or, with force, without the host if that is out of contact.
// In that case the device stays in quarantine, because processes may still run there. If the job is
// a hold that has ended, force ends the jobs that are still active inside.
func (t *txn) leaseRelease(b *command.LeaseRelease) outcome {
	j, a := t.owned(b.Job, b.By, b.Identity, b.Admin)
	if j == nil {
		return a
	}
	if hold := t.KeptHold(j); hold != nil {
		j = hold
	}
	if j.State.Terminal() {
		return t.releaseRest(j, b)
	}
	if !b.Force || j.State == model.JobQueued {
		return t.killJob(j, killReason("released", j, b.By, b.Admin), model.KillRelease, b.Detached)
	}
	if !b.Admin {
		return reject(command.NotJobOwner, "only an administrator can use force; release it without").with(steps.ShowSelf)
	}
	if !b.Detached || !t.outOfReach(j.Host) {
		return reject(command.NotReleasable, "the host of %s is in contact, or has not been silent for long enough; release it without force", j.ID())
	}
	by := killReason("released by force", j, b.By, b.Admin)
	t.endWithoutHost(t.killRanks(j, by, model.KillRelease), by, "released")
	return outcome{Result: command.Result{Kill: command.KillFinalized}, jobs: []uint64{j.Number}}
}

// releaseRest releases the jobs that are still active inside a hold that has ended. They are
// already being killed; without their host only force ends them.
func (t *txn) releaseRest(j *model.Job, b *command.LeaseRelease) outcome {
	left := t.LiveInside(j.Number)
	switch {
	case len(left) == 0:
		return reject(command.NotReleasable, "job %s has already ended (%s)", j.ID(), j.State)
	case !b.Force:
		return reject(command.NotReleasable, "%s %s has ended (%s), and the jobs inside (%s) are ending; wait for them or, if the host is down, have an administrator release %s with force", j.Kind, j.ID(), j.State, jobList(left), j.ID())
	case !b.Admin:
		return reject(command.NotJobOwner, "only an administrator can use force; the jobs inside %s are already ending", j.ID()).
			with(steps.ShowSelf)
	case !b.Detached || !t.outOfReach(j.Host):
		return reject(command.NotReleasable, "the host of %s is in contact, or has not been silent for long enough, and the jobs inside (%s) are ending; wait for them", j.ID(), jobList(left))
	}
	by := killReason("released by force", j, b.By, b.Admin)
	for _, each := range slices.Backward(left) {
		t.endWithoutHost(each, by, "released")
	}
	return outcome{Result: command.Result{Kill: command.KillFinalized}, jobs: []uint64{j.Number}}
}

// jobList lists the first few jobs for a message.
func jobList(rows []*model.Job) string {
	const most = 5
	var names []string
	for _, j := range rows[:min(len(rows), most)] {
		names = append(names, j.ID())
	}
	list := strings.Join(names, ", ")
	if more := len(rows) - most; more > 0 {
		list += " and " + strconv.Itoa(more) + " more"
	}
	return list
}

// owned returns a job that the caller may kill or extend, or a rejection.
func (t *txn) owned(number uint64, by, identity string, admin bool) (*model.Job, outcome) {
	j := t.jobs.get(number)
	if j == nil {
		return nil, t.notFound("job", model.JobID(number), steps.ListJobs)
	}
	if !admin && !j.OwnedBy(identity, by) {
		return nil, reject(command.NotJobOwner, "%s", NotOwnerAs(j, identity, by)).with(steps.ShowSelf, steps.ListOwnJobs)
	}
	if badName(by) { // it is stored in the row
		return nil, reject(command.BadRequest, submitterTooLong)
	}
	return j, outcome{}
}

// NotOwnerAs returns the message for a caller who does not own a job. by is the caller's submitter
// name, and can be empty.
func NotOwnerAs(j *model.Job, identity, by string) string {
	if identity != j.Identity && by == j.Submitter {
		return "job " + j.ID() + " was submitted by " + j.Submitter + " with another token; use that token, or ask an administrator"
	}
	text := "job " + j.ID() + " belongs to " + j.Submitter
	if advice := OwnerAdvice(j, identity, by); advice != "" {
		return text + advice + ", else ask them or an administrator"
	}
	return text + "; ask " + j.Submitter + " or an administrator"
}

// OwnerAdvice returns a suffix for a rejection message that tells the caller how to act as the
// job's owner. The suffix starts with "; ". It is "" if the caller is known to be somebody else.
func OwnerAdvice(j *model.Job, identity, by string) string {
	switch {
	case identity == j.Identity:
		return "; if that is you, use --as " + textfmt.ShellWord(j.Submitter)
	case by == j.Submitter, j.Account() == "": // with a shared token, anyone may have chosen the name
		return "; if that is you, use the token that submitted it"
	}
	return ""
}

// killReason returns the end reason of a job that a user has ended.
func killReason(verb string, j *model.Job, by string, admin bool) string {
	return verb + " by " + killerName(j, by, admin)
}

// killerName returns who has requested to stop a job, for display.
func killerName(j *model.Job, by string, admin bool) string {
	switch {
	case by == j.Submitter || by == "" && !admin:
		return j.Submitter
	case by == "":
		return "admin override"
	}
	return "admin override (as " + by + ")"
}

// quotedReason returns what follows killReason if the user has given a reason. The quotes separate it
// from the findings of the host. strconv.Quote would depend on the Unicode version of the build.
func quotedReason(reason string) string {
	if reason == "" {
		return ""
	}
	return `: "` + reason + `"`
}

// flagKill records that a placed job is being killed, and with a hold the jobs inside it. The first
// reason is kept, unless it would let the job return to the queue.
func (t *txn) flagKill(j *model.Job, by string, cause model.KillCause) *model.Job {
	// A user also ends a job that would be retried after its current end.
	overrides := cause.ByUser() && !j.KillCause.ByUser() && (j.RetriesUsed() < j.Retries || t.rankRefused(j))
	if !j.KillRequested || overrides || t.endsStop(j, cause) {
		row := *j
		row.KillRequested, row.KillBy, row.KillCause = true, by, cause
		row.Interrupted = false
		j = t.putJob(row)
	}
	t.emit(command.Event{Kind: command.EventKillRequested, Job: j.Number, Lease: j.Lease, Host: j.Host})
	t.killInside(t.mustLease(j.Lease), j.Number)
	return j
}

// borrowsGraceTime reports whether a job has the time of the job that it runs inside, or that has started it.
func (t *txn) borrowsGraceTime(j *model.Job) bool {
	if j.KillCause != model.KillWithHold {
		return false
	}
	outer, starter := t.jobs.get(j.Hold), t.jobs.get(j.StartedBy)
	return outer != nil && hasGraceTime(outer) || starter != nil && starter.Interrupted
}

// endsStop reports whether a kill replaces the stop or interrupt of a job, or for a job inside, the time that it gets
// from the stop of the outer one. A request to requeue also replaces the end by a drain.
func (t *txn) endsStop(j *model.Job, cause model.KillCause) bool {
	if j.KillCause == model.KillWithHold && cause.ByUser() {
		return t.borrowsGraceTime(j)
	}
	if j.Interrupted {
		return cause.ByUser()
	}
	if j.SavesForDrain() {
		return cause != model.KillDrained
	}
	return stopping(j) && !cause.Returns()
}

// leaseExtend increases the maximum runtime of a job, up to the ceiling of its devices. It never
// reduces it. It also restarts the measurement of idle GPUs.
func (t *txn) leaseExtend(b *command.LeaseExtend) outcome {
	j, a := t.owned(b.Job, b.By, b.Identity, b.Admin)
	if j == nil {
		return a
	}
	if a := t.checkForeignExtension(j); a.Code != command.OK {
		return a
	}
	switch {
	case j.State.Terminal():
		return reject(command.NotExtendable, "job %s has already ended (%s); submit it again", j.ID(), j.State)
	case t.PreemptedFor(j) != nil && (!j.KillRequested || j.KillCause == model.KillPreempted):
		return t.refuseVictim(j)
	case j.KillRequested:
		return reject(command.NotExtendable, "job %s is ending (%s); submit it again", j.ID(), j.KillBy)
	case b.KeepLimit:
		return t.keepIdle(j)
	case j.State == model.JobQueued && !j.RuntimeRequested:
		return reject(command.NotExtendable, "job %s already has the maximum runtime that its device allows", j.ID())
	case j.MaxRuntimeS == 0:
		return reject(command.NotExtendable, "job %s has no time limit", j.ID())
	case b.MaxRuntimeS <= j.MaxRuntimeS:
		return reject(command.NotExtendable, "job %s already has a time limit of %s, which cannot be reduced; request more", j.ID(), model.Seconds(j.MaxRuntimeS))
	case b.MaxRuntimeS > maxRuntimeS:
		return reject(command.BadRequest, "the maximum runtime must be at most 3650d")
	}
	// Without a limit of its own, the job has another one on each host.
	ranks := slices.DeleteFunc(t.Ranks(j), func(each *model.Job) bool {
		return each.State.Terminal() || each.MaxRuntimeS == 0 || each.MaxRuntimeS >= b.MaxRuntimeS
	})
	for _, each := range ranks {
		if a := t.checkExtension(each, b); a.Code != command.OK {
			return a
		}
	}
	for _, each := range ranks {
		byMS := (b.MaxRuntimeS - each.MaxRuntimeS) * secondMS
		row := *each
		row.MaxRuntimeS, row.RuntimeRequested = b.MaxRuntimeS, true
		t.putJob(row)
		if l := t.leases.get(row.Lease); l != nil && row.Hold == 0 && row.HeldAfter == 0 {
			t.delayEnd(l, byMS)
		}
		t.emit(command.Event{Kind: command.EventJobExtended, Job: row.Number, Lease: row.Lease, Host: row.Host})
	}
	if t.settings.IdleAfterMS != 0 {
		t.restartIdle(j.Number)
	}
	return outcome{jobs: []uint64{j.Number}}
}

// checkExtension rejects a longer runtime that the devices of a job do not allow, or that would delay
// the reservation.
func (t *txn) checkExtension(j *model.Job, b *command.LeaseExtend) outcome {
	if a := t.tolerated(j, b.MaxRuntimeS); a.Code != command.OK {
		return a
	}
	if a := t.checkKeptExtension(j, b.MaxRuntimeS); a.Code != command.OK || j.HeldAfter != 0 { // see freeBy
		return a
	}
	r := t.reservation
	if r == nil || b.Admin || j.Hold != 0 || t.isStoppable(j) && t.vacatesInTime(r, j) || !slices.ContainsFunc(j.Devices, func(id string) bool { return slices.Contains(r.Devices, id) }) {
		return outcome{}
	}
	untilMS := r.UntilMS
	if untilMS == 0 {
		// Only jobs that started after the reservation were allowed to use it for a limited time. An earlier command
		// of this entry may have deleted its job.
		large := t.jobs.get(r.Job)
		if t.meta.Feature < levelFill || large == nil || beganBefore(t.mustLease(j.Lease), large) {
			return outcome{}
		}
		untilMS = t.UptimeMS() + scheduler.OccupationMS(scheduler.FillS) // as when the job started
	}
	if leftMS := untilMS - t.mustDevice(j.Devices[0]).FreeByMS; (b.MaxRuntimeS-j.MaxRuntimeS)*secondMS > leftMS {
		return reject(command.NotExtendable, "job %s, which needs several devices, would start later; %sask an administrator to extend", model.JobID(r.Job), lessOr(leftMS/secondMS))
	}
	return outcome{}
}

// beganBefore reports whether a lease began before a job competed for devices: before its submit, or while it
// waited at a gate.
func beganBefore(l *model.Lease, j *model.Job) bool {
	return l.AcquiredUptimeMS < j.QueuedUptimeMS || j.QueuedAtMS > j.SubmittedAtMS && l.AcquiredAtMS < j.QueuedAtMS
}

// tolerated rejects a runtime that the devices of a job do not allow. For a queued job, it is enough
// that as many matching devices as it needs allow it.
func (t *txn) tolerated(j *model.Job, runtimeS int64) outcome {
	devices := j.Devices
	if j.State == model.JobQueued && j.Pinned != "" {
		devices = j.PinnedDevices()
	}
	if len(devices) > 0 {
		return t.checkRuntime(devices, runtimeS)
	}
	if a := t.checkSelector(j.Selector, runtimeS); a.Code != command.OK {
		return a
	}
	s := j.JobSpec
	s.MaxRuntimeS = runtimeS
	if a := t.checkSet(&s); a.Code != command.OK {
		return a
	}
	if t.checkAccess(&j.JobSpec, j.Identity).Code != command.OK { // the runtime is not the cause
		return outcome{}
	}
	return t.checkAccess(&s, j.Identity)
}
