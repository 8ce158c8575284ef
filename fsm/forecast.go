package fsm

import (
	"container/heap"
	"math"

	"rcd/model"
	"rcd/scheduler"
)

// MaxForecast is the maximum number of queued jobs in a forecast: a thousand take some milliseconds
// on a small cluster, and about 100 on one with 10,000 devices.
const MaxForecast = 1000

// forecastJob is the number of the job that Forecast adds to the queue.
const forecastJob = math.MaxUint64

// Forecast contains when queued jobs start if every job runs until its limit, and no job, device or
// limit changes. Jobs usually end earlier, and then later ones start earlier. It is immutable and
// safe for concurrent use.
type Forecast struct {
	starts  map[uint64]Start // by job; never iterated
	limited bool             // the queue was too long
	last    uint64           // the newest job
}

// Start is when a queued job starts at the latest, as far as it is known.
type Start struct {
	AtMS  int64  // Unix milliseconds of cluster time; 0: unknown
	After uint64 // the job whose end makes the start possible; 0: none
	Note  string // why the time is unknown, for display
	// Devices are those that the job would get, and EndMS is when it leaves them at the latest; 0: it has no
	// time limit.
	Devices []string
	EndMS   int64
}

// StartOf returns the expected start of a queued job.
func (f *Forecast) StartOf(j *model.Job) Start {
	start, ok := f.starts[j.Number]
	switch {
	case ok:
		return start
	case j.Gates != 0:
		return Start{Note: gateNote(j.Gates)}
	case j.Retrying:
		return Start{Note: "it starts " + afterRanks}
	case j.Number > f.last:
		return Start{Note: "the job was submitted after the latest estimate"}
	case f.limited:
		return Start{Note: "there are too many jobs ahead for an estimate"}
	}
	return Start{Note: "devices that it needs are out of the pool, or used by jobs without a time limit"}
}

// release is a moment at which devices become free.
type release struct {
	atMS    int64 // uptime
	job     uint64
	holder  string
	devices []string
	paused  string // or the device whose pause ends
}

// releases is a heap with the first one on top.
type releases []release

func (h releases) Len() int { return len(h) }
func (h releases) Less(i, j int) bool {
	return h[i].atMS < h[j].atMS || h[i].atMS == h[j].atMS && h[i].job < h[j].job
}
func (h releases) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *releases) Push(x any)   { *h = append(*h, x.(release)) }
func (h *releases) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// Forecast runs the scheduler from the current state on, at the time nowMS in cluster time (see
// WaitingAt). extra is a job that is not in the queue, or nil.
func (v *View) Forecast(nowMS int64, extra *model.Job) *Forecast {
	t := v.newForecaster(nowMS)
	f := &Forecast{starts: t.starts, last: v.meta.LastJob}
	var last *model.Job
	for j := range v.Queued() {
		if len(t.jobs) == MaxForecast {
			f.limited = true
			break
		}
		t.add(j)
		last = j
	}
	if extra != nil {
		if !f.limited || v.amongFirst(extra, last) {
			t.add(extra)
		}
		if _, known := v.Standing(scheduler.PartyOf(extra)); !known {
			t.sched.SetSince(scheduler.PartyOf(extra), t.uptimeMS)
		}
		f.last = extra.Number
	}
	for t.pass(); t.advance(); {
		t.pass()
	}
	return f
}

// forecaster is a trial in which time passes, and each job runs until its limit.
type forecaster struct {
	*trial
	starts   map[uint64]Start // by job; never iterated
	uptimeMS int64
	offsetMS int64  // from uptime to cluster time
	after    uint64 // the job that has ended last
	ends     releases
}

// newForecaster returns a forecaster without queued jobs, at the time nowMS in cluster time.
func (v *View) newForecaster(nowMS int64) *forecaster {
	uptime := v.uptimeAt(nowMS)
	t := &forecaster{trial: newTrial(v), starts: map[uint64]Start{}, uptimeMS: uptime, offsetMS: nowMS - uptime}
	for _, l := range v.leases.scan {
		if len(l.Devices) == 0 {
			continue // a copy
		}
		if d := v.devices.get(l.Devices[0]); d.FreeByMS >= max(uptime, 1) {
			t.ends = append(t.ends, release{atMS: d.FreeByMS, job: l.Jobs[0], holder: l.Holder, devices: l.Devices})
		}
	}
	for _, d := range v.devices.scan {
		if d.PauseEndUptimeMS != 0 {
			t.ends = append(t.ends, release{atMS: max(d.PauseEndUptimeMS, uptime), paused: d.ID})
		}
	}
	heap.Init(&t.ends)
	return t
}

