package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// place gives free devices, sorted by ID, to a queued job: under one lease for each host.
func (t *txn) place(number uint64, devices []string) {
	for _, j := range t.Ranks(t.mustJob(number)) {
		n := j.PerHost()
		t.placeOn(*j, devices[:n:n])
		devices = devices[n:]
	}
	assert(len(devices) == 0, "a job gets the devices that it needs")
}

// placeOn gives free devices of one host to a job, which may not be in the table yet.
func (t *txn) placeOn(job model.Job, devices []string) {
	assert(job.State == model.JobQueued, "only a queued job is placed")
	t.meta.LastLease++
	lease := model.Lease{
		Number: t.meta.LastLease, Devices: devices, Jobs: []uint64{job.Number},
		Kind: job.Kind, Holder: job.Submitter, Note: job.Note, Host: t.mustDevice(devices[0]).Host,
		AcquiredAtMS: t.NowMS(), AcquiredUptimeMS: t.UptimeMS(), Term: t.meta.Term, Preemptible: job.Preemptible,
	}
	lease.OnOwnHost = t.accessOf(&job, lease.Host) == model.AccessOwn
	lease.Lent = t.sched.Lends()
	lease.Fetches = t.fetchesStoppably(&job, &lease)
	t.leases.put(lease)
	t.use(&lease, 1)
	setCeiling(t.View, &job, devices)
	t.cutLimit(&job)
	for _, id := range devices {
		d := *t.mustDevice(id)
		assert(d.Free() && d.Lease == 0 && d.Host == lease.Host, "only free devices of one host can be placed on")
		d.State, d.Lease, d.HighestLease = model.DeviceBusy, lease.Number, lease.Number
		d.Victim, d.Permanent = t.newVictim(&job, &lease, lease.Host, t.UptimeMS()), t.isPermanent(&job)
		if byMS := t.freeBy(&job); byMS != 0 {
			d.FreeByMS = byMS
		}
		t.putDevice(d)
	}
	t.assign(job, &lease)
}

// setCeiling sets the maximum runtime of a job without one of its own to the lowest ceiling of its
// devices.
func setCeiling(v *View, j *model.Job, devices []string) {
	if j.RuntimeRequested {
		return
	}
	j.MaxRuntimeS = 0
	for _, id := range devices {
		if d := v.devices.get(id); d != nil && d.MaxRuntimeS != 0 && (j.MaxRuntimeS == 0 || d.MaxRuntimeS < j.MaxRuntimeS) {
			j.MaxRuntimeS = d.MaxRuntimeS
		}
	}
}

// occupationMS returns the longest time that a job with a limit occupies its devices. The jobs inside
// a hold end after it.
func occupationMS(j *model.Job) int64 {
	ms := scheduler.OccupationMS(j.MaxRuntimeS)
	if j.Kind == model.KindHold {
		ms += scheduler.EndAllowanceMS
	}
	return ms
}

// delayEnd changes the time at which the devices of a lease are free at the latest.
func (t *txn) delayEnd(l *model.Lease, byMS int64) {
	for _, id := range l.Devices {
		if d := *t.mustDevice(id); d.FreeByMS != 0 && byMS > 0 {
			d.FreeByMS += byMS
			t.putDevice(d)
		}
	}
}

// assign places a job under a lease.
func (t *txn) assign(job model.Job, l *model.Lease) {
	job.State = model.JobAssigned
	job.Devices, job.Host, job.Lease, job.PlacedTerm = l.Devices, l.Host, l.Number, l.Term
	job.OnOwnHost = l.OnOwnHost
	t.chooseDirectory(&job)
	t.putJob(job)
	t.emit(command.Event{Kind: command.EventJobPlaced, Job: job.Number, Lease: l.Number, Host: l.Host, Device: job.Device()})
}

// requeue returns a job to its place in the queue because its order was never sent. Its lease
// number is not used again. A no-wait job ends unless this entry places it again.
func (t *txn) requeue(j *model.Job) {
	l := t.mustLease(j.Lease)
	if j.HeldAfter != 0 { // it is only for these devices, at this time
		t.endJob(j, ending{end: model.EndKilled, reason: "no contact with its host", origin: model.OriginHost})
		t.leaveLease(l, j.Number, updateState)
		return
	}
	row := *j
	row.State, row.JobSpec, row.Takeover, row.EndByMS = model.JobQueued, j.UncutSpec(), nil, 0
	row.NoWait = j.NoWait || j.Takeover != nil && j.Takeover.NoWait
	row.Devices, row.Host, row.Lease, row.PlacedTerm = nil, "", 0, 0
	if t.meta.Feature >= levelRetry { // its host may have been drained
		row.KillRequested, row.KillBy, row.KillCause = false, "", 0
	}
	setCeiling(t.View, &row, row.PinnedDevices())
	row.QueueAtMS = t.queueKey(row.QueuedUptimeMS, row.Priority)
	t.putJob(row)
	if row.NoWait {
		t.noWait = append(t.noWait, row.Number)
	}
	t.emit(command.Event{Kind: command.EventJobRequeued, Job: j.Number, Lease: l.Number, Host: l.Host})
	t.leaveLease(l, j.Number, updateState)
}

