package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/scheduler"
)

// This file implements --keep. A failed job's devices pass to a hold for its owner, and then to the
// job that reruns it (a takeover). Each successor has its own lease and obtains the devices through
// a claim, because the previous lease can outlast the current entry.
//
// The hold inherits the failed job's Device.FreeByMS even though the hold expires sooner. The rerun
// may use all of that time, which would delay a reservation that relied on the hold's expiry.

// minKeepS is how much of a failed job's time limit must remain for its devices to be kept. A
// shorter hold would expire before anyone could use it.
const minKeepS = 10

// MaxKeptHolds limits each user's --keep holds, from feature level 4. People debug one failure at a
// time, and a script that submits failing jobs must not tie up every device.
const MaxKeptHolds = 2

// checkKeep rejects a --keep duration above the max_keep_ms setting.
func (t *txn) checkKeep(s *model.JobSpec) outcome {
	switch mostS := t.settings.MaxKeep() / secondMS; {
	case s.KeepS <= mostS:
		return outcome{}
	case mostS == 0:
		return reject(command.BadRequest, "this cluster keeps no devices after a failure (max_keep_ms is 0); omit keep")
	default:
		return reject(command.BadRequest, "devices are kept for at most %s (max_keep_ms); request that or less", model.Seconds(mostS))
	}
}

// checkKeepInArray rejects an array in which any job sets KeepS.
func checkKeepInArray(b *command.JobEnqueue) outcome {
	if (b.HasTemplate() || len(b.Jobs) > 1) && slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return s.KeepS != 0 }) {
		return reject(command.BadRequest, "the jobs of an array cannot keep their devices; omit keep, or submit a single job")
	}
	return outcome{}
}

// programFailed reports whether a job failed because of its own program, which the owner can fix.
func programFailed(j *model.Job, b *command.JobFinish) bool {
	return j.State == model.JobFailed && j.Origin == model.OriginJob && !j.KillRequested && !b.Warned
}

// endBy returns the Job.EndByMS that j's successors inherit, or 0 if j does not use --keep. j must
// still hold its lease.
func (t *txn) endBy(j *model.Job) int64 {
	if j.KeepS == 0 {
		return 0
	}
	return t.limitEndMS(j)
}

// limitEndMS returns the uptime at which j's time limit expires, or 0 if there is none. j must
// still hold its lease.
func (t *txn) limitEndMS(j *model.Job) int64 {
	freeByMS := t.mustDevice(j.Devices[0]).FreeByMS
	if freeByMS == 0 {
		return 0
	}
	endMS := freeByMS - scheduler.OccupationMS(0)
	switch {
	case j.StartedAtMS == 0:
	case j.PlacedTerm == t.meta.Term: // within an epoch, only a corrected clock leaves a gap
		endMS = min(endMS, t.uptimeAt(t.TimeAfter(j.StartedAtMS, j.MaxRuntimeS*secondMS)))
	default: // include gaps, because the job kept running while there was no leader
		endMS = min(endMS, t.uptimeAt(j.StartedAtMS+j.MaxRuntimeS*secondMS))
	}
	if j.EndByMS != 0 {
		endMS = min(endMS, j.EndByMS)
	}
	return max(endMS, 1)
}

// keptUntilMS returns the Device.FreeByMS that j inherits from the failed job, or 0 if unlimited.
func keptUntilMS(j *model.Job) int64 {
	if j.EndByMS == 0 {
		return 0
	}
	return j.EndByMS + scheduler.OccupationMS(0)
}

// longestLimitS returns the longest time limit that respects j.EndByMS if j is placed at the uptime
// placedMS. The result can be negative.
func longestLimitS(j *model.Job, placedMS int64) int64 {
	return (keptUntilMS(j) - placedMS - occupationMS(&model.Job{JobSpec: model.JobSpec{Kind: j.Kind}})) / secondMS
}

