package gpu

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/probe"
	"rcd/agent/proc"
	"rcd/model"
)

const (
	oneMiB  = 1 << 20
	deadPID = 1 << 30 // higher than any PID
)

var firstJob = Job{Job: 1, Lease: 1}

// bench is the Health of gpu0, a GPU of 24 GiB, with the driver and the jobs that a test sets.
type bench struct {
	*Health
	t         *testing.T
	dir, root string
	boot      string
	stop      func() // ends Run

	inNamespace bool // simulates a PID namespace, starting with the next restart

	lock     sync.Mutex // guards what follows
	use      probe.Use
	state    probe.State
	err      error
	unlisted bool // the driver has no GPU
	jobs     []Job
	trees    []Tree
	stopped  map[Job]bool
	faults   []string
}

func newBench(t *testing.T) *bench {
	b := &bench{t: t, dir: t.TempDir(), root: t.TempDir(), boot: "first", stop: func() {}, stopped: map[Job]bool{}}
	b.setUse(0)
	b.restart()
	t.Cleanup(func() { b.stop() })
	return b
}

func (b *bench) with(change func()) {
	b.lock.Lock()
	defer b.lock.Unlock()
	change()
}

func (b *bench) GPUs(context.Context) (all []probe.GPU, _ error) {
	b.with(func() {
		if !b.unlisted {
			all = []probe.GPU{{UUID: "GPU-0"}}
		}
	})
	return all, nil
}

func (b *bench) Use(context.Context, string) (use probe.Use, err error) {
	b.with(func() { use, err = b.use, b.err })
	return use, err
}

func (b *bench) State(context.Context, string) (state probe.State, err error) {
	b.with(func() { state, err = b.state, b.err })
	return state, err
}

func (b *bench) Watch(context.Context, string, func(probe.Event)) error { return probe.ErrNoEvents }

// restart replaces Health as a new agent does, which adopts the jobs.
func (b *bench) restart() {
	b.stop()
	devices, err := New(Config{
		Devices: []Device{{Name: "gpu0", Bind: "GPU-0"}}, DataDir: b.dir, Root: b.root, Library: b, Log: slog.New(slog.DiscardHandler),
		Fault: func(_, detail string) error { b.with(func() { b.faults = append(b.faults, detail) }); return nil },
	})
	if err == nil {
		_, err = devices.Look(b.t.Context())
	}
	if err != nil {
		b.t.Fatal(err)
	}
	h := NewHealth(devices, func() map[uint64]probe.Meaning { return nil }, func(string) (jobs []Job) { b.with(func() { jobs = b.jobs }); return jobs })
	h.Trees = func() (trees []Tree) { b.with(func() { trees = b.trees }); return trees }
	h.Stop = func(j Job) { b.with(func() { b.stopped[j] = true }) }
	h.seesHostPIDs = !b.inNamespace
	h.Restore(b.boot)
	for _, j := range b.jobs {
		h.Adopt(j, gpu0, false)
		h.Began(gpu0, 0)
		h.Measure(j)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wait sync.WaitGroup
	wait.Go(func() { h.Run(ctx) })
	b.Health, b.stop = h, func() { cancel(); wait.Wait() }
}

var (
	gpu0  = []string{"gpu0"}
	gh200 = map[string]map[string]string{"gpu0": {"model": "NVIDIA GH200 480GB"}}
)

// setUse sets the memory without a process, and the processes.
func (b *bench) setUse(hiddenMiB uint64, processes ...probe.Process) {
	use := probe.Use{TotalBytes: 24 << 30, UsedBytes: hiddenMiB * oneMiB, Exact: true, Processes: processes}
	for _, p := range processes {
		use.UsedBytes += p.UsedBytes
	}
	b.with(func() { b.use = use })
}

// start starts a job, after the first one inside its lease.
func (b *bench) start(j Job) (stopMeasuring func()) {
	inside := len(b.jobs) > 0
	b.with(func() { b.jobs = append(b.jobs, j) })
	b.Admit(b.t.Context(), j, gpu0, inside)
	return b.Measure(j)
}

// end ends the lease, and returns what it has left.
func (b *bench) end() string {
	left := b.Verify(b.t.Context(), gpu0)["gpu0"]
	b.LeaseOver(gpu0)
	for _, j := range b.jobs {
		b.Forget(j)
	}
	b.with(func() { b.jobs, b.trees = nil, nil })
	return left
}

// label reads the GPU, and returns who uses it outside rc.
func (b *bench) label() string {
	labels, err := b.Outside(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	return labels["gpu0"][model.UsedOutsideLabel]
}

func (b *bench) wantPassed(when string, want bool) {
	b.t.Helper()
	b.label()
	if got := b.Passed(); len(got) == 1 != want {
		b.t.Errorf("%s: passed %v, want %v", when, got, want)
	}
}

// process starts a process with memory on the GPU, in a job unless that is zero.
func (b *bench) process(name string, mib uint64, of Job) (p probe.Process, kill func()) {
	cmd := exec.Command("sleep", "600")
	if err := cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	kill = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	b.t.Cleanup(kill)
	id, err := proc.Identify(cmd.Process.Pid)
	if err != nil {
		b.t.Fatal(err)
	}
	if of != (Job{}) {
		b.with(func() { b.trees = append(b.trees, Tree{Job: of, Target: proc.Target{Root: id}, Leased: b.names}) })
	}
	return probe.Process{PID: id.PID, UsedBytes: mib * oneMiB, Command: name}, kill
}

func onBench(t *testing.T, name string, test func(t *testing.T, b *bench)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newBench(t)) }) })
}

