package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// inSlot1 moves the job of an order to the second slot.
func inSlot1(o wire.Order) wire.Order {
	o.Start.Devices, o.Start.NoGPU = []string{"box:cpu/1"}, true
	return o
}

func TestAHostWithGPUsDeclaresSlotsWithOnlyItsOwnLabels(t *testing.T) {
	for letters, want := range map[string]int{"ab": 2, "": 0} {
		c := newControl(t)
		config := testConfig(dataDir(t), c)
		config.Rack, config.SlotMaxRuntime = "r7", time.Hour
		r := startAgentWith(t, config, func(d *Deps) { d.GPUs = new(fakeLibrary).show(rack(letters), nil) })
		var hello wire.Hello
		labels := map[string][]model.KV{}
		await.True(t, "facts", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, f := range c.facts {
				for _, d := range f.Labels {
					hello, labels[d.Name] = c.hellos[0], d.Labels
				}
			}
			return len(labels) >= 2+want
		})
		r.stop()
		if len(hello.Devices) != 2 || len(hello.Slots) != want {
			t.Fatalf("with the GPUs %q: %+v", letters, hello)
		}
		for _, s := range hello.Slots {
			if s.MaxRuntimeS != 3600 {
				t.Errorf("%s allows %d s, want 3600", s.Name, s.MaxRuntimeS)
			}
			has := func(key string) bool {
				return slices.ContainsFunc(labels[s.Name], func(l model.KV) bool { return l.Key == key })
			}
			if !slices.Equal(s.Declared, []model.KV{{Key: model.RackLabel, Value: "r7"}}) || !has(model.MemoryLabel) || !has(model.CPUsLabel) || has("uuid") {
				t.Errorf("%s has %v and %v", s.Name, s.Declared, labels[s.Name])
			}
		}
	}
}

func TestAJobInASlotCannotGiveItselfAGPU(t *testing.T) {
	a := newGPUAgent(t, testConfig(dataDir(t), newControl(t)), new(fakeLibrary).show(rack("ab"), nil))
	dev := twoNodes(t, a)
	opens := func(name string) string {
		return "cd " + dev + "; { env | grep -e _VISIBLE_ -e GPU_UUIDS | sort; for n in 0 1; do (exec < nvidia$n) && echo $n; done; } > " + name + ".tmp; mv " + name + ".tmp " + name
	}
	for i, o := range []wire.Order{order(wire.OrderStart, 1, 1, sh(opens("0")+"; exec sleep 600")...), insideOrder(wire.OrderStart, 2, sh(opens("1"))...)} {
		o.Start.Env = map[string]string{"CUDA_VISIBLE_DEVICES": "0", "HIP_VISIBLE_DEVICES": "0", "ROCR_VISIBLE_DEVICES": "0"}
		a.start1(t, inSlot1(o))
		await.True(t, "the output", func() bool { return exists(dev, fmt.Sprint(i)) })
		if got := read(t, dev, fmt.Sprint(i)); got != "CUDA_VISIBLE_DEVICES=\nHIP_VISIBLE_DEVICES=\nRC_GPU_UUIDS=\n" {
			t.Errorf("job %d: %q", o.Job, got)
		}
	}
}

func TestScriptsOfDevicesDoNotRunForASlot(t *testing.T) {
	config, dir := testConfig(dataDir(t), newControl(t)), t.TempDir()
	ran := filepath.Join(t.TempDir(), "ran")
	path := executableFile(t, filepath.Join(dir, "note"), "echo $RC_EVENT $RC_DEVICE >> "+ran)
	config.CPUSlots, config.Verify = 2, script.VerifyConfig{Dir: dir, Timeout: time.Minute, Budget: time.Minute}
	config.Devices[0].Hooks = script.Hooks{OnAcquire: path, Timeout: time.Minute}
	a := newTestAgent(t, config)
	for _, o := range []wire.Order{inSlot1(order(wire.OrderStart, 1, 1, "false")), order(wire.OrderStart, 2, 2, "false")} {
		a.start1(t, o)
		a.awaitOutcome(t, key{o.Job, o.Lease})
	}
	if got, want := read(t, ran), fmt.Sprintf("%s box:gpu0\n%s box:gpu0\n", script.Acquire, script.Verify); got != want {
		t.Errorf("ran %q, want %q", got, want)
	}
}

func TestAJobKeepsItsSlotAndItsShareWhenTheSlotsAreRemoved(t *testing.T) {
	config, dir := testConfig(dataDir(t), newControl(t)), t.TempDir()
	config.CPUSlots = 2
	first := inSlot1(order(wire.OrderStart, 1, 1, sh("cd "+dir+"; echo $RC_MEMORY >> memory; "+untilThere("go"))...))
	a := newTestAgent(t, config)
	a.start1(t, first)
	if line := a.status().Line(); line != "1 jobs on 0 of 2 devices" {
		t.Errorf("status %q", line)
	}
	a.close(a.stop)

	config.CPUSlots, config.NoCPUSlots = 0, true
	a = newTestAgent(t, config)
	a.start1(t, first) // repeated
	a.start1(t, inSlot1(insideOrder(wire.OrderStart, 2, sh("echo $RC_MEMORY >> "+dir+"/memory")...)))
	a.awaitOutcome(t, key{2, 1})
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if o := a.awaitOutcome(t, key{1, 1}); o.End != model.EndExited || len(o.Faults) > 0 {
		t.Errorf("outcome %+v", o)
	}
	share := proc.Share{Devices: 1, HostDevices: 2, Slots: 2, InSlot: true}.Of(proc.HostCapacity())
	if got := read(t, dir, "memory"); got != fmt.Sprintf("%d\n%[1]d\n", share.Memory) {
		t.Errorf("RC_MEMORY was %q, want twice %d", got, share.Memory)
	}
	a.start1(t, inSlot1(order(wire.OrderStart, 3, 3, "true")))
	if o := a.awaitOutcome(t, key{3, 3}); o.End != model.EndStartFailed {
		t.Errorf("a new job in a removed slot: %+v", o)
	}
	a.close(a.stop)

	config.CPUSlots, config.NoCPUSlots = 2, false
	if slots := newTestAgent(t, config).Hello().Slots; len(slots) != 2 || slots[0].Begun != 0 || slots[1].Begun != 1 {
		t.Errorf("the fence of the slots: %+v", slots)
	}
}