// keep creates the --keep hold for a job whose program failed. Call it just after the job leaves
// its lease, with the value that endBy returned before.
func (t *txn) keep(j *model.Job, b *command.JobFinish, endByMS int64) {
	if j.KeepS == 0 || !programFailed(j, b) || t.retried(j) {
		return
	}
	failed := *t.mustJob(j.Number)
	hold := t.holdAfter(&failed, endByMS)
	if failed.NotKept = t.whyNotKept(&hold, &failed); failed.NotKept != "" {
		t.putJob(failed)
		return
	}
	hold.Number = t.putKeptHold(failed, hold)
	if !t.meta.Webhooks {
		return
	}
	if t.admitsWebhook(&failed, MaxNotices, model.WebhookKind.Notice) {
		t.addWebhook(model.Webhook{Kind: model.WebhookJobKept, Device: failed.Device(), Job: j.Number,
			Reason: "hold " + hold.ID() + " keeps its devices for " + model.Seconds(hold.MaxRuntimeS)})
	} else {
		t.dropWebhook()
	}
}

// putKeptHold stores a --keep hold, claims the failed job's devices for it, and returns its number.
func (t *txn) putKeptHold(failed, hold model.Job) uint64 {
	t.meta.LastJob++
	hold.Number, failed.KeptBy = t.meta.LastJob, t.meta.LastJob
	t.putJob(failed)
	t.emit(command.Event{Kind: command.EventJobQueued, Job: hold.Number})
	t.claim(t.putJob(hold), failed.Devices)
	return hold.Number
}

// holdAfter builds the unnumbered row of a failed job's hold. The hold copies the job's
// environment, so commands inside it start as they would inside the failed job.
func (t *txn) holdAfter(j *model.Job, endByMS int64) model.Job {
	hold := t.newJob(&model.JobSpec{
		Kind: model.KindHold, Pinned: strings.Join(j.Devices, ","), Submitter: j.Submitter, Name: j.Name, Note: "kept after " + j.ID(),
		MaxRuntimeS: min(j.KeepS, t.settings.MaxKeep()/secondMS), NoGPU: j.NoGPU, MemoryBytes: j.MemoryBytes, CPUs: j.CPUs, VRAMBytes: j.VRAMBytes,
		Env: j.Env, Secrets: j.Secrets, Cwd: j.Cwd, ClientCwd: j.ClientCwd, ClientVenv: j.ClientVenv, Files: j.Directory != "",
		Image: j.Image, Mounts: j.Mounts, NoEntrypoint: j.Image != "", Mirror: j.Mirror,
		Volumes: j.Volumes, VolumeSubdir: j.VolumeSubdir,
	}, j.Identity)
	hold.HeldAfter, hold.EndByMS, hold.Directory, hold.UsedImage = j.Number, endByMS, j.Directory, j.UsedImage
	mayHaveBadCwd := j.End == model.EndStartFailed && !j.ProgramMissing
	lacksDirectory := j.HasDirectory() && !hold.Files
	if mayHaveBadCwd || lacksDirectory {
		hold.Cwd = "" // it may not exist, and then nothing could start in the hold
	}
	if endByMS != 0 {
		hold.MaxRuntimeS = min(hold.MaxRuntimeS, longestLimitS(&hold, t.UptimeMS()))
	}
	return hold
}

// whyNotKept returns why a hold cannot be created, or "".
func (t *txn) whyNotKept(hold, failed *model.Job) string {
	switch {
	case t.settings.MaxKeep() < secondMS:
		return "max_keep_ms is 0"
	case hold.EndByMS != 0 && longestLimitS(hold, t.UptimeMS()) < minKeepS:
		return "too little of its time limit was left"
	case t.meta.Feature >= command.LevelResults && t.keptHoldsOf(hold.Submitter) >= MaxKeptHolds:
		return fmt.Sprintf("its owner already had %d holds of failed jobs, which is the limit", MaxKeptHolds)
	}
	return cmp.Or(t.whyUnavailable(failed.Devices, 0), t.whyNoTakeover(hold, failed, failed.Devices))
}

