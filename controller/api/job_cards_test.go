package api

import (
	"context"
	"reflect"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// GPULoads implements Backend. Only the GPU rig:gpu0 reports its utilization.
func (n *node) GPULoads(_ context.Context, hosts []string) map[string]map[string]wire.GPULoad {
	all := map[string]map[string]wire.GPULoad{}
	for _, host := range hosts {
		if host == "rig" {
			all[host] = map[string]wire.GPULoad{"gpu0": rigLoad}
		}
	}
	return all
}

var rigLoad = wire.GPULoad{Utilization: new(97), MemoryUsed: new(uint64(1 << 30)), MemorySize: 80 << 30}

func (c *cluster) registerRig() {
	card := func(name, vram string) []model.KV {
		return []model.KV{{Key: "compute_cap", Value: "8.0"}, {Key: "cuda", Value: "12.8"}, {Key: "model", Value: name}, {Key: "vendor", Value: "nvidia"}, {Key: "vram", Value: vram}}
	}
	large, small := card("NVIDIA A100", "81559M"), card("NVIDIA A30", "24258M")
	c.must(&command.AgentRegister{
		Host: "rig", MachineID: "rig", BootID: "boot", Instance: "agent-3", Proof: model.Proof{SurvivorsChecked: true},
		Devices: []model.DeviceSpec{{Name: "gpu0", Detected: large}, {Name: "gpu1", Detected: large}, {Name: "gpu2", Detected: small}},
	})
}

func TestAJobShowsItsGPUModelsWhenSubmittedRunningAndEnded(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.registerRig()
		n := c.nodes["c2"]
		want := []wire.Card{
			{Count: 1, Model: "NVIDIA A30", MemoryGiB: 24, Vendor: "nvidia", ComputeCap: "8.0", CUDA: "12.8"},
			{Count: 2, Model: "NVIDIA A100", MemoryGiB: 80, Vendor: "nvidia", ComputeCap: "8.0", CUDA: "12.8"},
		}
		if job := n.submit(`{"selector":"vendor=nvidia","count":3,"command":["true"],"submitter":"ann"}`); !reflect.DeepEqual(job.Cards, want) {
			t.Errorf("submit: %+v", job.Cards)
		}
		c.must(&command.JobStart{JobRef: c.ref(1), Host: "rig", Instance: "agent-3"})
		for _, state := range []string{"running", "ended"} {
			if view := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)); !reflect.DeepEqual(view.Job.Cards, want) {
				t.Errorf("%s: %+v", state, view.Job.Cards)
			}
			if why, _ := n.reasons("j-1"); !strings.Contains(why.State, state) || !strings.HasSuffix(why.State, " rig:gpu0-2 (A30, 24G; 2 x A100, 80G)") {
				t.Errorf("%s: %s", state, why.State)
			}
			if state == "running" {
				c.must(&command.JobFinish{Host: "rig", Instance: "agent-3", Outcome: model.Outcome{JobRef: c.ref(1), End: model.EndExited, ExitCode: new(int32(1))}})
			}
		}
	})
}

func TestDevicesHaveTheirLoadUnlessTheReadIsStale(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.registerRig()
		n := c.nodes["c2"]
		devices := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices?prefix=rig:", "", 200))
		if !reflect.DeepEqual(devices[0].Load, &rigLoad) || devices[1].Load != nil {
			t.Errorf("loads: %+v and %+v", devices[0].Load, devices[1].Load)
		}
		if one := decode[wire.Describe](t, n.ask("GET", "/v1/devices/rig:gpu0/describe", "", 200)); !reflect.DeepEqual(one.Load, &rigLoad) {
			t.Errorf("the description: %+v", one.Load)
		}
		if text := n.ask("GET", "/v1/devices?stale=true", "", 200); strings.Contains(text, `"load"`) {
			t.Errorf("a stale read: %s", text)
		}
	})
}

func TestAJobShowsWhetherItsLimitIsThatOfItsDevice(t *testing.T) {
	for option, want := range map[string]bool{"": true, `"max_runtime_seconds":3600,`: false} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.nodes["c1"]
			if job := n.submit(`{` + option + `"device_id":"box:gpu0","command":["true"],"submitter":"ann"}`); job.LimitOfDevice != want {
				t.Errorf("with %q, the submission returns %+v", option, job)
			}
			if job := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)).Job; job.LimitOfDevice != want || job.MaxRuntimeSeconds != 3600 {
				t.Errorf("with %q: %+v", option, job)
			}
		})
	}
}
