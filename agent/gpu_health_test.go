package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// fakeGPUs returns the values that a test sets, by UUID. The default is an empty value.
type fakeGPUs struct {
	mu     sync.Mutex // guards the fields below
	use    map[string]func(context.Context) (probe.Use, error)
	state  map[string]func(context.Context) (probe.State, error)
	events map[string]func(context.Context, func(probe.Event)) error
	emits  map[string]func(probe.Event)
}

func newFakeGPUs() *fakeGPUs {
	return &fakeGPUs{
		use: map[string]func(context.Context) (probe.Use, error){}, state: map[string]func(context.Context) (probe.State, error){},
		events: map[string]func(context.Context, func(probe.Event)) error{}, emits: map[string]func(probe.Event){},
	}
}

func (f *fakeGPUs) GPUs(context.Context) ([]probe.GPU, error) {
	return []probe.GPU{{Index: 0, UUID: "GPU-0"}, {Index: 1, UUID: "GPU-1"}}, nil
}

func (f *fakeGPUs) Use(ctx context.Context, uuid string) (probe.Use, error) {
	f.mu.Lock()
	say := f.use[uuid]
	f.mu.Unlock()
	if say == nil {
		return probe.Use{TotalBytes: 80 << 30, Exact: true}, nil
	}
	return say(ctx)
}

func (f *fakeGPUs) State(ctx context.Context, uuid string) (probe.State, error) {
	f.mu.Lock()
	say := f.state[uuid]
	f.mu.Unlock()
	if say == nil {
		return probe.State{}, nil
	}
	return say(ctx)
}

func (f *fakeGPUs) Watch(ctx context.Context, uuid string, emit func(probe.Event)) error {
	f.mu.Lock()
	say := f.events[uuid]
	f.emits[uuid] = emit
	f.mu.Unlock()
	if say != nil {
		return say(ctx, emit)
	}
	<-ctx.Done()
	return nil
}

func (f *fakeGPUs) set(uuid string, use func(context.Context) (probe.Use, error), state func(context.Context) (probe.State, error)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if use != nil {
		f.use[uuid] = use
	}
	if state != nil {
		f.state[uuid] = state
	}
}

// report makes a GPU report errors after a watch has started.
func (f *fakeGPUs) report(t *testing.T, uuid string, xids ...uint64) {
	t.Helper()
	await.True(t, "a watch of "+uuid, func() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.emits[uuid] != nil })
	f.mu.Lock()
	emit := f.emits[uuid]
	f.mu.Unlock()
	for _, x := range xids {
		emit(probe.Event{XID: x})
	}
}

func gpuConfig(t *testing.T) config.Config {
	return config.Config{
		Controllers: []string{"127.0.0.1:1"}, Token: token, CAPin: authority(token).Pin(), Host: "box", DataDir: dataDir(t), KillGrace: 20 * time.Second, KeepJobs: 100, KeepBytes: 1 << 30,
		Devices: []config.Device{{Name: "gpu0", Bind: "GPU-0"}, {Name: "gpu1", Bind: "GPU-1"}, {Name: "sim", Simulated: true}},
	}
}

// newHealthAgent is newTestAgent with GPUs and shorter timeouts.
func newHealthAgent(t *testing.T, config config.Config, gpus probe.Library) *agent {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(config.DataDir, jobsDir), 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	a, err := newAgent(ctx, config, Deps{Logger: testLog(t), Exec: executable(t), GPUs: gpus})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.close(cancel) })
	a.accounts = selfAccounts
	a.health.CleanWithin, a.health.WatchAgain = 500*time.Millisecond, 10*time.Millisecond
	if err := a.adopt(); err != nil {
		t.Fatal(err)
	}
	a.observe()
	await.True(t, "the devices are bound", func() bool { return a.gpus.UUID("gpu0") != "" && a.gpus.UUID("gpu1") != "" })
	return a
}

// gate is a job that runs until finish.
type gate struct {
	path string
	a    *agent
	n    uint64
}

// hold starts a job that exits with code after finish.
func (a *agent) hold(t *testing.T, n uint64, code int, devices ...string) gate {
	t.Helper()
	g := gate{path: filepath.Join(t.TempDir(), "go"), a: a, n: n}
	start := order(wire.OrderStart, n, n, sh(fmt.Sprintf("while [ ! -e %s ]; do sleep 0.02; done; exit %d", g.path, code))...)
	start.Start.Devices = nil
	for _, d := range devices {
		start.Start.Devices = append(start.Start.Devices, "box:"+d)
	}
	if ack := a.Order(context.Background(), start); ack.Code != "" {
		t.Fatalf("ack %+v", ack)
	}
	await.True(t, "running", func() bool { p, o := a.phase(key{n, n}); return p == wire.PhaseRunning || o != nil })
	return g
}

// finish lets the job end and returns its outcome.
func (g gate) finish(t *testing.T) model.Outcome {
	t.Helper()
	if err := os.WriteFile(g.path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return g.a.awaitOutcome(t, key{g.n, g.n})
}

func (a *agent) wantFault(t *testing.T, device string, texts ...string) {
	t.Helper()
	for _, f := range a.Faults() {
		if f.Device != device {
			continue
		}
		for _, text := range texts {
			if !strings.Contains(f.Detail, text) {
				t.Errorf("fault of %s: %q has no %q", device, f.Detail, text)
			}
		}
		return
	}
	t.Errorf("no fault of %s; faults are %v", device, a.Faults())
}

func (a *agent) wantNoFaults(t *testing.T) {
	t.Helper()
	if f := a.Faults(); len(f) != 0 {
		t.Errorf("faults %v", f)
	}
}

// TestAnOutcomeHasTheUseOfTheGPUs of the job only, and not for jobs without a measured GPU.
func TestAnOutcomeHasTheUseOfTheGPUs(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	for _, uuid := range []string{"GPU-0", "GPU-1"} {
		gpus.set(uuid, nil, func(context.Context) (probe.State, error) {
			return probe.State{Measured: true, Idle: uuid == "GPU-1"}, nil
		})
	}
	a := newHealthAgent(t, gpuConfig(t), gpus)
	read := func() {
		t.Helper()
		if _, err := a.health.Labels(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	read()
	read()
	before := a.health.Used([]string{"gpu0", "gpu1"})
	j := a.hold(t, 1, 0, "gpu0", "gpu1")
	read()
	o, all := j.finish(t), a.health.Used([]string{"gpu0", "gpu1"})
	if o.GPU == nil || before.IdleMS == 0 || o.GPU.IdleMS <= 0 || o.GPU.IdleMS >= o.GPU.MeasuredMS || o.GPU.MeasuredMS > all.MeasuredMS-before.MeasuredMS {
		t.Errorf("%+v of %+v, before %+v", o.GPU, all, before)
	}
	gpus.set("GPU-0", nil, func(context.Context) (probe.State, error) { return probe.State{}, nil })
	j = a.hold(t, 2, 0, "gpu0")
	read()
	if o := j.finish(t); o.GPU != nil {
		t.Errorf("not measured, but %+v", o.GPU)
	}
}