// keptHoldsOf counts a user's holds that keep a failed job's devices and are not being killed.
func (v *View) keptHoldsOf(user string) (n int) {
	for _, j := range slices.AppendSeq(v.Active(), v.claimants) {
		if j.HeldAfter != 0 && j.Submitter == user && !j.KillRequested {
			n++
		}
	}
	return n
}

// ExpectedFreeMS returns the uptime at which a device is expected to become free. That is normally
// Device.FreeByMS. For a --keep hold that is not overdue at uptimeMS, it is the hold's earlier
// expiry, because only a takeover or an extension uses the remaining time.
func (v *View) ExpectedFreeMS(d *model.Device, uptimeMS int64) int64 {
	l := v.leases.get(d.Lease)
	if l == nil {
		return d.FreeByMS
	}
	hold := v.jobs.get(l.Jobs[0])
	if hold.HeldAfter == 0 || v.suitsPromise(d) {
		return d.FreeByMS
	}
	endMS := max(l.AcquiredUptimeMS, hold.StartUptimeMS) + occupationMS(hold)
	freeEarlier := d.FreeByMS != 0 && d.FreeByMS < endMS
	if endMS < uptimeMS || freeEarlier {
		return d.FreeByMS
	}
	return endMS
}

// suitsPromise reports whether a device matches the job with the promised start time. That job's
// forecast must not rely on a hold's expiry, because other jobs may run until Device.FreeByMS.
func (v *View) suitsPromise(d *model.Device) bool {
	j := v.jobs.get(v.meta.Promised)
	return j != nil && v.suitable(j)(d)
}

// whyUnavailable returns why the job numbered claimant cannot have one of the devices, or "".
func (v *View) whyUnavailable(devices []string, claimant uint64) string {
	for _, id := range devices {
		switch d := v.devices.get(id); {
		case d != nil && d.Drain != nil:
			return "host " + d.Host + " is drained"
		case d == nil || !d.InPool():
			return id + " is out of service"
		case d.ClaimedBy != 0 && d.ClaimedBy != claimant:
			return id + " is promised to " + model.JobID(d.ClaimedBy)
		}
	}
	return ""
}

// KeptHold returns the hold that keeps the devices of a failed job, or nil if there is none or it is ending.
func (v *View) KeptHold(failed *model.Job) *model.Job {
	hold := v.jobs.get(failed.KeptBy)
	if hold == nil || hold.HeldAfter != failed.Number || hold.State.Terminal() || hold.KillRequested {
		return nil
	}
	return hold
}

// keptDevices returns the hold and the devices that j takes over when it reruns a failed job. Both
// are nil if j must queue normally.
func (t *txn) keptDevices(b *command.JobEnqueue, j *model.Job) (hold *model.Job, devices []string) {
	failed := t.jobs.get(b.Repeats)
	if failed == nil || len(b.Jobs) > 1 {
		return nil, nil
	}
	ordinary := j.Kind == model.KindJob && j.Hold == 0 && !j.Preemptible
	if !ordinary || j.Hosts > 1 || j.Gates != 0 {
		return nil, nil
	}
	if hold = t.KeptHold(failed); hold == nil || !hold.OwnedBy(j.Identity, j.Submitter) {
		return nil, nil
	}
	// Skip matching if the request is unchanged, because labels such as vram_free may still reflect
	// the failed job's usage.
	devices = failed.Devices
	if j.Pinned != failed.Pinned || j.Selector != failed.Selector || j.PerHost() != len(devices) {
		devices = t.sched.Among(j, devices)
	}
	if devices == nil || t.whyUnavailable(devices, hold.Number) != "" || t.checkRuntime(devices, scheduler.Runtime(j)).Code != command.OK {
		return nil, nil
	}
	if t.meta.Feature >= levelRefusals && t.mustDevice(devices[0]).Lacks()&j.Needs() != 0 {
		return nil, nil
	}
	if t.whyNoTakeover(j, hold, devices) != "" {
		return nil, nil
	}
	return hold, devices
}

