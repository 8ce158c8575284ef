package main

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
)

// Background jobs continue from a checkpoint, and need all of their grace time to save it. Enough of them are
// always queued to fill the cluster.
const (
	backgroundWork  = 4 * time.Hour
	backgroundGrace = 2 * time.Minute
	backgroundJobs  = traceDevices + 16
)

// fill is the background work of a replay.
type fill struct {
	name   string
	counts []uint32 // the devices of its jobs, in turns; none: there is no background work
}

var fills = []fill{{name: "none"}, {"1 device", []uint32{1}}, {"1, 2 or 4 devices", []uint32{1, 2, 4}}}

// tableRun is a job that has devices on one host.
type tableRun struct {
	job            *model.Job
	startMS, endMS int64
	signalMS       int64 // 0: it is not being preempted
}

// tableReplay drives a lease table in virtual time, as the leader and the hosts would.
type tableReplay struct {
	t       *testing.T
	machine *fsm.Machine
	nowMS   int64 // uptime
	untilMS int64 // the last submission, until which time is counted
	fill    fill

	ordinary map[uint64]*traceJob // by the number of each rank
	leftMS   map[uint64]int64     // the work of background jobs that have not ended
	runs     map[uint64]tableRun
	filled   int // background jobs so far
	figures  *fillFigures
}

// fillFigures are sums over traces. Times are in milliseconds of one device.
type fillFigures struct {
	capacity, ordinary, background float64
	// preempted is the background time in runs that were preempted, and saving its part after the signal.
	preempted, saving float64
	preemptions       int
	waits             waits
}

// apply applies commands as one entry, and lets the hosts react.
func (r *tableReplay) apply(bodies ...any) {
	r.t.Helper()
	var commands [][]byte
	for _, body := range bodies {
		raw, err := command.Encode(command.Request{}, body)
		if err != nil {
			r.t.Fatal(err)
		}
		commands = append(commands, raw)
	}
	const epochMS = 1_800_000_000_000
	entry, err := command.EncodeEntry(1, (epochMS+r.nowMS)*int64(time.Millisecond), commands)
	if err != nil {
		r.t.Fatal(err)
	}
	results, events, err := r.machine.Apply(r.machine.Index()+1, 1, entry)
	if err != nil {
		r.t.Fatal(err)
	}
	for i, result := range results {
		if result.Code != command.OK {
			r.t.Fatalf("%T: %s: %s", bodies[i], result.Code, result.Message)
		}
	}
	var starts []any
	for _, e := range events {
		switch run := r.runs[e.Job]; {
		case e.Kind == command.EventJobPlaced:
			starts = append(starts, r.start(r.machine.View().Job(e.Job)))
		case e.Kind == command.EventKillRequested && run.signalMS == 0:
			if !run.job.Preemptible {
				r.t.Fatalf("the ordinary job %d is stopped", e.Job)
			}
			run.signalMS, run.endMS = r.nowMS, r.nowMS+backgroundGrace.Milliseconds()
			r.runs[e.Job] = run
		}
	}
	if len(starts) > 0 {
		r.apply(starts...)
	}
}

func (r *tableReplay) start(j *model.Job) *command.JobStart {
	runtimeMS := r.leftMS[j.Number]
	if own := r.ordinary[j.Number]; own != nil {
		own.startMS, runtimeMS = r.nowMS, own.runtimeMS
	}
	r.runs[j.Number] = tableRun{job: j, startMS: r.nowMS, endMS: r.nowMS + runtimeMS}
	start := &command.JobStart{JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, Host: j.Host, Instance: "agent"}
	if j.Hosts > 1 && j.Rank == 0 {
		start.MasterAddress, start.MasterPort = "127.0.0.1", 29500
	}
	return start
}

func (r *tableReplay) finish(run tableRun) *command.JobFinish {
	j, f := run.job, r.figures
	delete(r.runs, j.Number)
	since := func(ms int64) float64 { return float64(max(min(r.nowMS, r.untilMS)-ms, 0)) * float64(len(j.Devices)) }
	switch {
	case !j.Preemptible:
		f.ordinary += since(run.startMS)
	case run.signalMS == 0:
		f.background += since(run.startMS)
		delete(r.leftMS, j.Number)
	default:
		f.background += since(run.startMS)
		f.preempted += since(run.startMS)
		f.saving += since(run.signalMS)
		f.preemptions++
		r.leftMS[j.Number] = max(r.leftMS[j.Number]-(run.signalMS-run.startMS), 1)
	}
	return &command.JobFinish{Host: j.Host, Instance: "agent", Outcome: model.Outcome{
		JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, ExitCode: new(int32(0)), Warned: run.signalMS != 0, OutputKnown: true,
	}}
}

// submit queues a job. Its numbers are needed before the entry, which can already place it.
func (r *tableReplay) submit(spec model.JobSpec, own *traceJob) {
	for range max(spec.Hosts, 1) {
		number := uint64(len(r.ordinary)+r.filled) + 1
		if own != nil {
			r.ordinary[number] = own
		} else {
			r.leftMS[number] = backgroundWork.Milliseconds()
			r.filled++
		}
	}
	spec.Command = []string{"train"}
	r.apply(&command.JobEnqueue{Jobs: []model.JobSpec{spec}})
}

func (r *tableReplay) refill() {
	for len(r.fill.counts) > 0 && len(r.leftMS) < backgroundJobs && r.nowMS < r.untilMS {
		r.submit(model.JobSpec{
			Submitter: "background", Selector: "vram", Count: r.fill.counts[r.filled%len(r.fill.counts)], Preemptible: true,
			Env: map[string]string{model.GraceSignalEnv: fmt.Sprintf("USR1@%ds", int(backgroundGrace.Seconds()))},
		}, nil)
	}
}

