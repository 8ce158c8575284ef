package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// holdOrder starts hold n under lease n.
func holdOrder(n uint64) wire.Order {
	o := order(wire.OrderStart, n, n, "none")
	o.Start.Kind = model.KindHold
	return o
}

// insideOrder is an order for a job inside hold 1.
func insideOrder(kind wire.OrderKind, job uint64, command ...string) wire.Order {
	o := order(kind, job, 1, command...)
	o.Start.Hold = 1
	return o
}

func (a *agent) start1(t *testing.T, o wire.Order) {
	t.Helper()
	if ack := a.Order(context.Background(), o); ack.Code != "" {
		t.Fatalf("ack %+v", ack)
	}
	await.True(t, "running", func() bool { p, end := a.phase(key{o.Job, o.Lease}); return p == wire.PhaseRunning || end != nil })
}

func TestARepeatedStartInsideAHoldNeverStartsTwice(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	a := newTestAgent(t, config)
	runs := filepath.Join(t.TempDir(), "runs")
	a.start1(t, holdOrder(1))
	start := insideOrder(wire.OrderStart, 2, sh("echo x >> "+runs+"; exec sleep 600")...)
	a.start1(t, start)
	if ack := a.Order(context.Background(), start); ack.Code != "" || ack.Job == nil || ack.Job.Phase != wire.PhaseRunning {
		t.Errorf("ack while it runs %+v", ack)
	}
	await.True(t, "it has said that it ran", func() bool { return lines(runs) == 1 })
	a.Order(context.Background(), order(wire.OrderKill, 2, 1))
	a.awaitOutcome(t, key{2, 1})
	a.Acked(wire.OutcomeAck{Job: 2, Lease: 1})
	if ack := a.Order(context.Background(), start); ack.Job == nil || ack.Job.Phase != wire.PhaseEnded {
		t.Errorf("ack after the ack %+v", ack)
	}
	// Its record is lost, and the agent another one.
	b := newTestAgent(t, config)
	b.Acked(wire.OutcomeAck{Job: 2, Lease: 1})
	if err := os.RemoveAll(filepath.Join(config.DataDir, jobsDir, "2-1")); err != nil {
		t.Fatal(err)
	}
	if ack := b.Order(context.Background(), start); ack.Job == nil || ack.Job.Phase != wire.PhaseEnded {
		t.Errorf("ack without a record %+v", ack)
	}
	if o := b.awaitOutcome(t, key{2, 1}); o.Reason != reasonRecordLost || len(o.Faults) > 0 {
		t.Errorf("outcome %+v", o)
	}
	if n := lines(runs); n != 1 {
		t.Errorf("it ran %d times", n)
	}
	b.start1(t, insideOrder(wire.OrderStart, 3, "true")) // other jobs can still start
	if o := b.awaitOutcome(t, key{3, 1}); o.ExitCode == nil || *o.ExitCode != 0 {
		t.Errorf("outcome %+v", o)
	}
}

func TestAJobInsideAHoldStartsOnlyWhileTheHoldRuns(t *testing.T) {
	b := newHooked(t, 0, untilThere("go"), "")
	a := newTestAgent(t, b.Config)
	inside := insideOrder(wire.OrderStart, 2, "true")
	if ack := a.Order(context.Background(), inside); ack.Code != wire.OrderBusy {
		t.Errorf("before its hold: %+v", ack)
	}
	a.Order(context.Background(), holdOrder(1))
	if ack := a.Order(context.Background(), inside); ack.Code != "" || ack.Job.Phase != wire.PhaseStarting {
		t.Errorf("while the hold acquires: %+v", ack)
	}
	other := insideOrder(wire.OrderStart, 3, "true")
	other.Start.Devices = []string{"box:gpu1"}
	if ack := a.Order(context.Background(), other); ack.Code != wire.OrderFailed {
		t.Errorf("on another device: %+v", ack)
	}
	b.touch(t, "go")
	if o := a.awaitOutcome(t, key{2, 1}); o.ExitCode == nil || *o.ExitCode != 0 {
		t.Errorf("outcome %+v", o)
	}
	a.Order(context.Background(), order(wire.OrderKill, 1, 1))
	a.awaitOutcome(t, key{1, 1})
	for _, acked := range []bool{false, true} {
		job := uint64(4)
		if acked {
			job = 5
			a.Acked(wire.OutcomeAck{Job: 1, Lease: 1})
		}
		a.Order(context.Background(), insideOrder(wire.OrderStart, job, "true"))
		if o := a.awaitOutcome(t, key{job, 1}); o.End != model.EndWithHold || o.Reason != "hold j-1 ended" || o.ExitCode != nil {
			t.Errorf("after its hold, acked %v: %+v", acked, o)
		}
	}
	await.True(t, "released", func() bool { return b.ran("gpu0") == "acquire box:gpu0 j-1 ann\nrelease box:gpu0 j-1 ann\n" })
}