func TestOnlyProcessesOfTheJobAreLeftovers(t *testing.T) {
	for _, c := range []struct {
		name              string
		of                Job
		seen, exits, left bool // seen: by a read while the job runs
	}{
		{name: "a browser"},
		{name: "a browser that has just exited", seen: true, exits: true},
		{name: "a job of another lease", of: Job{2, 2}, seen: true, exits: true},
		{name: "the job's", of: firstJob, left: true},
		{name: "the job's, which has exited", of: firstJob, seen: true, exits: true, left: true},
		{name: "one that was never seen running", exits: true, left: true},
	} {
		onBench(t, c.name, func(t *testing.T, b *bench) {
			b.start(firstJob)
			p, kill := b.process("firefox", 180, c.of)
			b.setUse(1, p)
			if c.seen {
				b.label()
			}
			if c.exits {
				kill()
			}
			if left := b.end(); (left != "") != c.left {
				t.Errorf("left: %q", left)
			}
			b.wantPassed("after the job", !c.left)
		})
	}
}

func TestMemoryCountsAgainstTheStateJustBeforeTheJob(t *testing.T) {
	wsl := func(b *bench) {
		if err := os.MkdirAll(filepath.Join(b.root, "dev/dxg"), 0o755); err != nil {
			b.t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name          string
		before, after uint64 // MiB without a process
		change        func(*bench)
		left          bool
	}{
		{name: "grown between jobs", before: 9000, after: 9000},
		{name: "grown during the job", before: 1, after: 600, left: true},
		{name: "moves with programs that are not listed", before: 1400, after: 2100},
		{name: "the same with a driver before r510", before: 1400, after: 2100, change: func(b *bench) { b.use.Exact = false }},
		{name: "far more than these move", before: 1400, after: 9000, left: true},
		{name: "no list of processes", before: 1, after: 600, change: func(b *bench) { b.use.Unlisted = true }},
		{name: "a browser of unknown size", before: 1, after: 600, change: func(b *bench) { b.use.Processes = []probe.Process{{PID: os.Getpid()}} }},
		{name: "WSL2", before: 1, after: 20000, change: wsl},
		{name: "GH200", before: 1, after: 20000, change: func(b *bench) { b.SetModels(gh200) }},
		{name: "GB10", before: 1, after: 20000, change: named("NVIDIA GB10")},
		{name: "Jetson Orin", before: 1, after: 20000, change: named("Orin (nvgpu)")},
		{name: "Jetson Thor", before: 1, after: 20000, change: named("NVIDIA Thor")},
		{name: "a card with a similar name", before: 1, after: 20000, change: named("NVIDIA GB100"), left: true},
	} {
		onBench(t, c.name, func(t *testing.T, b *bench) {
			b.start(firstJob)
			b.end()
			b.setUse(c.before)
			b.start(Job{2, 2})
			b.setUse(c.after)
			if c.change != nil {
				b.with(func() { c.change(b) })
			}
			if left := b.end(); (left != "") != c.left {
				t.Errorf("left: %q", left)
			}
		})
	}
}

func TestTheCheckPassesOnlyWhenTheLeftoverIsGone(t *testing.T) {
	for name, leave := range map[string]func(*bench){
		"memory":      func(b *bench) { b.setUse(9000) },
		"process":     func(b *bench) { b.setUse(100, probe.Process{PID: deadPID, UsedBytes: oneMiB}) },
		"no response": func(b *bench) { b.with(func() { b.err = probe.ErrHung }) },
	} {
		onBench(t, name, func(t *testing.T, b *bench) {
			b.setUse(100)
			b.start(firstJob)
			b.restart()
			b.wantPassed("during the job", false)
			leave(b)
			if b.end() == "" {
				t.Error("nothing is left")
			}
			b.wantPassed("after the job", false)
			b.restart()
			if passed := b.Passed(); passed != nil {
				t.Errorf("before the first read: %v", passed)
			}
			b.wantPassed("after a restart", false)
			if got := b.label(); got != "" {
				t.Errorf("the leftover is shown as use outside rc: %q", got)
			}
			b.setUse(100)
			b.with(func() { b.err = nil })
			b.wantPassed("clean", true)
		})
	}
	onBench(t, "reboot", func(t *testing.T, b *bench) {
		b.start(firstJob)
		b.setUse(9000)
		b.end()
		b.boot = "second" // the memory is now that of something else
		b.restart()
		b.wantPassed("after a reboot", true)
	})
}

func TestAQueryThatFailsForAWhileIsNoLeftover(t *testing.T) {
	const total = 24 << 30
	of := func(mib uint64) probe.Use { return probe.Use{TotalBytes: total, UsedBytes: mib * oneMiB, Exact: true} }
	shared, unlisted := of(9000), of(9000)
	shared.Processes, unlisted.Unlisted = []probe.Process{{PID: os.Getpid(), UsedBytes: 9000 * oneMiB}}, true
	for name, c := range map[string]struct {
		before, after probe.Use
		left          bool
	}{
		"no memory before":            {probe.Use{}, of(1400), false},
		"with the reserve afterwards": {of(1), probe.Use{TotalBytes: total, UsedBytes: 351 * oneMiB}, false},
		"no list afterwards":          {shared, unlisted, false},
		"no list, and more memory":    {of(1), unlisted, true},
	} {
		onBench(t, name, func(t *testing.T, b *bench) {
			b.with(func() { b.use = c.before })
			b.start(firstJob)
			b.restart()
			b.with(func() { b.use = c.after })
			if left := b.end(); (left != "") != c.left {
				t.Errorf("left: %q", left)
			}
		})
	}
}

func TestAQueryThatFailsDoesNotShowThatALeftoverIsGone(t *testing.T) {
	for name, c := range map[string]struct {
		leave func(*bench)
		fail  func(*probe.Use)
	}{
		"memory": {func(b *bench) { b.setUse(9000) }, func(u *probe.Use) { *u = probe.Use{} }},
		"process": {
			func(b *bench) { b.setUse(0, probe.Process{PID: deadPID, UsedBytes: 2000 * oneMiB}) },
			func(u *probe.Use) { u.Processes, u.Unlisted = nil, true },
		},
	} {
		onBench(t, name, func(t *testing.T, b *bench) {
			b.start(firstJob)
			c.leave(b)
			b.end()
			b.with(func() { c.fail(&b.use) })
			b.wantPassed("while the query fails", false)
			c.leave(b)
			b.wantPassed("when it works again", false)
			b.setUse(0)
			b.wantPassed("clean", true)
		})
	}
}

func TestAJobThatWasNotExaminedBeforeIsNotBlamedForMemory(t *testing.T) {
	onBench(t, "adopted", func(t *testing.T, b *bench) {
		b.setUse(9000)
		b.with(func() { b.jobs = []Job{firstJob} })
		b.restart()
		b.label()
		if used := b.Resources(firstJob); used.PeakGPUBytes != 0 {
			t.Errorf("used %+v", used)
		}
		if left := b.end(); left != "" {
			t.Errorf("left: %q", left)
		}
	})
}

func TestOnlySubstantialUseOutsideRCIsShown(t *testing.T) {
	on := func(pid int, name string, mib uint64) probe.Process {
		return probe.Process{PID: deadPID + pid, Command: name, UsedBytes: mib * oneMiB}
	}
	for _, c := range []struct {
		name      string
		hidden    uint64
		processes []probe.Process
		busy      bool
		want      string
	}{
		{"a training", 1, []probe.Process{on(0, "firefox", 300), on(1, "py\nthon", 23000)}, false, "py?thon (pid 1073741825, 22 GiB)"},
		{"a desktop", 200, []probe.Process{on(0, "Xorg", 1200), on(1, "firefox", 600), on(2, "code", 500)}, false, ""},
		{"a small program that computes", 1, []probe.Process{on(0, "miner", 400)}, true, "miner (pid 1073741824, 400 MiB)"},
		{"a process of unknown size", 20000, []probe.Process{on(0, "python", 0)}, false, "python (pid 1073741824, 20 GiB)"},
		{"no process", 20000, nil, false, "an unknown process (20 GiB)"},
		{"Windows", 1750, nil, true, ""},
	} {
		onBench(t, c.name, func(t *testing.T, b *bench) {
			b.setUse(c.hidden, c.processes...)
			for range busyReads {
				b.compare("gpu0", probe.State{Measured: true, Utilization: map[bool]float64{true: 1}[c.busy]})
			}
			if got := b.label(); got != c.want {
				t.Errorf("label %q, want %q", got, c.want)
			}
			b.start(firstJob)
			if got := strings.Join(b.Warnings(gpu0), ""); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("warning %q", got)
			}
		})
	}
	onBench(t, "the page cache on a GH200", func(t *testing.T, b *bench) {
		b.SetModels(gh200)
		b.setUse(20000)
		if got := b.label(); got != "" {
			t.Errorf("label %q", got)
		}
	})
	onBench(t, "jobs", func(t *testing.T, b *bench) {
		b.start(firstJob)
		own, _ := b.process("python", 8000, firstJob)
		other, _ := b.process("python", 2000, Job{2, 2})
		b.setUse(8000, own, other)
		if got := b.label(); got != "" {
			t.Errorf("label %q", got)
		}
		intruder, _ := b.process("blender", 3000, Job{})
		b.setUse(0, own, intruder)
		if got := b.label(); !strings.HasPrefix(got, "blender") {
			t.Errorf("label %q", got)
		}
	})
}