// replayOnTable runs the jobs and the background work on a new cluster with the default settings, and adds the
// result to the figures.
func replayOnTable(t *testing.T, jobs []*traceJob, with fill, figures *fillFigures) {
	r := &tableReplay{
		t: t, machine: fsm.New(fsm.Options{PanicOnInvariant: true}), untilMS: jobs[len(jobs)-1].QueueAtMS, fill: with, figures: figures,
		ordinary: map[uint64]*traceJob{}, leftMS: map[uint64]int64{}, runs: map[uint64]tableRun{},
	}
	r.apply(&command.EpochBegin{Node: "c1"})
	r.apply(&command.MemberPut{ID: "c1", Incarnation: "first", Supports: command.LevelRequeue})
	r.apply(&command.FeatureRaise{Level: command.LevelRequeue, Members: []string{"c1"}})
	for i, n := range traceHosts {
		host := fmt.Sprint("h", i)
		b := &command.AgentRegister{Host: host, MachineID: host, BootID: "boot", Instance: "agent", Protocol: model.ProtocolRequeue, Proof: model.Proof{SurvivorsChecked: true}}
		for gpu := range n {
			b.Devices = append(b.Devices, model.DeviceSpec{Name: fmt.Sprint("gpu", gpu), Declared: []model.KV{{Key: "vram", Value: "80G"}}})
		}
		r.apply(b)
	}
	for queue := jobs; len(queue) > 0 || len(r.runs) > 0; {
		r.refill()
		first := tableRun{endMS: math.MaxInt64}
		for run := range maps.Values(r.runs) {
			if run.endMS < first.endMS || run.endMS == first.endMS && run.job.Number < first.job.Number {
				first = run
			}
		}
		submitMS, sweepMS := int64(math.MaxInt64), int64(math.MaxInt64)
		if len(queue) > 0 {
			submitMS = queue[0].QueueAtMS
		}
		if due, ok := r.machine.View().SweepAtMS(); ok {
			sweepMS = max(due, r.nowMS)
		}
		switch r.nowMS = min(first.endMS, submitMS, sweepMS); r.nowMS {
		case first.endMS:
			r.apply(r.finish(first))
		case submitMS:
			r.submit(queue[0].JobSpec, queue[0])
			queue = queue[1:]
		default:
			r.apply(&command.Sweep{EpochMS: r.nowMS})
			if due, ok := r.machine.View().SweepAtMS(); ok && due <= r.nowMS {
				t.Fatalf("a sweep is due at %d, also after the one at %d", due, r.nowMS)
			}
		}
	}
	if left := r.machine.View().Counts().Queued; left > 0 {
		t.Fatalf("%d jobs have never started", left)
	}
	figures.capacity += float64(r.untilMS) * traceDevices
	figures.waits.add(jobs)
}

// TestBackgroundWork replays traces with the real lease table, without and with preemptible jobs. These must
// raise the use of the devices to 95 %, and lengthen the median wait of the other jobs by no more than their
// minimum runtime and their grace time.
func TestBackgroundWork(t *testing.T) {
	if *traces == 0 {
		t.Skip("measures only with -bench.queue N")
	}
	figures := make([]fillFigures, len(fills))
	for seed := range *traces {
		for i, with := range fills {
			replayOnTable(t, lab{users: 20}.trace(uint64(seed)), with, &figures[i])
		}
	}
	var table strings.Builder
	row := func(name string, cell func(f *fillFigures) string) {
		fmt.Fprintf(&table, "\n%-34s", name)
		for i := range figures {
			fmt.Fprintf(&table, "%22s", cell(&figures[i]))
		}
	}
	share := func(part, whole float64) string { return fmt.Sprintf("%.1f %%", 100*part/cmp.Or(whole, 1)) }
	wait := func(hours []float64) string {
		return fmt.Sprintf("%.0f min, %.1f h", 60*percentile(hours, 50), percentile(hours, 95))
	}
	all := func(f *fillFigures) []float64 { return slices.Concat(f.waits[:]...) }
	fmt.Fprintf(&table, "\n%-34s", "background jobs")
	for _, with := range fills {
		fmt.Fprintf(&table, "%22s", with.name)
	}
	row("devices in use", func(f *fillFigures) string { return share(f.ordinary+f.background, f.capacity) })
	row("by ordinary jobs", func(f *fillFigures) string { return share(f.ordinary, f.capacity) })
	row("wait of all ordinary jobs", func(f *fillFigures) string { return wait(all(f)) })
	for size, name := range sizes {
		row("  "+name, func(f *fillFigures) string { return wait(f.waits[size]) })
	}
	row("preemptions in a trace", func(f *fillFigures) string { return fmt.Sprint(f.preemptions / *traces) })
	row("background time after a signal", func(f *fillFigures) string { return share(f.saving, f.background) })
	row("background time in preempted runs", func(f *fillFigures) string { return share(f.preempted, f.background) })
	t.Logf("median and 95th percentile of the wait in %d traces:%s", *traces, &table)

	settings := model.DefaultSettings()
	allowed := time.Duration(settings.PreemptAfter())*time.Millisecond + backgroundGrace
	for i, with := range fills[1:] {
		f := &figures[i+1]
		if used := (f.ordinary + f.background) / f.capacity; used < 0.95 {
			t.Errorf("%s: the devices are in use for only %.1f %% of the time", with.name, 100*used)
		}
		if longer := percentile(all(f), 50) - percentile(all(&figures[0]), 50); longer > allowed.Hours() {
			t.Errorf("%s: the median wait grows by %.1f min, more than %s", with.name, 60*longer, allowed)
		}
	}
}
