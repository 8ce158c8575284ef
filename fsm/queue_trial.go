package fsm

import (
	"cmp"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// trial runs the scheduler on a copy of the devices and of some queued jobs, to find out what it would do.
type trial struct {
	v       *View
	sched   *scheduler.Scheduler
	jobs    map[uint64]*model.Job    // that are still queued; never iterated
	changed map[string]*model.Device // rows that differ from those of v; never iterated
	holders map[uint64]*model.Job    // of the leases that it has begun; never iterated
	leases  uint64                   // the last number of one
	freed   []uint64                 // jobs of whose claim a device has lost its lease since the last pass

	awaiting []uint64       // preemptible jobs with a claim
	lent     []*model.Lease // those with Lent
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
	if t.jobs[j.Number] = j; scheduler.Considers(j) {
		t.sched.Add(j)
	}
	if j.Preemptible && j.Preempts != nil {
		t.awaiting = append(t.awaiting, j.Number)
	}
}

// remove removes a job with its claim, and returns a copy without that.
func (t *trial) remove(number uint64) *model.Job {
	j := *t.jobs[number]
	if delete(t.jobs, number); scheduler.Considers(&j) {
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

// freeCounted is free, except that the devices still count for the hard limit of their holder.
func (t *trial) freeCounted(l *model.Lease) {
	for _, id := range l.Devices {
		c := t.chargesOf(t.device(id))
		t.sched.Charge("\x00"+id, cmp.Or(c[1], c[0]))
	}
	t.free(l)
}

// trialPass receives what a pass does. Each function may be nil.
type trialPass struct {
	// placed receives each job with one lease for all its devices, and the uptime at which it has left them at the
	// latest; 0: it has no time limit.
	placed func(j *model.Job, l *model.Lease, endMS int64)
	// claimed receives each job that claims devices. It returns the uptime at which it gets them at the latest.
	claimed func(j *model.Job, devices []string) (startMS int64)
}

// place places all queued jobs that can start at an uptime, and lets others claim devices.
func (t *trial) place(uptimeMS int64, pass trialPass) {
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

// limitEnd returns the uptime at which a job that starts on devices has left them at the latest, or 0.
func (t *trial) limitEnd(j model.Job, devices []string, startMS int64) int64 {
	keptMS := int64(0)
	if j.EndByMS != 0 {
		keptMS = max(keptUntilMS(&j), startMS)
	}
	if setCeiling(t.v, &j, devices); j.MaxRuntimeS == 0 {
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

// isLive reports whether a lease with devices has not ended.
func (t *trial) isLive(l *model.Lease) bool { return t.device(l.Devices[0]).Lease == l.Number }

// free ends a lease with devices.
func (t *trial) free(l *model.Lease) {
	party, n := scheduler.PartyOfLease(l)
	t.sched.Use(party, -n)
	t.update(l.Devices, func(d *model.Device) {
		if d.Lease, d.FreeByMS, d.Victim = 0, 0, nil; d.State == model.DeviceBusy {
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