func TestTheLabelFollowsTheUseAtALimitedRate(t *testing.T) {
	for name, c := range map[string]struct {
		use  func(i int) []probe.Process
		most int
	}{
		"memory that moves": {func(i int) []probe.Process {
			return []probe.Process{{PID: deadPID, UsedBytes: uint64(8+i%2) << 30}}
		}, 1},
		"short programs": {func(i int) []probe.Process { return []probe.Process{{PID: deadPID + i, UsedBytes: 8 << 30}}[:(i+1)%2] }, 10 + changeBurst + 1},
	} {
		onBench(t, name, func(t *testing.T, b *bench) {
			changes, last := 0, ""
			for i := range int(10 * time.Minute / OutsideEvery) {
				b.setUse(0, c.use(i)...)
				if now := b.label(); now != last {
					changes, last = changes+1, now
				}
				time.Sleep(OutsideEvery)
			}
			b.setUse(0)
			time.Sleep(2 * changeEvery)
			if now := b.label(); changes == 0 || changes > c.most || now != "" {
				t.Errorf("%d changes in 10 minutes, then %q", changes, now)
			}
		})
	}
}

// run lets the GPU compute. It ends between two samples.
func (b *bench) run(percent float64, d time.Duration) {
	b.with(func() { b.state = probe.State{Measured: true, Utilization: percent / 100} })
	time.Sleep(d + time.Millisecond)
}

