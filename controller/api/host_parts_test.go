package api

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// registerDivided registers a host with one whole GPU, and gpu1 in the given number of parts.
func (c *cluster) registerDivided(parts int, jobs ...model.JobRef) {
	labels := func(vram string) []model.KV {
		return []model.KV{{Key: "host", Value: "rig"}, {Key: "model", Value: "NVIDIA L40"}, {Key: "vram", Value: vram}}
	}
	b := &command.AgentRegister{
		Host: "rig", MachineID: "rig", BootID: "boot", Instance: "agent-3", Proof: model.Proof{SurvivorsChecked: true},
		Protocol: wire.AgentProtocol, Jobs: jobs,
		Devices: []model.DeviceSpec{{Name: "gpu0", Detected: labels("48G"), MaxRuntimeS: 7200}, {Name: "gpu1", Detected: labels("48G")}},
	}
	for _, name := range model.PartNames("gpu1", parts) {
		b.Parts = append(b.Parts, model.DeviceSpec{Name: name, Detected: labels(model.PartVRAM(48<<30, parts))})
	}
	c.must(b)
}

func TestResponsesTellPartsFromWholeGPUs(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.ask("GET", "/v1/explain?vram_bytes=10737418240", "", 409)
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelParts})
		c.must(&command.FeatureRaise{Level: command.LevelParts})
		before := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200))
		c.registerDivided(2)
		parts := []string{"rig:gpu1-1of2", "rig:gpu1-2of2"}

		e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?selector=host=rig,model=L40", "", 200))
		if !slices.Equal(e.Matching, []string{"rig:gpu0"}) || !slices.Equal(e.Parts, parts) {
			t.Errorf("without GPU memory: matching %q, parts %q", e.Matching, e.Parts)
		}
		e = decode[wire.Explain](t, n.ask("GET", "/v1/explain?selector=host=rig&vram_bytes=10737418240", "", 200))
		if len(e.Matching) != 3 || e.Parts != nil || e.VRAMBytes != 10<<30 {
			t.Errorf("with GPU memory: %+v", e)
		}
		n.ask("GET", "/v1/explain?no_gpu=true&vram_bytes=10737418240", "", 400)

		job := n.submit(`{"selector":"host=rig","vram_bytes":10737418240,"command":["true"],"submitter":"ann"}`)
		if got := wire.CardsText(job.Cards); got != "L40, 23G part" || job.Selector != "host=rig" {
			t.Errorf("the job has %q and the selector %q", got, job.Selector)
		}
		status := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200))
		if before.Divided != nil || status.Divided == nil || status.Divided.Parts != (wire.DeviceCounts{Total: 2, Free: 1, Busy: 1}) ||
			status.WholeDevices().Total != before.Devices.Total+1 {
			t.Errorf("counts: %+v, and before %+v", status.Divided, before.Devices)
		}
		hosts := decode[[]wire.Host](t, n.ask("GET", "/v1/hosts", "", 200))
		if got := hosts[len(hosts)-1].DeviceCount(); got != "1 + 2 parts" {
			t.Errorf("the host has %q devices", got)
		}
		if raw := n.ask("GET", "/v1/devices/rig:gpu1/describe", "", 404); !strings.Contains(raw, parts[0]) {
			t.Errorf("the error for the divided GPU names no part: %s", raw)
		}

		c.must(&command.JobStart{JobRef: c.ref(1), Host: "rig", Instance: "agent-3"})
		c.registerDivided(4, c.ref(1))
		d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/rig:gpu1-4of4/describe", "", 200))
		if d.PartOf != "rig:gpu1" || d.BlockedBy != job.DeviceID || d.Availability == wire.DeviceFree {
			t.Errorf("a new part under a running job: %+v", d.DeviceView)
		}
		if listed := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices?prefix=rig:gpu1-4of4", "", 200)); listed[0].PartOf != d.PartOf || listed[0].BlockedBy != d.BlockedBy {
			t.Errorf("the list of devices has %+v", listed)
		}
		if raw := n.ask("GET", "/v1/why/rig:gpu1-4of4", "", 200); !strings.Contains(raw, "waits for the job on "+job.DeviceID) {
			t.Errorf("the explanation of a blocked part does not name the cause: %s", raw)
		}
	})
}

// divideGPU raises the feature level, and registers the host of registerDivided with two parts.
func (c *cluster) divideGPU() {
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelParts})
	c.must(&command.FeatureRaise{Level: command.LevelParts})
	c.registerDivided(2)
}

func TestDescribeShowsTheTimeLimitOfADevice(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.divideGPU()
		if d := decode[wire.Describe](t, c.nodes["c2"].ask("GET", "/v1/devices/rig:gpu0/describe", "", 200)); d.MaxRuntimeSeconds != 7200 {
			t.Errorf("the time limit is %d s, want 7200", d.MaxRuntimeSeconds)
		}
	})
}

func TestARerunForAWholeGPUNeverStaysOnANamedPart(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.divideGPU()
		job := n.submit(ofAnn(`"device_id":"rig:gpu1-1of2","command":["true"]`))
		resp, raw := n.do("POST", "/v1/jobs/"+job.ID+"/again", clientToken, ofAnn(`"vram_bytes":0`))
		if resp.StatusCode != 400 || !strings.Contains(raw, "--gpus 1") {
			t.Errorf("%d %s; want a refusal that names --gpus 1", resp.StatusCode, raw)
		}
		if rerun := n.again(job.ID, `"vram_bytes":0,"gpus":1`); rerun.Pinned != "" || rerun.MayShareGPU() {
			t.Errorf("the rerun can still get a part: %+v", rerun.JobSpec)
		}
	})
}

func TestAJobListShowsAnInheritedTimeLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelParts})
		c.must(&command.FeatureRaise{Level: command.LevelParts})
		c.registerDivided(2)
		n.submit(`{"device_id":"rig:gpu0","command":["true"],"submitter":"ann"}`)
		if jobs := decode[wire.JobList](t, n.ask("GET", "/v1/jobs", "", 200)).Jobs; !jobs[0].LimitOfDevice {
			t.Errorf("got %+v, want the limit of its device", jobs[0])
		}
	})
}

func TestAWaitingJobLearnsOfPartsAndShortGPUs(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelParts})
		c.must(&command.FeatureRaise{Level: command.LevelParts})
		c.registerDivided(2)
		c.must(&command.AgentRegister{Host: "quick", MachineID: "quick", Instance: "i1", Protocol: wire.AgentProtocol,
			Devices: []model.DeviceSpec{{Name: "gpu0", Detected: []model.KV{{Key: "model", Value: "NVIDIA L40"}}, MaxRuntimeS: 1800}}})
		const job = `{"selector":"model=L40","command":["true"],"submitter":"ann"`
		n.submit(job + "}")
		if _, raw := n.do("POST", "/v1/jobs", adminToken, job+`,"no_wait":true}`); !decode[wire.Error](t, raw).ShortJobsOnly {
			t.Errorf("the refusal beside a free short GPU: %s", raw)
		}
		waiting := n.submit(job + "}")
		raw := n.ask("GET", "/v1/explain?advice=true&job="+waiting.ID, "", 200)
		advice := decode[wire.Explain](t, raw).Advice
		if !slices.Contains(advice, wire.Advice{VRAMBytes: 23 << 30, Again: true}) || !strings.Contains(raw, `"short_jobs_only":true`) {
			t.Errorf("the explanation lacks the advice to share, or the short GPU: %s", raw)
		}
	})
}
