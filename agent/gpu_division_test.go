package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/fsm/command"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// dividedAgent returns an agent whose gpu1 has 80G in so many parts.
func dividedAgent(t *testing.T, c config.Config, parts int) *agent {
	t.Helper()
	gpus := rack("ab")
	gpus[1].Facts = probe.Facts{"vram": "81920M", "vram_free": "81920M", "model": "H100"}
	c.Devices = []config.Device{{Name: "gpu0"}, {Name: "gpu1", Parts: parts, Labels: map[string]string{"room": "7"}}}
	a := newGPUAgent(t, c, new(fakeLibrary).show(gpus, nil))
	a.lookAtGPUs(t)
	return a
}

func TestTheHelloListsPartsBesideTheirGPU(t *testing.T) {
	c := testConfig(dataDir(t), newControl(t))
	a := dividedAgent(t, c, 4)
	a.observe()
	a.facts.AwaitLabels(t.Context())
	hello := a.Hello()
	if len(hello.Devices) != 2 || len(hello.Parts) != 4 || !slices.Contains(hello.Devices[1].Detected, model.KV{Key: "vram", Value: "81920M"}) {
		t.Fatalf("devices %+v, parts %+v, want 2 whole GPUs and 4 parts", hello.Devices, hello.Parts)
	}
	labels := map[string]string{}
	for _, l := range slices.Concat(hello.Parts[3].Declared, hello.Parts[3].Detected) {
		labels[l.Key] = l.Value
	}
	for key, want := range map[string]string{"vram": "19G", "vram_free": "", model.WholeVRAMLabel: "81920M", "model": "H100", "room": "7"} {
		if labels[key] != want {
			t.Errorf("a part has %s=%q, want %q", key, labels[key], want)
		}
	}
	if !slices.ContainsFunc(a.Facts().Labels, func(d model.DeviceLabels) bool { return d.Name == "gpu1-4of4" }) {
		t.Error("later changes of a part's labels are not reported")
	}
}

func TestAnotherDivisionWaitsForTheJobsOfTheEarlierOne(t *testing.T) {
	c := testConfig(dataDir(t), newControl(t))
	on := func(device string, job, lease uint64, script string) wire.Order {
		o := order(wire.OrderStart, job, lease, sh(script)...)
		o.Start.Devices = []string{"box:" + device}
		return o
	}
	a := dividedAgent(t, c, 4)
	started := filepath.Join(c.DataDir, "started")
	a.Order(t.Context(), on("gpu1-1of4", 1, 1, "touch "+started+"; exec sleep 600"))
	await.True(t, "the first job", func() bool { _, err := os.Stat(started); return err == nil })
	a.close(a.stop)

	a = dividedAgent(t, c, 2)
	if err := a.adopt(); err != nil {
		t.Fatal(err)
	}
	if got, want := a.Hello().Devices[1].FormerParts, []model.FormerPart{{Name: "gpu1-1of4", Begun: 1}}; !slices.Equal(got, want) {
		t.Errorf("the hello has the former parts %v, want %v", got, want)
	}
	for _, device := range []string{"gpu1", "gpu1-2of2"} {
		if ack := a.Order(t.Context(), on(device, 2, 2, "true")); ack.Code != wire.OrderBusy {
			t.Errorf("%s beside gpu1-1of4: %+v, want busy", device, ack)
		}
	}
	inside := on("gpu1-1of4", 3, 1, "echo $RC_GPU_UUIDS >"+filepath.Join(c.DataDir, "seen"))
	inside.Start.Hold = 1
	a.Order(t.Context(), inside)
	if o := a.awaitOutcome(t, key{3, 1}); o.End != model.EndExited || strings.TrimSpace(read(t, c.DataDir, "seen")) != "GPU-b" {
		t.Errorf("a command inside the earlier job: %+v, want it to run on GPU-b", o)
	}
	a.Order(t.Context(), wire.Order{Kind: wire.OrderKill, Job: 1, Lease: 1})
	a.awaitOutcome(t, key{1, 1})
	for i, tt := range []struct {
		device string
		want   model.EndKind
	}{{"gpu9-2of4", model.EndStartFailed}, {"gpu1-2of4", model.EndExited}, {"gpu1-2of2", model.EndExited}, {"gpu1", model.EndExited}} {
		n := uint64(4 + i)
		a.Order(t.Context(), on(tt.device, n, n, "true"))
		if o := a.awaitOutcome(t, key{n, n}); o.End != tt.want {
			t.Errorf("%s: %+v, want end %v", tt.device, o, tt.want)
		}
	}
}

func TestAJobOnAnEarlierPartDoesNotSkipNewHooks(t *testing.T) {
	c := testConfig(dataDir(t), newControl(t))
	c.Devices = devicesNamed("gpu0")
	c.Devices[0].Hooks.OnAcquire = "/bin/true"
	a := newGPUAgent(t, c, nil)
	o := order(wire.OrderStart, 1, 1, "true")
	o.Start.Devices = []string{"box:gpu0-1of2"}
	a.Order(t.Context(), o)
	if got := a.awaitOutcome(t, key{1, 1}); got.End != model.EndStartFailed {
		t.Errorf("%+v, want a failed start", got)
	}
}

func TestAFaultUnderANameThatTheClusterLacksIsDropped(t *testing.T) {
	a := dividedAgent(t, testConfig(dataDir(t), newControl(t)), 2)
	for _, device := range []string{"gpu0", "gpu1", "gpu1-1of2"} {
		a.faultNow(device, "broken")
	}
	for _, f := range a.Faults() {
		a.FaultAcked(wire.FaultAck{Fault: f, Code: string(command.DeviceNotFound)})
	}
	if left := a.faulted(); len(left) != 1 || left["gpu0"] == "" {
		t.Errorf("faults %v, want only that of the whole gpu0", left)
	}
}