func (b *bench) wantUsed(j Job, percent int, peakMiB uint64) {
	b.t.Helper()
	used := b.Resources(j)
	if mean, measured := used.MeanGPUPercent(); !measured || mean != percent || used.PeakGPUBytes != peakMiB*oneMiB {
		b.t.Errorf("job %d has used %d %% and %d MiB, want %d %% and %d MiB", j.Job, mean, used.PeakGPUBytes/oneMiB, percent, peakMiB)
	}
}

func TestFiguresAreThoseOfTheJob(t *testing.T) {
	onBench(t, "short", func(_ *testing.T, b *bench) {
		earlier, _ := b.process("python", 5000, Job{})
		b.setUse(1400, earlier)
		stop := b.start(firstJob)
		browser, _ := b.process("firefox", 300, Job{})
		b.setUse(1400+2000, earlier, browser)
		b.run(80, 2*time.Second)
		stop()
		b.setUse(20000)
		b.run(0, 10*time.Second)
		b.label()
		b.wantUsed(firstJob, 80, 2000)
	})
	onBench(t, "long, with a restart", func(_ *testing.T, b *bench) {
		b.setUse(1400)
		b.start(firstJob)
		b.setUse(1400 + 9000)
		b.run(0, time.Minute)
		b.setUse(1400 + 100)
		b.run(100, 5*time.Minute)
		b.restart()
		b.run(100, 4*time.Minute)
		b.wantUsed(firstJob, 90, 9000)
	})
	onBench(t, "inside a hold", func(_ *testing.T, b *bench) {
		second, third := Job{2, 1}, Job{3, 1}
		b.start(firstJob)
		b.start(second)
		large, _ := b.process("python", 8000, second)
		b.setUse(0, large)
		b.run(40, 10*time.Second)
		b.start(third)
		small, _ := b.process("python", 1000, third)
		b.setUse(0, large, small)
		b.run(100, 10*time.Second)
		b.wantUsed(firstJob, 70, 9000)
		b.wantUsed(second, 70, 8000)
		b.wantUsed(third, 100, 1000)
	})
}

