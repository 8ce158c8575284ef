package fsm

import (
	"container/heap"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// A forecast assumes that each victim uses its full grace period and then returns to the queue.
// Once restarted, the victim can delay other jobs again by its minimum runtime.

// Stop describes an expected preemption: the time by which the job releases its devices, and for
// which job.
type Stop struct {
	AtMS int64  // Unix milliseconds of cluster time
	For  uint64 // the preempting job
}

// StopOf returns the expected preemption of a running job, or of a queued one after its expected
// start. It is zero if there is none.
func (f *Forecast) StopOf(j *model.Job) Stop { return f.stops[j.Number] }

// backgroundRun is an attempt of a preemptible job.
type backgroundRun struct {
	job      *model.Job // of rank 0
	leases   []*model.Lease
	stopping bool
}

// track adds a stoppable lease to its job's backgroundRun. It ignores other leases.
func (t *forecaster) track(j *model.Job, l *model.Lease) {
	if !l.Stoppable() {
		return
	}
	run := t.runs[j.Number]
	if run == nil {
		run = &backgroundRun{job: j}
		t.runs[j.Number] = run
	}
	run.leases = append(run.leases, l)
}

// addPreemption loads the running preemptible jobs and existing claims into the forecast.
func (t *forecaster) addPreemption() {
	v := t.v
	var killed []*model.Job
	for _, l := range v.leases.scan {
		if !l.Stoppable() {
			continue
		}
		if j := v.jobs.get(v.victimNumber(l)); j != nil {
			t.track(j, l)
			if v.jobs.get(l.Jobs[0]).KillRequested {
				killed = append(killed, j)
			}
		}
	}
	// Stop these jobs only now that the leases of all their ranks are tracked.
	for _, j := range killed {
		claimant := uint64(0)
		if other := v.PreemptedFor(j); other != nil {
			claimant = other.Number
		}
		t.stop(t.runs[j.Number], claimant)
	}
	for j := range v.claimants {
		t.add(j)
		if j.Preempts != nil {
			t.claimed(j, j.Claim)
			continue
		}
		// The job is taking over a hold that is being killed. Allow time for the hold to end, and
		// then for the jobs inside it.
		if l := v.leases.get(v.devices.get(j.Claim[0]).Lease); l != nil {
			heap.Push(&t.ends, release{atMS: t.uptimeMS + 2*scheduler.EndAllowanceMS, job: l.Jobs[0], lease: l})
		}
	}
}

// victimNumber returns model.Victim.Job for a stoppable lease. Unlike victimOf, it works even if a
// host is unreachable.
func (v *View) victimNumber(l *model.Lease) uint64 {
	j := v.jobs.get(l.Jobs[0])
	if j.Hold != 0 { // the lease's original job has ended, leaving only jobs inside it
		return j.Hold
	}
	return j.FirstRank()
}

// runsOn returns the preemptible attempts on the devices, and the earliest uptime at which all of
// them can be signaled.
func (t *forecaster) runsOn(devices []string) (runs []*backgroundRun, dueMS int64) {
	dueMS = t.uptimeMS
	for _, id := range devices {
		victim := t.device(id).Victim
		if victim == nil {
			continue
		}
		dueMS = max(dueMS, victim.DueMS(t.v.settings.PreemptAfter()))
		if run := t.runs[victim.Job]; run != nil && !slices.Contains(runs, run) {
			runs = append(runs, run)
		}
	}
	return runs, dueMS
}

// claimed implements trialPass.claimed. It schedules the signal to j's victims and returns the
// uptime by which they will have stopped.
func (t *forecaster) claimed(j *model.Job, devices []string) (startMS int64) {
	runs, dueMS := t.runsOn(devices)
	t.claimedAfter[j.Number] = t.after
	heap.Push(&t.ends, release{atMS: dueMS, claimant: j.Number})
	for _, run := range runs {
		startMS = max(startMS, dueMS+t.v.stopMS(run.job))
		if j.Number == forecastJob {
			t.victims = append(t.victims, run.job)
		}
	}
	return startMS
}

// signal stops the victims of a job, unless it has started on other devices.
func (t *forecaster) signal(number uint64) {
	if j := t.jobs[number]; j != nil {
		runs, _ := t.runsOn(j.Claim)
		for _, run := range runs {
			t.stop(run, number)
		}
	}
}

// stop schedules a run to end after its grace period, or at its time limit if that is sooner.
// claimant is the preempting job, or 0.
func (t *forecaster) stop(run *backgroundRun, claimant uint64) {
	if run.stopping {
		return
	}
	run.stopping = true
	j, atMS := run.job, t.uptimeMS+t.v.stopMS(run.job)
	for _, l := range run.leases {
		if !t.isLive(l) {
			continue
		}
		if limitMS := t.device(l.Devices[0]).FreeByMS; limitMS >= max(t.uptimeMS, 1) {
			atMS = min(atMS, limitMS)
		}
		t.update(l.Devices, func(d *model.Device) {
			d.Victim = &model.Victim{Job: j.Number, Stopping: true}
			if t.v.meta.Feature >= levelQueue {
				d.FreeByMS = atMS
			}
		})
		heap.Push(&t.ends, release{atMS: atMS, job: j.Number, lease: l})
	}
	if _, known := t.stops[j.Number]; !known && claimant != 0 {
		t.stops[j.Number] = Stop{AtMS: atMS + t.offsetMS, For: claimant}
	}
}

// endRun is called when one of a job's leases ends. It returns a preempted job to the queue once
// all its leases have ended.
func (t *forecaster) endRun(number uint64) {
	run := t.runs[number]
	if run == nil || slices.ContainsFunc(run.leases, t.isLive) {
		return
	}
	delete(t.runs, number)
	j := *run.job
	killedForGood := j.KillRequested && !j.KillCause.Returns()
	if !run.stopping || killedForGood {
		return
	}
	j.State, j.Devices, j.KillRequested, j.Retrying = model.JobQueued, nil, false, false
	j.QueueAtMS = t.v.queueKey(j.QueuedUptimeMS, j.Priority)
	t.trial.add(&j)
	t.returned[number] = true
}

// showPromise delays the promised job's forecast start to the promised time. The simulation may
// start the job sooner, but other jobs are still allowed to backfill until then.
func (t *forecaster) showPromise() {
	r := t.v.reservation
	if r == nil || !r.Promise || r.UntilMS == 0 {
		return
	}
	start, ok := t.starts[r.Job]
	earlyMS := r.UntilMS + t.offsetMS - start.AtMS
	if !ok || earlyMS <= 0 {
		return
	}
	start.AtMS += earlyMS
	if start.EndMS != 0 {
		start.EndMS += earlyMS
	}
	t.starts[r.Job] = start
}

// vacateBefore finds the first job that must be signaled before uptime limitMS to keep the promise,
// advances the simulated clock, and stops that job. It reports whether it found one.
func (t *forecaster) vacateBefore(limitMS int64) bool {
	r := t.sched.Reservation()
	if r == nil {
		return false
	}
	var first *backgroundRun
	for _, id := range r.Devices {
		d := t.device(id)
		if d.Victim == nil || t.runs[d.Victim.Job] == nil {
			continue
		}
		run := t.runs[d.Victim.Job]
		if atMS := t.v.vacateAtMS(r, d); atMS != 0 && atMS < limitMS && !run.stopping {
			first, limitMS = run, atMS
		}
	}
	if first == nil {
		return false
	}
	t.uptimeMS = max(t.uptimeMS, limitMS)
	t.stop(first, r.Job)
	return true
}
