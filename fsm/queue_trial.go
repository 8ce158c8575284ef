package fsm

import (
	"cmp"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// trial simulates scheduling on a copy of the devices and selected queued jobs, without changing
// the lease table.
type trial struct {
	v       *View
	sched   *scheduler.Scheduler
	jobs    map[uint64]*model.Job    // jobs still queued; never iterated
	changed map[string]*model.Device // rows that differ from those of v; never iterated
	holders map[uint64]*model.Job    // jobs by simulated lease number; never iterated
	leases  uint64                   // last lease number issued
	freed   []uint64                 // claimants with a device vacated since the last pass

	awaiting []uint64       // preemptible jobs with a claim
	lent     []*model.Lease // leases of services that borrow reserved devices
}

func newTrial(v *View) *trial {
	t := &trial{v: v, sched: newFleet(v), jobs: map[uint64]*model.Job{}, changed: map[string]*model.Device{},
		holders: map[uint64]*model.Job{}, leases: v.meta.LastLease}
	for _, s := range v.services.scan {
		if j := v.jobs.get(s.Job); j != nil && v.IsLent(j) {
			t.lent = append(t.lent, v.leases.get(j.Lease))
		}
	}
	return t
}

// add adds a job that is in the queue or has a claim.
func (t *trial) add(j *model.Job) {
	t.jobs[j.Number] = j
	if scheduler.Considers(j) {
		t.sched.Add(j)
	}
	if j.Preemptible && j.Preempts != nil {
		t.awaiting = append(t.awaiting, j.Number)
	}
}

// remove removes a job and its claim from the trial, and returns a copy of the job with no claim or
// gates.
func (t *trial) remove(number uint64) *model.Job {
	j := *t.jobs[number]
	delete(t.jobs, number)
	if scheduler.Considers(&j) {
		t.sched.Remove(&j)
	}
	if j.Preempts != nil {
		t.sched.Use(scheduler.PartyOf(&j), -len(j.Claim))
	}
	t.update(j.Claim, func(d *model.Device) { setClaim(d, &j, 0, 0) })
	j.Gates, j.Claim, j.Preempts = 0, nil, nil
	return &j
}

// device returns the row of a device, which the caller must not change.
func (t *trial) device(id string) *model.Device {
	if d := t.changed[id]; d != nil {
		return d
	}
	return t.v.devices.get(id)
}

// update changes the state of devices.
func (t *trial) update(devices []string, change func(*model.Device)) {
	for _, id := range devices {
		d := *t.device(id)
		change(&d)
		t.changed[id] = &d
		t.sched.SetDeviceState(&d)
		if t.sched.HasLimits() {
			t.chargesOf(&d).store(t.sched, id)
		}
	}
}

// chargesOf is View.chargesOf with the leases and claims of the trial.
func (t *trial) chargesOf(d *model.Device) charges {
	holder := cmp.Or(t.v.chargeOfHolder(d), t.v.chargeFor(t.holders[d.Lease], d))
	claimant := cmp.Or(t.jobs[d.ClaimedBy], t.v.jobs.get(d.ClaimedBy))
	lent := t.v.hasLentLease(d) || slices.ContainsFunc(t.lent, func(l *model.Lease) bool { return l.Number == d.Lease })
	return combineCharges(holder, t.v.chargeFor(claimant, d), lent)
}

// freeCounted is like free, but the devices continue to count against the holder's hard limit.
func (t *trial) freeCounted(l *model.Lease) {
	for _, id := range l.Devices {
		c := t.chargesOf(t.device(id))
		t.sched.Charge("\x00"+id, cmp.Or(c[1], c[0]))
	}
	t.free(l)
}

// trialPass holds the callbacks for a simulated pass. Either may be nil.
type trialPass struct {
	// placed is called for each job that starts. l covers its devices on all hosts. endMS is the
	// uptime by which it releases them, or 0 if it has no time limit.
	placed func(j *model.Job, l *model.Lease, endMS int64)
	// claimed is called for each job that claims devices. It returns the uptime by which the job
	// will start.
	claimed func(j *model.Job, devices []string) (startMS int64)
}

// place simulates scheduling at uptimeMS, starting jobs and making claims until nothing changes.
func (t *trial) place(uptimeMS int64, pass trialPass) {
	// As in settleClaims, jobs whose claimed devices are vacant start before the pass.
	for _, number := range takeAll(&t.freed) {
		if j := t.jobs[number]; j != nil && !slices.ContainsFunc(j.Claim, func(id string) bool { return !t.isReady(id) }) {
			t.start(number, j.Claim, uptimeMS, pass)
		}
	}
	for again := true; again; again = t.dropAwaited() || t.endLoans() {
		t.sched.PlaceOrClaim(uptimeMS,
			func(number uint64, devices []string) { t.start(number, devices, uptimeMS, pass) },
			func(number uint64, devices []string) { t.claim(number, devices, uptimeMS, pass) })
	}
}

func (t *trial) isReady(id string) bool { return t.device(id).State == model.DeviceReady }

// limitEnd returns the uptime by which a job that starts at startMS releases its devices, or 0 if
// there is no bound.
func (t *trial) limitEnd(j model.Job, devices []string, startMS int64) int64 {
	keptMS := int64(0)
	if j.EndByMS != 0 {
		keptMS = max(keptUntilMS(&j), startMS)
	}
	setCeiling(t.v, &j, devices)
	if j.MaxRuntimeS == 0 {
		return keptMS
	}
	endMS := startMS + occupationMS(&j)
	return min(endMS, cmp.Or(keptMS, endMS))
}

func (t *trial) start(number uint64, devices []string, uptimeMS int64, pass trialPass) {
	j := t.remove(number)
	t.leases++
	l := &model.Lease{Number: t.leases, Devices: devices, Jobs: []uint64{number}, Holder: j.Submitter, Preemptible: j.Preemptible}
	l.Lent = t.sched.Lends()
	if l.Lent {
		t.lent = append(t.lent, l)
	}
	t.holders[l.Number] = j
	party, n := scheduler.PartyOfLease(l)
	t.sched.Use(party, n)
	t.sched.SetSince(party, uptimeMS)
	endMS := t.limitEnd(*j, devices, uptimeMS)
	if pass.placed != nil {
		pass.placed(j, l, endMS)
	}
	t.update(devices, func(d *model.Device) {
		d.State, d.Lease, d.FreeByMS = model.DeviceBusy, l.Number, endMS
		d.Victim = t.v.newVictim(j, l, d.Host, uptimeMS)
		d.Permanent = endMS == 0 && t.v.isPermanent(j)
	})
}

func (t *trial) claim(number uint64, devices []string, uptimeMS int64, pass trialPass) {
	j, startMS := t.remove(number), uptimeMS
	if pass.claimed != nil {
		startMS = pass.claimed(j, devices)
	}
	j.Gates, j.Claim, j.Preempts = model.GateClaim, devices, &model.Preemption{AtMS: uptimeMS, RuntimeS: scheduler.Runtime(j)}
	t.sched.Use(scheduler.PartyOf(j), len(devices))
	t.sched.SetSince(scheduler.PartyOf(j), uptimeMS)
	untilMS := t.limitEnd(*j, devices, startMS)
	t.jobs[number] = j // for chargesOf
	t.update(devices, func(d *model.Device) { setClaim(d, j, number, untilMS) })
	t.add(j)
}

// isLive reports whether l is still active in the trial. The lease must have devices.
func (t *trial) isLive(l *model.Lease) bool { return t.device(l.Devices[0]).Lease == l.Number }

// free ends l in the trial and releases its devices.
func (t *trial) free(l *model.Lease) {
	party, n := scheduler.PartyOfLease(l)
	t.sched.Use(party, -n)
	t.update(l.Devices, func(d *model.Device) {
		d.Lease, d.FreeByMS, d.Victim = 0, 0, nil
		if d.State == model.DeviceBusy {
			d.State = model.DeviceReady
		}
		if d.ClaimedBy != 0 {
			t.freed = append(t.freed, d.ClaimedBy)
		} else {
			d.Permanent = false
		}
	})
}

func (t *trial) endPause(id string) {
	d := *t.device(id)
	d.PauseEndUptimeMS = 0
	t.changed[id] = &d
	t.sched.PutDevice(&d)
}