func TestOnlyAJobThatCannotContinueIsStopped(t *testing.T) {
	xid := func(n uint64) func(*bench) { return func(b *bench) { b.report("gpu0", probe.Event{XID: n}) } }
	fail := func(err error) func(*bench) { return func(b *bench) { b.with(func() { b.err = err }) } }
	for name, c := range map[string]struct {
		cause func(*bench)
		stops bool
	}{
		"off the bus":                {xid(79), true},
		"uncontained memory error":   {xid(95), true},
		"lost without an event":      {fail(probe.ErrLost), true},
		"before the agent restarted": {func(b *bench) { xid(119)(b); b.restart() }, true},
		"after many other errors": {func(b *bench) {
			for n := range uint64(maxErrors) {
				xid(1000 + n)(b)
			}
			xid(79)(b)
		}, true},
		"no longer listed": {func(b *bench) {
			b.with(func() { b.unlisted = true })
			if _, err := b.devices.Look(b.t.Context()); err != nil {
				b.t.Fatal(err)
			}
			fail(probe.ErrUnknown)(b)
		}, true},
		"one lookup fails":        {fail(probe.ErrUnknown), false},
		"a page fault":            {xid(31), false},
		"a row was not retired":   {xid(64), false},
		"a reset is requested":    {func(b *bench) { b.with(func() { b.state.Recovery = "a reset of the GPU" }) }, false},
		"the driver was upgraded": {fail(probe.ErrNotReady), false},
	} {
		onBench(t, name, func(t *testing.T, b *bench) {
			b.start(firstJob)
			c.cause(b)
			time.Sleep(time.Minute)
			b.stop()
			if b.stopped[firstJob] != c.stops || b.Doomed(firstJob, gpu0) != c.stops {
				t.Errorf("stopped: %v", b.stopped)
			}
		})
	}
}

func TestALostGPUIsOneErrorHoweverOftenItIsRead(t *testing.T) {
	onBench(t, "gpu0", func(t *testing.T, b *bench) {
		b.start(firstJob)
		b.report("gpu0", probe.Event{XID: probe.XIDOffTheBus})
		b.with(func() { b.err = probe.ErrLost })
		time.Sleep(time.Minute)
		b.Verify(t.Context(), gpu0)
		if note, _ := b.Conclude(t.Context(), firstJob, gpu0, true); !strings.Contains(note, "XID 79") || strings.Contains(note, "times") {
			t.Errorf("note %q", note)
		}
	})
}

// lostEvents is a driver whose waits for events fail, because another GPU is lost.
type lostEvents struct{ *bench }

func (lostEvents) Watch(context.Context, string, func(probe.Event)) error { return probe.ErrLost }

func TestAFailedWaitForEventsDoesNotBlameAGPUThatResponds(t *testing.T) {
	onBench(t, "gpu0", func(t *testing.T, b *bench) {
		b.stop()
		b.lib = lostEvents{b}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		b.watch(ctx, "gpu0")
		if len(b.faults) > 0 {
			t.Errorf("faults %q", b.faults)
		}
	})
}

func named(model string) func(*bench) {
	return func(b *bench) { b.SetModels(map[string]map[string]string{"gpu0": {"model": model}}) }
}