func TestAJobInsideDoesNotBeginOnceItsHoldIsOver(t *testing.T) {
	dir := t.TempDir()
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	at, goOn := make(chan struct{}), make(chan struct{})
	var holding atomic.Bool
	a.deps.reached = func(p point) { // before the hold starts, whose goroutine reads it
		if p == atFenceRaised && holding.Load() {
			at <- struct{}{}
			<-goOn
		}
	}
	a.start1(t, holdOrder(1))
	holding.Store(true)
	a.Order(context.Background(), insideOrder(wire.OrderStart, 2, "touch", dir+"/ran"))
	<-at
	a.Order(context.Background(), order(wire.OrderKill, 1, 1))
	a.awaitOutcome(t, key{1, 1})
	close(goOn)
	if o := a.awaitOutcome(t, key{2, 1}); o.End != model.EndWithHold || o.Reason != "hold j-1 ended" || exists(dir, "ran") {
		t.Errorf("outcome %+v", o)
	}
}

// A kill that arrives before the hold must not prevent the hold from starting.
func TestAJobInsideThatIsKilledBeforeItsHoldComesLetsTheHoldBegin(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	a := newTestAgent(t, config)
	kill := insideOrder(wire.OrderKill, 2, "true")
	a.Order(context.Background(), kill)
	if o := a.awaitOutcome(t, key{2, 1}); o.End != model.EndKilled {
		t.Errorf("outcome %+v", o)
	}
	b := newTestAgent(t, config)
	b.start1(t, holdOrder(1))
	if p, o := b.phase(key{1, 1}); p != wire.PhaseRunning {
		t.Fatalf("the hold: %v, %+v", p, o)
	}
	b.Acked(wire.OutcomeAck{Job: 2, Lease: 1})
	_ = os.RemoveAll(filepath.Join(config.DataDir, jobsDir, "2-1"))
	b.Order(context.Background(), insideOrder(wire.OrderStart, 2, "true"))
	if o := b.awaitOutcome(t, key{2, 1}); o.Reason != reasonRecordLost {
		t.Errorf("the killed one, ordered again: %+v", o)
	}
}

func TestALaterLeaseWaitsForEveryJobInsideTheEarlier(t *testing.T) {
	dir := t.TempDir()
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	a.start1(t, holdOrder(1))
	a.start1(t, insideOrder(wire.OrderStart, 2, sh("exec 2>/dev/null; trap ': > "+dir+"/asked' TERM; : > "+dir+"/up; until [ -e "+dir+"/asked ]; do sleep 0.01; done; sleep 0.1; : > "+dir+"/gone")...))
	await.True(t, "its trap", func() bool { return exists(dir, "up") })
	a.Order(context.Background(), order(wire.OrderStart, 3, 3, sh("[ -e "+dir+"/gone ]")...))
	if o := a.awaitOutcome(t, key{3, 3}); o.ExitCode == nil || *o.ExitCode != 0 {
		t.Errorf("it began beside the job of the earlier lease: %+v", o)
	}
	for _, k := range []key{{1, 1}, {2, 1}} {
		if o := a.awaitOutcome(t, k); !strings.HasPrefix(o.Reason, reasonSuperseded) && o.Reason != "hold j-1 ended" {
			t.Errorf("%v ended with %+v", k, o)
		}
	}
}