// leaveLease removes an ended or requeued job from its lease. The lease ends with its last job;
// until then it keeps its devices. The function after sets the state of the devices in both cases,
// because a job inside a hold can leave processes on the device of the hold.
func (t *txn) leaveLease(l *model.Lease, job uint64, after func(*txn, *model.Device)) {
	i := slices.Index(l.Jobs, job)
	assert(i >= 0, "a job is not in its lease")
	t.addUsage(l, job)
	last := len(l.Jobs) == 1
	if last {
		t.leases.remove(l.Number)
		t.use(l, -1)
		t.emit(command.Event{Kind: command.EventLeaseEnded, Lease: l.Number, Host: l.Host})
	} else {
		row := *l
		row.Jobs = slices.Delete(slices.Clone(l.Jobs), i, i+1)
		t.leases.put(row)
		t.killInside(&row, job)
	}
	for _, id := range l.Devices {
		was := t.mustDevice(id)
		assert(was.Lease == l.Number, "a device does not hold its lease")
		d := *was
		if last {
			d.Lease, d.FreeByMS, d.Victim = 0, 0, nil
		}
		if i == 0 && d.ClaimedBy == 0 {
			d.Permanent = false
		}
		after(t, &d)
		t.putDevice(d)
	}
}

// updateState sets the state of a device from its lease and its agent. A device in quarantine stays
// there, unless it has kept its lease while its host was out of contact, and the host is back and does
// not require manual clears. That needs no proof, because no other job gets the device.
func updateState(t *txn, d *model.Device) {
	agent := t.agents.get(d.Host)
	if retained := d.Reason == model.ReasonWorkerLost && d.Lease != 0; d.State == model.DeviceUnhealthy {
		if !retained || agent == nil || agent.Silent {
			return
		}
		if t.meta.Feature >= levelReturn {
			if agent.ManualClear {
				return
			}
			t.reportReturn(d, d.Reason)
		}
		d.Reason = model.ReasonNone
	}
	switch {
	case agent == nil || agent.Silent || (d.Absent && d.Lease == 0):
		t.makeUnknown(d)
	case d.Lease != 0:
		d.State, d.UnknownUptimeMS, d.Detail = model.DeviceBusy, 0, ""
	default:
		d.State, d.UnknownUptimeMS, d.Detail = model.DeviceReady, 0, ""
	}
}

func (t *txn) makeUnknown(d *model.Device) {
	if d.State != model.DeviceUnknown || d.UnknownUptimeMS == 0 {
		d.UnknownUptimeMS = max(t.UptimeMS(), 1) // 0 means that the device is not unknown
	}
	d.State, d.Detail = model.DeviceUnknown, ""
	if d.Absent {
		d.Detail = "its host no longer declares it"
	}
}

// quarantine returns a function that puts a device in quarantine. A more severe reason replaces the
// current one.
func quarantine(reason model.Reason, detail string) func(*txn, *model.Device) {
	return func(t *txn, d *model.Device) {
		if t.meta.Feature >= levelChecks && min(severity(reason), severity(d.Reason)) == 1 && severity(reason) != severity(d.Reason) {
			d.NeedsProof = true
		}
		if d.State != model.DeviceUnhealthy || severity(reason) > severity(d.Reason) {
			d.State, d.Reason, d.Detail, d.UnknownUptimeMS = model.DeviceUnhealthy, reason, detail, 0
		}
	}
}

// addFaults puts a device in quarantine because of faults. The row keeps all of them, because an
// operator must see them before clearing the device.
func (t *txn) addFaults(d *model.Device, faults ...model.Fault) {
	for _, f := range faults {
		f.Device, f.Detail = "", clip(f.Detail)
		f.Cause = clip(f.Cause)
		quarantine(model.ReasonFault, "")(t, d)
		if addsFault(d, f) {
			d.Faults = append(slices.Clip(d.Faults), f)
			d.Detail = clip(model.Details(d.Faults))
		}
	}
}

// addsFault reports whether the row of a device in quarantine stores a fault that is in its stored form.
func addsFault(d *model.Device, f model.Fault) bool {
	// Without the first fault of each check, the device could return before that one is answered.
	first := !slices.ContainsFunc(d.Faults, func(other model.Fault) bool { return other.Check == f.Check })
	known := slices.ContainsFunc(d.Faults, func(other model.Fault) bool {
		other.Cause = f.Cause // after an upgrade, a host repeats a stored fault with its cause
		return other == f
	})
	return d.Reason == model.ReasonFault && !known && (first || len(d.Detail) < maxNote)
}

// FaultChanges reports whether the command would change its device, or be rejected for the lack of one.
func (v *View) FaultChanges(b *command.DeviceFault) bool {
	d := v.devices.get(b.Device)
	return d == nil || severity(d.Reason) < severity(model.ReasonFault) ||
		addsFault(d, model.Fault{Detail: clip(b.Detail), VerifyFailed: b.VerifyFailed, Check: b.Check})
}

// faultsOf returns the faults of a device in the outcome of a job. A host can also report a fault of
// another device of the hold that the job ran inside.
func faultsOf(d *model.Device, b *command.JobFinish, j *model.Job) (all []model.Fault) {
	for _, f := range b.Faults {
		if d.Host == b.Host && (f.Device == d.Name || f.Device == "" && slices.Contains(j.Devices, d.ID)) {
			all = append(all, f)
		}
	}
	return all
}

// severity ranks the reasons: 1 can be resolved by a proof of the host, 2 only by an operator.
func severity(r model.Reason) int {
	switch r {
	case model.ReasonNone:
		return 0
	case model.ReasonWorkerLost, model.ReasonLeaseExpired, model.ReasonRegistration:
		return 1
	}
	return 2
}