// takeOver releases a hold and stores a new job with a claim on the given devices.
func (t *txn) takeOver(row model.Job, hold *model.Job, devices []string) {
	t.killJob(hold, "taken over by "+row.ID(), model.KillRelease, false)
	row.Takeover, row.EndByMS, row.NoWait = &model.Takeover{Hold: hold.Number, NoWait: row.NoWait}, hold.EndByMS, false
	t.claim(t.putJob(row), devices)
}

// settleKept kills --keep holds whose devices have a new fault. It then places the holds and
// takeovers whose claimed devices are free, and drops claims that can no longer succeed.
func (t *txn) settleKept() {
	for i := range len(t.events) {
		if t.events[i].Kind == command.EventDeviceState {
			t.endKeptAtFault(t.events[i].Device)
		}
	}
	for _, key := range t.claims.tree.Items() {
		j := t.mustJob(key.Number)
		if !j.HasKeptClaim() {
			continue
		}
		switch why := t.whyClaimIsLost(j); {
		case why != "":
			t.loseKept(j, why)
		case !slices.ContainsFunc(j.Claim, func(id string) bool { return t.mustDevice(id).Lease != 0 }):
			t.dropClaim(j)
			t.place(j.Number, j.Claim)
		}
	}
}

// endKeptAtFault kills the --keep hold on a device if that device has a fault.
func (t *txn) endKeptAtFault(id string) {
	d := t.devices.get(id)
	if d == nil || d.Reason != model.ReasonFault || d.Lease == 0 {
		return
	}
	if hold := t.mustJob(t.mustLease(d.Lease).Jobs[0]); hold.HeldAfter != 0 && !hold.KillRequested {
		t.flagKill(hold, clip(id+" is out of service: "+d.Detail), model.KillByAgent)
	}
}

// whyClaimIsLost returns why a job with HasKeptClaim can no longer get its devices, or "".
func (t *txn) whyClaimIsLost(j *model.Job) string {
	if why := t.whyUnavailable(j.Claim, j.Number); why != "" {
		return why
	}
	switch {
	case j.EndByMS != 0 && longestLimitS(j, t.UptimeMS()) < 1:
		return "the time limit of the failed job has passed"
	case slices.ContainsFunc(j.Claim, func(id string) bool { return !t.staysClaimed(id, j) }):
		return "its devices have changed"
	case !scheduler.CanFetch(t.mustDevice(j.Claim[0]), j):
		return "its host has an older version of rcd"
	}
	return ""
}

// loseKept handles a failed claim on kept devices. A hold or no-wait job ends, and any other job
// queues normally.
func (t *txn) loseKept(j *model.Job, why string) {
	if j.HeldAfter != 0 || j.Takeover.NoWait {
		t.endJob(j, ending{end: model.EndNoDevice, reason: why, origin: model.OriginDevice})
		return
	}
	t.dropTakeover(j)
}

// dropTakeover drops a job's claim and clears its pending takeover, if any.
func (t *txn) dropTakeover(j *model.Job) {
	row := *j
	row.Takeover, row.EndByMS = nil, 0
	t.dropClaim(t.putJob(row))
}

// cutLimit reduces the time limit of a job that is being placed, so that it ends by EndByMS.
func (t *txn) cutLimit(j *model.Job) {
	if j.EndByMS == 0 {
		return
	}
	mostS := max(longestLimitS(j, t.UptimeMS()), 1)
	if j.MaxRuntimeS != 0 && j.MaxRuntimeS <= mostS {
		return
	}
	if j.Takeover != nil {
		cut := *j.Takeover
		cut.Cut, cut.UncutS = true, j.MaxRuntimeS
		j.Takeover = &cut
	}
	j.MaxRuntimeS = mostS
}

