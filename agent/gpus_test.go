package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/agent/config"
	"rcd/agent/facts"
	"rcd/agent/probe"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// fakeLibrary returns the GPUs that a test sets.
type fakeLibrary struct {
	mu   sync.Mutex
	gpus []probe.GPU
	err  error
}

func (g *fakeLibrary) GPUs(context.Context) ([]probe.GPU, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.gpus), g.err
}

func (g *fakeLibrary) show(gpus []probe.GPU, err error) *fakeLibrary {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gpus, g.err = gpus, err
	return g
}

// rack returns GPUs in the order of the driver, each in the slot of its letter: GPU-a is in the
// first.
func rack(letters string) []probe.GPU {
	var out []probe.GPU
	for i, letter := range letters {
		out = append(out, probe.GPU{Index: i, UUID: "GPU-" + string(letter), PCI: slot(letter), Facts: probe.Facts{"uuid": "GPU-" + string(letter)}})
	}
	slices.SortFunc(out, func(x, y probe.GPU) int { return strings.Compare(x.PCI, y.PCI) })
	return out
}

func slot(letter rune) string { return fmt.Sprintf("0000:%02x:00.0", 1+letter-'a') }

func devicesNamed(names ...string) (out []config.Device) {
	for _, n := range names {
		name, bind, _ := strings.Cut(n, "@")
		out = append(out, config.Device{Name: name, Bind: bind})
	}
	return out
}

// newGPUAgent returns an agent without a link that scans GPUs through lib on request.
func newGPUAgent(t *testing.T, config config.Config, lib probe.Library) *agent {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(config.DataDir, jobsDir), 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	a, err := newAgent(ctx, config, Deps{Logger: testLog(t), Exec: executable(t), GPUs: lib})
	if err != nil {
		cancel()
		t.Fatal(err)
	}
	t.Cleanup(func() { a.close(cancel) })
	a.accounts = selfAccounts
	return a
}

func (a *agent) lookAtGPUs(t *testing.T) facts.Labels {
	t.Helper()
	labels, err := a.gpus.Look(t.Context())
	if err != nil {
		t.Logf("inspect: %v", err)
	}
	return labels
}

func (a *agent) faulted() map[string]string {
	out := map[string]string{}
	for _, f := range a.Faults() {
		out[f.Device] = f.Detail
	}
	return out
}

func ack(a *agent) {
	for _, f := range a.Faults() {
		a.FaultAcked(wire.FaultAck{Fault: f})
	}
}

func TestAJobSeesItsGPUsByNumber(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Devices = devicesNamed("gpu0", "gpu1")
	a := newGPUAgent(t, config, new(fakeLibrary).show(rack("ba"), nil))
	a.lookAtGPUs(t)
	for i, tt := range []struct {
		env  map[string]string
		want string
	}{
		{nil, "PCI_BUS_ID 0,1"},
		{map[string]string{"CUDA_VISIBLE_DEVICES": "7", "CUDA_DEVICE_ORDER": "FASTEST_FIRST"}, "FASTEST_FIRST 7"},
		{map[string]string{"CUDA_VISIBLE_DEVICES": ""}, "PCI_BUS_ID"}, // none at all
	} {
		n := uint64(i + 1)
		o := order(wire.OrderStart, n, n, sh(`echo $CUDA_DEVICE_ORDER $CUDA_VISIBLE_DEVICES >`+filepath.Join(config.DataDir, fmt.Sprint("seen", i)))...)
		o.Start.Devices, o.Start.Env = []string{"box:gpu1", "box:gpu0"}, tt.env
		a.Order(t.Context(), o)
		a.awaitOutcome(t, key{n, n})
		if got := strings.TrimSpace(read(t, config.DataDir, fmt.Sprint("seen", i))); got != tt.want {
			t.Errorf("%v: %q, want %q", tt.env, got, tt.want)
		}
	}
}