// The test ends a hold and its jobs at the same time, many times.
func TestDevicesAreCheckedOnceWhenJobsEndTogether(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	var mu sync.Mutex
	looks := map[uint64]int{}
	a.checks = []check{{name: "count", lease: true, inspect: func(_ context.Context, j *job, _ model.Outcome) finding {
		a.mu.Lock()
		for _, other := range a.jobs {
			if other.lease == j.lease && other.usesDevices() {
				t.Errorf("the check for job %d ran while job %d was running", j.job, other.job)
			}
		}
		a.mu.Unlock()
		mu.Lock()
		defer mu.Unlock()
		looks[j.lease]++
		return finding{}
	}}}
	for lease := uint64(1); lease <= 50; lease++ {
		var jobs []*job
		for n := range uint64(4) {
			j := a.occupy(key{lease*10 + n, lease}, "gpu0")
			j.state = jobRunning
			if n > 0 {
				j.hold = lease * 10
			}
			jobs = append(jobs, j)
		}
		var wait sync.WaitGroup
		for _, j := range jobs {
			wait.Go(func() { a.end(j, model.Outcome{End: model.EndKilled}, true) })
		}
		wait.Wait()
		mu.Lock()
		if looks[lease] != 1 {
			t.Errorf("lease %d was checked %d times", lease, looks[lease])
		}
		mu.Unlock()
	}
}

// The driver does not report which process caused the error.
func TestAGPUErrorCountsForEveryJobInside(t *testing.T) {
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	var mu sync.Mutex
	use := probe.Use{TotalBytes: 80 << 30, Exact: true}
	gpus.set("GPU-0", func(context.Context) (probe.Use, error) {
		mu.Lock()
		defer mu.Unlock()
		return use, nil
	}, nil)
	go7 := filepath.Join(t.TempDir(), "go")
	script := sh("while [ ! -e " + go7 + " ]; do sleep 0.02; done; exit 1")
	a.start1(t, holdOrder(1))
	gpus.report(t, "GPU-0", 31) // for the hold: a user works on its device
	a.start1(t, insideOrder(wire.OrderStart, 2, script...))
	mu.Lock()
	use.UsedBytes, use.Processes = 9<<30, []probe.Process{{PID: 1 << 30, Command: "left", UsedBytes: 9 << 30}}
	mu.Unlock()
	a.start1(t, insideOrder(wire.OrderStart, 3, script...)) // what the one before has left is not from before the lease
	gpus.report(t, "GPU-0", 13)
	if err := os.WriteFile(go7, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for job, other := range map[uint64]string{2: "j-3", 3: "j-2"} {
		o := a.awaitOutcome(t, key{job, 1})
		if !strings.Contains(o.Reason, "gpu0 reported") || !strings.Contains(o.Reason, "(also used by "+other+")") || strings.Contains(o.Reason, "31") {
			t.Errorf("job %d: %q", job, o.Reason)
		}
		if len(o.Faults) > 0 {
			t.Errorf("job %d was checked while the hold was running: %q", job, model.Details(o.Faults))
		}
	}
	a.health.CleanWithin = 100 * time.Millisecond
	a.Order(context.Background(), order(wire.OrderKill, 1, 1))
	if o := a.awaitOutcome(t, key{1, 1}); !strings.Contains(o.Reason, "31") || strings.Contains(o.Reason, "13") || !strings.Contains(model.Details(o.Faults), "9216 MiB in use by pid 1073741824 (left)") {
		t.Errorf("the hold: %q, %q", o.Reason, model.Details(o.Faults))
	}
}

// TestAJobInsideARunningJobStartsLikeThatJob: it has the variables and the directory of that job, except
// for those of rc, and ends with it.
func TestAJobInsideARunningJobStartsLikeThatJob(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	dir := t.TempDir()
	outer := order(wire.OrderStart, 1, 1, "sleep", "600")
	outer.Start.Cwd, outer.Start.Env = dir, map[string]string{"DATA": "/data", "LEVEL": "1", "CUDA_VISIBLE_DEVICES": "7"}
	a.start1(t, outer)
	inside := insideOrder(wire.OrderStart, 2, sh(`echo $DATA $LEVEL $CUDA_VISIBLE_DEVICES $RC_HOLD_ID >seen; sleep 600`)...)
	inside.Start.Env = map[string]string{"LEVEL": "2"}
	a.start1(t, inside)
	await.True(t, "output", func() bool { return lines(filepath.Join(dir, "seen")) == 1 })
	if raw, err := os.ReadFile(filepath.Join(dir, "seen")); err != nil || string(raw) != "/data 2 7 j-1\n" {
		t.Errorf("%v: %q", err, raw)
	}
	a.Order(t.Context(), order(wire.OrderKill, 1, 1))
	if o := a.awaitOutcome(t, key{2, 1}); o.End != model.EndWithHold || o.Reason != "job j-1 ended" {
		t.Errorf("outcome %+v", o)
	}
}
