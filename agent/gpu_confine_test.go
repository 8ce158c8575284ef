package agent

import (
	"fmt"
	"testing"

	"rcd/agent/shim"
	"rcd/wire"
)

func TestAJobInsideAnotherDerivesItsOwnVariablesForGPUs(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	config.Devices = devicesNamed("gpu0", "gpu1", "gpu2")
	lib := new(fakeLibrary).show(rack("abc"), nil)
	a := newGPUAgent(t, config, lib)
	a.lookAtGPUs(t)
	both := []string{"box:gpu1", "box:gpu2"}
	start := func(o wire.Order, devices []string, env map[string]string, want string) {
		t.Helper()
		o.Start.Devices, o.Start.Env = devices, env
		a.start1(t, o)
		spec, err := shim.Load(a.dirOf(key{o.Start.Job, o.Start.Lease}))
		if got := fmt.Sprint(spec.Env["CUDA_VISIBLE_DEVICES"], " ", spec.Env[gpuUUIDsEnv], " ", spec.Env[processesEnv]); err != nil || got != want {
			t.Errorf("job %d: %q, %v, want %q", o.Start.Job, got, err, want)
		}
	}
	start(order(wire.OrderStart, 1, 1, "sleep", "600"), both, nil, "1,2 GPU-b,GPU-c 2")
	start(insideOrder(wire.OrderStart, 2, "sleep", "600"), both[1:], nil, "2 GPU-c ")
	start(insideOrder(wire.OrderStart, 3, "sleep", "600"), both, map[string]string{processesEnv: "5", gpuUUIDsEnv: "mine"}, "1,2 mine 5")
	lib.show(rack("bc"), nil) // the numbers of the outer job now name other GPUs
	start(insideOrder(wire.OrderStart, 4, "sleep", "600"), both, nil, "0,1 GPU-b,GPU-c 2")
}