// pass starts the jobs that can start at the present time.
func (t *forecaster) pass() {
	t.place(t.uptimeMS, func(j *model.Job, devices []string, endMS int64) {
		start := Start{AtMS: t.uptimeMS + t.offsetMS, After: t.after, Devices: devices}
		if endMS != 0 {
			start.EndMS = endMS + t.offsetMS
			heap.Push(&t.ends, release{atMS: endMS, job: j.Number, holder: j.Submitter, devices: devices})
		}
		t.starts[j.Number] = start
	})
}

// advance frees the next devices, and moves the time to then. It returns false if no job is queued, or no
// device becomes free any more.
func (t *forecaster) advance() bool {
	if len(t.jobs) == 0 || len(t.ends) == 0 {
		return false
	}
	next := heap.Pop(&t.ends).(release)
	t.uptimeMS, t.after = next.atMS, next.job
	if next.paused != "" {
		t.endPause(next.paused)
	} else {
		t.free(next.holder, next.devices)
	}
	return true
}

// trial runs the scheduler on a copy of the devices and of some queued jobs, to find out what it would do.
type trial struct {
	v       *View
	sched   *scheduler.Scheduler
	jobs    map[uint64]*model.Job    // that are still queued; never iterated
	changed map[string]*model.Device // rows that differ from those of v; never iterated
}

func newTrial(v *View) *trial {
	return &trial{v: v, sched: newFleet(v), jobs: map[uint64]*model.Job{}, changed: map[string]*model.Device{}}
}

func (t *trial) add(j *model.Job) {
	t.jobs[j.Number] = j
	t.sched.Add(j)
}

// device returns the row of a device, which the caller may change.
func (t *trial) device(id string) model.Device {
	if d := t.changed[id]; d != nil {
		return *d
	}
	return *t.v.devices.get(id)
}

func (t *trial) put(d model.Device) {
	t.changed[d.ID] = &d
	t.sched.SetDeviceState(&d)
}

// place places all queued jobs that can start at an uptime. placed may be nil. It receives each job with
// its devices and the uptime at which it has left them at the latest; 0: it has no time limit.
func (t *trial) place(uptimeMS int64, placed func(j *model.Job, devices []string, endMS int64)) {
	t.sched.Place(uptimeMS, func(number uint64, devices []string) {
		j := *t.jobs[number]
		delete(t.jobs, number)
		t.sched.Remove(&j)
		party, n := scheduler.PartyOn(j.Submitter, devices)
		t.sched.Use(party, n)
		t.sched.SetSince(party, uptimeMS)
		setCeiling(t.v, &j, devices)
		end := int64(0)
		if j.MaxRuntimeS != 0 {
			end = uptimeMS + occupationMS(&j)
		}
		if placed != nil {
			placed(&j, devices, end)
		}
		for _, id := range devices {
			d := t.device(id)
			d.State, d.Lease, d.FreeByMS = model.DeviceBusy, number, end
			t.put(d)
		}
	})
}

// free ends the lease of some devices.
func (t *trial) free(holder string, devices []string) {
	party, n := scheduler.PartyOn(holder, devices)
	t.sched.Use(party, -n)
	for _, id := range devices {
		if d := t.device(id); d.State == model.DeviceBusy {
			d.State, d.Lease, d.FreeByMS = model.DeviceReady, 0, 0
			t.put(d)
		}
	}
}

func (t *trial) endPause(id string) {
	d := t.device(id)
	d.PauseEndUptimeMS = 0
	t.changed[id] = &d
	t.sched.PutDevice(&d)
}

// uptimeAt returns the uptime at a time in cluster time, which is later than that of the view if the
// log is idle.
func (v *View) uptimeAt(nowMS int64) int64 { return v.UptimeMS() + max(nowMS-v.NowMS(), 0) }
