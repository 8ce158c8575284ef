package main

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// Background jobs continue from a checkpoint, and need all of their grace time to save it. When one ends, the
// next is submitted.
const (
	backgroundWork  = 4 * time.Hour
	backgroundGrace = 2 * time.Minute
	manyBackground  = traceDevices + 16 // some are always queued
	fewBackground   = 4                 // they leave about ten devices idle on average
)

// policy is how a replay uses the lease table. All other settings have their defaults.
type policy struct {
	turns      bool
	background int // the number of such jobs
}

// tableRun is a job that has devices on one host.
type tableRun struct {
	job            *model.Job
	startMS, endMS int64
	signalled      bool
}

// tableReplay drives a lease table in virtual time, as the leader and the hosts would.
type tableReplay struct {
	t       *testing.T
	machine *fsm.Machine
	nowMS   int64 // uptime
	untilMS int64 // the last submission, until which time is counted

	numbers      uint64               // of jobs so far; each rank has one
	ordinary     map[uint64]*traceJob // by number
	leftMS       map[uint64]int64     // the work of background jobs that have not ended
	runs         []*tableRun
	backgroundMS int64 // device time
}

// replayOnTable sets the starts of the jobs, and returns the device time of background jobs.
func replayOnTable(t *testing.T, jobs []*traceJob, p policy) (backgroundMS int64) {
	r := &tableReplay{
		t: t, machine: fsm.New(fsm.Options{PanicOnInvariant: true}), untilMS: jobs[len(jobs)-1].submitMS,
		ordinary: map[uint64]*traceJob{}, leftMS: map[uint64]int64{},
	}
	r.createCluster(p)
	for len(jobs) > 0 || len(r.runs) > 0 {
		for len(r.leftMS) < p.background && r.nowMS < r.untilMS {
			r.submitBackground()
		}
		first, submitMS, sweepMS := &tableRun{endMS: neverMS}, int64(neverMS), int64(neverMS)
		if len(r.runs) > 0 {
			first = slices.MinFunc(r.runs, func(a, b *tableRun) int { return cmp.Compare(a.endMS, b.endMS) })
		}
		if len(jobs) > 0 {
			submitMS = jobs[0].submitMS
		}
		if due, ok := r.machine.View().SweepAtMS(); ok {
			sweepMS = max(due, r.nowMS)
		}
		r.nowMS = min(first.endMS, submitMS, sweepMS)
		switch r.nowMS {
		case first.endMS:
			r.finish(first)
		case submitMS:
			r.submit(jobs[0])
			jobs = jobs[1:]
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
	return r.backgroundMS
}

func (r *tableReplay) createCluster(p policy) {
	r.apply(&command.EpochBegin{Node: "c1"})
	r.apply(&command.MemberPut{ID: "c1", Incarnation: "first", Supports: r.machine.Knows()})
	r.apply(&command.FeatureRaise{Level: r.machine.Knows(), Members: []string{"c1"}})
	if !p.turns {
		r.apply(&command.ConfigSet{Settings: []command.Setting{{Name: "fair_turns", Value: 0}}})
	}
	for i, n := range traceHosts {
		host := fmt.Sprint("h", i)
		b := &command.AgentRegister{Host: host, MachineID: host, BootID: "boot", Instance: "agent", Protocol: wire.AgentProtocol, Proof: model.Proof{SurvivorsChecked: true}}
		for gpu := range n {
			b.Devices = append(b.Devices, model.DeviceSpec{Name: fmt.Sprint("gpu", gpu), Declared: []model.KV{{Key: "vram", Value: "80G"}}})
		}
		r.apply(b)
	}
}

// apply applies a command as an entry of its own, and lets the hosts react.
func (r *tableReplay) apply(body any) {
	raw, err := command.Encode(command.Request{}, body)
	if err != nil {
		r.t.Fatal(err)
	}
	const epochMS = 1_800_000_000_000
	entry, err := command.EncodeEntry(1, (epochMS+r.nowMS)*int64(time.Millisecond), [][]byte{raw})
	if err != nil {
		r.t.Fatal(err)
	}
	results, events, err := r.machine.Apply(r.machine.Index()+1, 1, entry)
	if err != nil || results[0].Code != command.OK {
		r.t.Fatalf("%T: %v: %+v", body, err, results)
	}
	var starts []*command.JobStart
	for _, e := range events {
		switch e.Kind {
		case command.EventJobPlaced:
			starts = append(starts, r.start(r.machine.View().Job(e.Job)))
		case command.EventKillRequested:
			r.signal(e.Job)
		}
	}
	for _, start := range starts {
		r.apply(start)
	}
}

func (r *tableReplay) submit(j *traceJob) {
	for range j.hosts {
		r.numbers++
		r.ordinary[r.numbers] = j
	}
	r.enqueue(model.JobSpec{Submitter: j.user, Count: uint32(j.perHost), Hosts: uint32(j.hosts), MaxRuntimeS: j.limitS})
}

func (r *tableReplay) submitBackground() {
	r.numbers++
	r.leftMS[r.numbers] = backgroundWork.Milliseconds()
	grace := fmt.Sprintf("USR1@%.0fs", backgroundGrace.Seconds())
	r.enqueue(model.JobSpec{Submitter: "background", Count: 1, Preemptible: true, Env: map[string]string{model.GraceSignalEnv: grace}})
}

func (r *tableReplay) enqueue(spec model.JobSpec) {
	spec.Selector, spec.Command = "vram", []string{"train"}
	r.apply(&command.JobEnqueue{Jobs: []model.JobSpec{spec}})
}

func (r *tableReplay) start(j *model.Job) *command.JobStart {
	runtimeMS := r.leftMS[j.Number]
	if own := r.ordinary[j.Number]; own != nil {
		own.startMS, runtimeMS = r.nowMS, own.runtimeMS
	}
	r.runs = append(r.runs, &tableRun{job: j, startMS: r.nowMS, endMS: r.nowMS + runtimeMS})
	start := &command.JobStart{JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, Host: j.Host, Instance: "agent"}
	if j.Hosts > 1 && j.Rank == 0 {
		start.MasterAddress, start.MasterPort = "127.0.0.1", 29500
	}
	return start
}

// signal makes a background job save its work and exit.
func (r *tableReplay) signal(number uint64) {
	if r.ordinary[number] != nil {
		r.t.Fatalf("the ordinary job %d is stopped", number)
	}
	for _, run := range r.runs {
		if run.job.Number == number && !run.signalled {
			r.leftMS[number] = max(run.endMS-r.nowMS, 1)
			run.signalled, run.endMS = true, r.nowMS+backgroundGrace.Milliseconds()
		}
	}
}

// finish reports the end of one rank, as its host would.
func (r *tableReplay) finish(run *tableRun) {
	j := run.job
	r.runs = slices.DeleteFunc(r.runs, func(other *tableRun) bool { return other == run })
	if j.Preemptible {
		r.backgroundMS += max(min(r.nowMS, r.untilMS)-run.startMS, 0)
	}
	if !run.signalled {
		delete(r.leftMS, j.Number)
	}
	r.apply(&command.JobFinish{Host: j.Host, Instance: "agent", Outcome: model.Outcome{
		JobRef: model.JobRef{Job: j.Number, Lease: j.Lease}, ExitCode: new(int32(0)), Warned: run.signalled, OutputKnown: true,
	}})
}
