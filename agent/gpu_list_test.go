package agent

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// splitRack is rack("ab") with one MIG instance on the GPU at a position.
func splitRack(place int) []probe.GPU {
	gpus := rack("ab")
	gpus[place].MIG, gpus[place].Instances = true, []probe.Instance{{UUID: "MIG-p"}}
	return gpus
}

// hello waits for the hello with an index.
func (c *control) hello(t *testing.T, index int) (h wire.Hello, devices []string) {
	t.Helper()
	await.True(t, "a hello", func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.hellos) > index {
			h = c.hellos[index]
		}
		return len(c.hellos) > index
	})
	for _, d := range h.Devices {
		devices = append(devices, d.Name)
	}
	return h, devices
}

func TestTheAgentStartsOverWithNewDevicesAndKeepsJobsAndSettings(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Devices, config.Auto = nil, true
	lib, instances, reloads := new(fakeLibrary).show(rack("ab"), nil), make(chan *agent, 2), make(chan Reload)
	startAgentWith(t, config, func(d *Deps) { d.GPUs, d.Reload, d.shaped = lib, reloads, func(a *agent) { instances <- a } })
	gate := filepath.Join(config.DataDir, "go")
	c.want(1, nil, sh("until [ -e "+gate+" ]; do sleep 0.01; done; exit 3")...)
	await.True(t, "the job runs", func() bool { return c.isRunning(1) })
	config.KillGrace += time.Second
	reloaded := make(chan struct{})
	reloads <- Reload{Config: config, Done: func() { close(reloaded) }}
	<-reloaded

	lib.show(splitRack(1), nil)
	(<-instances).lookAtGPUs(t)
	first, _ := c.hello(t, 0)
	h, devices := c.hello(t, 1)
	if !slices.Equal(devices, []string{"gpu0", "gpu1-mig0"}) || !slices.Equal(h.Replaced, []string{"gpu1"}) || h.Instance == first.Instance || len(h.Jobs) != 1 {
		t.Errorf("devices %v in %+v", devices, h)
	}
	if got := (<-instances).settings().KillGrace; got != config.KillGrace {
		t.Errorf("kill_grace is %v again", got)
	}
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if o := c.outcome(t, 1); o.ExitCode == nil || *o.ExitCode != 3 || o.Origin != model.OriginJob {
		t.Errorf("outcome %+v", o)
	}
}

func TestARestartOffersNoSliceOfALeasedGPU(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	config.Devices, config.Auto = nil, true
	lib := new(fakeLibrary).show(rack("ab"), nil)
	a := newGPUAgent(t, config, lib)
	a.runJob(t, 1, "true")
	lib.show(splitRack(0), nil)
	if got := newGPUAgent(t, config, lib).deviceNames(); !slices.Equal(got, []string{"gpu0", "gpu1"}) {
		t.Errorf("before the leader has ended the lease: %v", got)
	}
	a.Acked(wire.OutcomeAck{Job: 1, Lease: 1})
	b := newGPUAgent(t, config, lib)
	if got := b.deviceNames(); !slices.Equal(got, []string{"gpu1", "gpu0-mig0"}) || len(b.Faults()) != 0 {
		t.Errorf("afterwards: %v, faults %v", got, b.Faults())
	}
}

func TestAFaultThatStillHoldsIsReportedAgain(t *testing.T) {
	lib := new(fakeLibrary).show(rack("ab"), nil)
	a := newGPUAgent(t, testConfig(dataDir(t), newControl(t)), lib)
	a.lookAtGPUs(t)
	lib.show(nil, probe.ErrNotReady)
	for scan := range 3 {
		a.lookAtGPUs(t)
		if h := a.Hello(); len(h.Faults) != 2 || slices.ContainsFunc(h.Passed, func(p model.PassedCheck) bool { return p.Check == model.CheckDriver }) {
			t.Errorf("scan %d: faults %v, passed %v", scan, h.Faults, h.Passed)
		}
		ack(a)
		if len(a.Faults()) != 0 {
			t.Errorf("scan %d: %v after the ack", scan, a.Faults())
		}
	}
	a.lookAtGPUs(t)
	lib.show(rack("ab"), nil)
	a.lookAtGPUs(t)
	if len(a.Faults()) != 0 {
		t.Errorf("%v after the repair", a.Faults())
	}
}

func TestAHoldCanBeEnteredWhileTheDriverIsNotReady(t *testing.T) {
	lib := new(fakeLibrary).show(rack("ab"), nil)
	a := newGPUAgent(t, testConfig(dataDir(t), newControl(t)), lib)
	a.lookAtGPUs(t)
	a.start1(t, holdOrder(1))
	lib.show(nil, probe.ErrNotReady)
	a.lookAtGPUs(t)
	a.Order(t.Context(), insideOrder(wire.OrderStart, 2, "true"))
	if o := a.awaitOutcome(t, key{2, 1}); o.End != model.EndExited {
		t.Errorf("outcome %+v", o)
	}
}

func TestFoundGPUsHaveTheMaxRuntimeOfTheHostAndSlotsDoNot(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Devices, config.Auto = nil, true
	config.MaxRuntime, config.CPUSlots = time.Hour, 1
	startAgentWith(t, config, func(d *Deps) { d.GPUs = new(fakeLibrary).show(rack("ab"), nil) })
	h, _ := c.hello(t, 0)
	var limits []int64
	for _, d := range slices.Concat(h.Devices, h.Slots) {
		limits = append(limits, d.MaxRuntimeS)
	}
	if want := []int64{3600, 3600, 0}; !slices.Equal(limits, want) {
		t.Errorf("limits %v, want %v", limits, want)
	}
}
