package main

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/scheduler"
)

var traces = flag.Int("bench.queue", 0, "how many traces of jobs to replay; 0 replays none")

const (
	traceJobs    = 10_000
	traceLoad    = 0.8 // requested device time as a share of the available one
	traceDevices = 64
)

// traceHosts are the numbers of devices of the hosts.
var traceHosts = [...]int{8, 8, 6, 6, 6, 6, 6, 6, 6, 6}

// order is a rule by which queued jobs start.
type order struct {
	name   string
	quotas []*model.Quota
	// strict: no job starts before an earlier one. The scheduler receives one job at a time.
	strict bool
	turns  bool // fair_turns, with the default aging
}

var orders = []order{
	{name: "rc"},
	// A job above its quota gets no reservation. If all are above, quotas have no other effect.
	{name: "without reservation", quotas: []*model.Quota{{User: model.EveryUser, Devices: 0}}},
	{name: "strict order", strict: true},
}

// traceJob is a job with its real runtime. QueueAtMS is the time of its submission.
type traceJob struct {
	model.Job
	runtimeMS, startMS int64
	member             bool // of an array
}

func (j *traceJob) endMS() int64   { return j.startMS + j.runtimeMS }
func (j *traceJob) devices() int64 { return int64(j.Count * j.Hosts) }

// sizes are the groups of jobs in the table.
var sizes = [...]string{"1 device", "2 to 6 devices", "7 or 8 devices", "2 hosts"}

func (j *traceJob) size() int {
	switch {
	case j.Hosts == 2:
		return 3
	case j.Count > 6:
		return 2
	case j.Count > 1:
		return 1
	}
	return 0
}

// newTrace returns the jobs of a shared cluster by submission: 80 % need one device, 15 % two to
// eight on one host, and 5 % six on each of two hosts. The runtimes are log-normal with a median of
// one hour, and at most seven days. The limits are one to three times as long.
func newTrace(seed uint64) []*traceJob {
	r := rand.New(rand.NewPCG(seed, 0))
	jobs, gaps := make([]*traceJob, traceJobs), make([]float64, traceJobs)
	var work int64
	var sum float64
	for i := range jobs {
		j := &traceJob{}
		j.Number, j.Selector, j.Count, j.Hosts = uint64(i+1), "vram", 1, 1
		switch percent := r.IntN(100); {
		case percent >= 95:
			j.Count, j.Hosts = 6, 2
		case percent >= 80:
			j.Count = uint32(2 + r.IntN(7))
		}
		runtimeS := min(3600*math.Exp(1.5*r.NormFloat64()), 7*24*3600)
		j.runtimeMS = int64(runtimeS * 1000)
		j.RuntimeRequested, j.MaxRuntimeS = true, int64(math.Ceil(runtimeS*(1+2*r.Float64())))
		jobs[i], gaps[i] = j, r.ExpFloat64()
		work += j.runtimeMS * j.devices()
		sum += gaps[i]
	}
	unit, at := float64(work)/traceLoad/traceDevices/sum, 0.0
	for i, j := range jobs {
		at += gaps[i] * unit
		j.QueueAtMS = int64(at)
	}
	return jobs
}

// replay runs the jobs in virtual time and sets their starts.
func replay(jobs []*traceJob, o order) {
	sched := scheduler.New(o.quotas)
	if o.turns {
		sched.TakeTurns(model.DefaultSettings().AgingMS, scheduler.Kept{})
	}
	rows := map[string]model.Device{}
	set := func(devices []string, state model.DeviceState, lease uint64, freeByMS int64) {
		for _, id := range devices {
			d := rows[id]
			d.State, d.Lease, d.FreeByMS = state, lease, freeByMS
			rows[id] = d
			sched.SetDeviceState(&d)
		}
	}
	for i, n := range traceHosts {
		for gpu := range n {
			host := fmt.Sprintf("h%d", i)
			d := model.Device{ID: fmt.Sprintf("%s:gpu%d", host, gpu), Host: host, State: model.DeviceReady, Declared: []model.Label{{Key: "vram", Value: "80G"}}}
			rows[d.ID] = d
			sched.PutDevice(&d)
		}
	}
	running := map[*traceJob][]string{} // the devices of each job
	now, next := int64(-1), 0           // before the first submission
	place := func() {
		sched.Place(now, func(number uint64, devices []string) {
			j := jobs[number-1]
			sched.Remove(&j.Job)
			sched.Use(j.Submitter, len(devices))
			sched.SetSince(j.Submitter, now)
			set(devices, model.DeviceBusy, number, now+scheduler.OccupationMS(j.MaxRuntimeS))
			j.startMS, running[j] = now, devices
		})
	}
	for next < len(jobs) || len(running) > 0 {
		event := int64(math.MaxInt64)
		if next < len(jobs) && jobs[next].QueueAtMS > now {
			event = jobs[next].QueueAtMS
		}
		for j := range running {
			event = min(event, j.endMS())
		}
		now = event
		for j, devices := range running {
			if j.endMS() == now {
				set(devices, model.DeviceReady, 0, 0)
				sched.Use(j.Submitter, -len(devices))
				delete(running, j)
			}
		}
		place()
		for next < len(jobs) && jobs[next].QueueAtMS <= now && !(o.strict && sched.Queued() > 0) {
			sched.Add(&jobs[next].Job)
			next++
			place()
		}
	}
}

// outcome contains the figures of a replay, or their sums.
type outcome struct {
	used        float64             // device time until the last submission, as a share of all
	median, p95 [len(sizes)]float64 // of the wait, in hours
}

func (o *outcome) add(jobs []*traceJob) {
	var used int64
	var waits [len(sizes)][]int64
	end := jobs[len(jobs)-1].QueueAtMS
	for _, j := range jobs {
		used += max(min(j.endMS(), end)-j.startMS, 0) * j.devices()
		waits[j.size()] = append(waits[j.size()], j.startMS-j.QueueAtMS)
	}
	o.used += float64(used) / float64(end) / traceDevices
	for i, w := range waits {
		slices.Sort(w)
		o.median[i] += float64(w[len(w)/2]) / float64(time.Hour.Milliseconds())
		o.p95[i] += float64(w[len(w)*95/100]) / float64(time.Hour.Milliseconds())
	}
}

// TestSharedQueue replays traces with the real scheduler, and prints the means over them.
func TestSharedQueue(t *testing.T) {
	if *traces == 0 {
		t.Skip("measures only with -bench.queue N")
	}
	outcomes, n := make([]outcome, len(orders)), float64(*traces)
	for seed := range *traces {
		jobs := newTrace(uint64(seed))
		for i, o := range orders {
			replay(jobs, o)
			outcomes[i].add(jobs)
		}
	}
	var table strings.Builder
	row := func(name string, cell func(i int) string) {
		fmt.Fprintf(&table, "\n%-16s", name)
		for i := range orders {
			fmt.Fprintf(&table, "%22s", cell(i))
		}
	}
	row("", func(i int) string { return orders[i].name })
	row("devices in use", func(i int) string { return fmt.Sprintf("%.0f %%", 100*outcomes[i].used/n) })
	for size, name := range sizes {
		row(name, func(i int) string {
			return fmt.Sprintf("%.1f h, %.1f h", outcomes[i].median[size]/n, outcomes[i].p95[size]/n)
		})
	}
	t.Logf("median and 95th percentile of the wait, means of %d traces:%s", *traces, &table)
}