func TestAJobWaitsForTheDriverOfABoundDeviceAndFailsWithoutIt(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	newGPUAgent(t, config, new(fakeLibrary).show(rack("ab"), nil)).lookAtGPUs(t)
	lib := new(fakeLibrary).show(nil, probe.ErrAbsent)
	a := newGPUAgent(t, config, lib)
	a.lookAtGPUs(t)
	for n := range uint64(3) {
		a.Order(t.Context(), order(wire.OrderStart, n+1, 10*(n+1), "true"))
		if n == 0 {
			a.Order(t.Context(), wire.Order{Kind: wire.OrderKill, Job: 1, Lease: 10})
			if o := a.awaitOutcome(t, key{1, 10}); o.End != model.EndKilled {
				t.Fatalf("killed while it waited: %+v", o)
			}
			continue
		}
		if phase, o := a.phase(key{n + 1, 10 * (n + 1)}); phase != wire.PhaseStarting || o != nil {
			t.Fatalf("job %d did not wait: %v, %+v", n+1, phase, o)
		}
		if n == 1 {
			lib.show(rack("ab"), nil)
			a.lookAtGPUs(t)
			if o := a.awaitOutcome(t, key{2, 20}); o.End != model.EndExited {
				t.Fatalf("the GPU has come: %+v", o)
			}
			lib.show(rack("b"), nil)
			a = newGPUAgent(t, config, lib)
			continue
		}
		a.lookAtGPUs(t)
		if o := a.awaitOutcome(t, key{3, 30}); o.End != model.EndStartFailed || o.Origin != model.OriginDevice || !strings.Contains(model.Details(o.Faults), "GPU-a of gpu0 is gone") {
			t.Errorf("the GPU does not come: %+v", o)
		}
	}
}

func TestAFailureOfAJobWhoseGPUDisappearsIsTheDevices(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	lib := new(fakeLibrary).show(rack("ab"), nil)
	a := newGPUAgent(t, config, lib)
	a.lookAtGPUs(t)
	end := func(n uint64, gpus []probe.GPU, err error, script string) model.Outcome {
		t.Helper()
		lib.show(rack("ab"), nil)
		a.lookAtGPUs(t)
		ack(a)
		gate := filepath.Join(config.DataDir, fmt.Sprint("go", n))
		a.Order(t.Context(), order(wire.OrderStart, n, n, sh("until [ -e "+gate+" ]; do sleep 0.01; done; "+script)...))
		await.True(t, "the job runs", func() bool { phase, _ := a.phase(key{n, n}); return phase == wire.PhaseRunning })
		lib.show(gpus, err)
		if err := os.WriteFile(gate, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		defer a.Acked(wire.OutcomeAck{Job: n, Lease: n})
		return a.awaitOutcome(t, key{n, n})
	}
	for i, tt := range []struct {
		name   string
		gpus   []probe.GPU
		err    error
		script string
		origin model.Origin
		reason string
	}{
		{"gone", rack("b"), nil, "exit 1", model.OriginDevice, "GPU-a of gpu0 is gone"},
		{"no driver", nil, probe.ErrAbsent, "exit 1", model.OriginHost, probe.ErrAbsent.Error()},
		{"not ready", nil, probe.ErrNotReady, "exit 1", model.OriginHost, probe.ErrNotReady.Error()},
		{"there", rack("ab"), nil, "exit 1", model.OriginJob, ""},
		{"another is gone", rack("a"), nil, "exit 1", model.OriginJob, ""},
		{"gone, and the job has succeeded", rack("b"), nil, "exit 0", model.OriginJob, ""},
	} {
		o := end(uint64(i+1), tt.gpus, tt.err, tt.script)
		if o.Origin != tt.origin || !strings.Contains(o.Reason, tt.reason) || tt.reason == "" && o.Reason != "" {
			t.Errorf("%s: origin %v, reason %q; want %v, %q", tt.name, o.Origin, o.Reason, tt.origin, tt.reason)
		}
	}
}

// TestAHoldIsIdleUntilItsDeviceIsUsed: the jobs inside are not reported, because they use the same device.
func TestAHoldIsIdleUntilItsDeviceIsUsed(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	config.Devices[0].Simulated = true
	a := newTestAgent(t, config)
	a.start1(t, holdOrder(1))
	a.start1(t, insideOrder(wire.OrderStart, 2, "sleep", "600"))
	dir := filepath.Join(config.DataDir, simulatedUse)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	read := func(percent string) []model.IdleJob {
		t.Helper()
		err := os.WriteFile(filepath.Join(dir, "gpu0"), []byte(percent), 0o600)
		for range 2 {
			time.Sleep(5 * time.Millisecond)
			err = errors.Join(err, a.health.ReadSimulated(dir))
		}
		if err != nil {
			t.Fatal(err)
		}
		return a.Idle()
	}
	if idle := a.Idle(); idle != nil {
		t.Errorf("without a measurement: %+v", idle)
	}
	hold := model.JobRef{Job: 1, Lease: 1}
	if idle := read("0"); len(idle) != 1 || idle[0].JobRef != hold || idle[0].IdleMS == 0 {
		t.Errorf("unused: %+v", idle)
	}
	if idle := read("20"); len(idle) != 1 || idle[0] != (model.IdleJob{JobRef: hold}) {
		t.Errorf("in use: %+v", idle)
	}
}