// freeBy returns Device.FreeByMS for the devices of a job that is being placed.
func (t *txn) freeBy(j *model.Job) int64 {
	switch {
	case j.HeldAfter != 0:
		return keptUntilMS(j)
	case j.MaxRuntimeS == 0:
		return 0
	}
	return t.UptimeMS() + occupationMS(j)
}

// spareMS returns by how much the end of a lease can be delayed without a change of Device.FreeByMS.
func (t *txn) spareMS(l *model.Lease) int64 {
	j := t.mustJob(l.Jobs[0])
	if j.HeldAfter == 0 || j.EndByMS == 0 {
		return 0
	}
	return (longestLimitS(j, l.AcquiredUptimeMS) - j.MaxRuntimeS) * secondMS
}

// checkKeptExtension rejects an extension on kept devices beyond max_keep_ms or the failed job's
// original time limit. A service's hold cannot be extended at all.
func (t *txn) checkKeptExtension(j *model.Job, limitS int64) outcome {
	if service := t.keptService(j); service != "" {
		return reject(command.NotExtendable, "hold %s keeps the devices of service %s for at most %s; correct the service with rc service set",
			j.ID(), service, model.Seconds(correctionMS/secondMS))
	}
	if mostS := t.settings.MaxKeep() / secondMS; j.HeldAfter != 0 && limitS > mostS {
		const label = "Run the job again"
		again := suggest.RC(label, "again", model.JobID(j.HeldAfter))
		if failed := t.jobs.get(j.HeldAfter); failed != nil {
			again = t.againStep(label, failed)
		}
		return reject(command.NotExtendable, "devices are kept for at most %s in total (max_keep_ms); %scontinue with a new job",
			model.Seconds(mostS), lessOr(mostS-j.MaxRuntimeS)).with(again)
	}
	l := t.leases.get(j.Lease)
	if j.EndByMS == 0 || l == nil { // cutLimit caps a queued job at placement
		return outcome{}
	}
	if mostS := longestLimitS(j, l.AcquiredUptimeMS); limitS > mostS {
		if j.Serves != nil {
			return reject(command.NotExtendable, "job %s has inherited the time limit of an earlier job of service %s; %slet the service queue again at that limit",
				j.ID(), j.Serves.Service, lessOr(mostS-j.MaxRuntimeS))
		}
		return reject(command.NotExtendable, "%s %s has the devices of a failed job, and must end within the time limit of that; %squeue a new job",
			j.Kind, j.ID(), lessOr(mostS-j.MaxRuntimeS))
	}
	return outcome{}
}

// lessOr returns the advice to request a shorter extension, or "" if no time remains.
func lessOr(leftS int64) string {
	if leftS < 1 {
		return ""
	}
	return "request at most " + model.Seconds(leftS) + " more, or "
}

// kept verifies the invariants of --keep holds and takeovers.
func (c *checker) kept(j *model.Job) {
	switch {
	case j.HeldAfter != 0 && (j.Kind != model.KindHold || j.HeldAfter >= j.Number):
		c.found("job %d keeps the devices of %d, and is not a later hold", j.Number, j.HeldAfter)
	case j.EndByMS != 0 && j.HeldAfter == 0 && j.Takeover == nil:
		c.found("job %d has the end of a failed job, and not its devices", j.Number)
	case j.State == model.JobQueued && (j.HeldAfter != 0 || j.Takeover != nil) && len(j.Claim) == 0:
		c.found("job %d is queued for the devices of a failed job without a claim", j.Number)
	case j.State.Active() && j.EndByMS != 0:
		if l := c.v.leases.get(j.Lease); l != nil && (j.MaxRuntimeS == 0 || j.MaxRuntimeS > longestLimitS(j, l.AcquiredUptimeMS)) {
			c.found("job %d can run beyond the time limit of the failed job whose devices it has", j.Number)
		}
	}
}

// takesOver reports whether j takes over the devices that were kept for the job failed.
func takesOver(j, failed *model.Job) bool {
	return j.Takeover != nil && j.Takeover.Hold == failed.KeptBy
}
