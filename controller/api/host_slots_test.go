package api

import (
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// slotHost returns the registration of a host with 64G, 16 CPUs, two GPUs and the given number of
// CPU slots, each of which can run one CPU-only job.
func slotHost(host, instance string, slots int) *command.AgentRegister {
	labels := []model.KV{
		{Key: model.HostLabel, Value: host}, {Key: model.CPUsLabel, Value: "16"}, {Key: model.MemoryLabel, Value: "68719476736"},
		{Key: model.RackLabel, Value: "r1"},
	}
	b := &command.AgentRegister{Host: host, MachineID: host, BootID: "boot", Instance: instance, Protocol: wire.AgentProtocol, Proof: model.Proof{SurvivorsChecked: true}}
	for _, name := range []string{"gpu0", "gpu1"} {
		b.Devices = append(b.Devices, model.DeviceSpec{Name: name, Declared: []model.KV{{Key: "vram", Value: "80G"}}, Detected: labels})
	}
	for i := range slots {
		b.Slots = append(b.Slots, model.DeviceSpec{Name: model.SlotName(i), Detected: labels})
	}
	return b
}

func slotCluster(t *testing.T, slots int) *cluster {
	c := newCluster(t, "c1", "c2", "c3")
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelSlots})
	c.must(&command.FeatureRaise{Level: command.LevelSlots})
	c.must(slotHost("box", "agent-1", slots))
	return c
}

// writeOff simulates the leader finding that a host has been unreachable long enough to be marked
// lost. instance is the ID of the host's agent process.
func (c *cluster) writeOff(host, instance string) {
	c.advance(10 * time.Minute)
	c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: host, Instance: instance, SilenceMS: 400_000, DetachedMS: 400_000}}})
}

// seenWithSlots runs a fixed scenario of GPU jobs, on hosts that also offer CPU slots (capacity for
// CPU-only jobs) unless slots is 0. It returns every API response, webhook and event that clients
// see, keyed by step and source, so that a test can check that unused slots change none of them.
func seenWithSlots(t *testing.T, slots int) map[string]string {
	seen := map[string]string{}
	paths := []string{
		"/v1/devices", "/v1/state", "/v1/hosts", "/v1/status", "/v1/queue", "/v1/jobs", "/v1/quotas", "/v1/timeline", "/v1/timeline?of=box",
		"/v1/usage?by=host", "/v1/usage?by=user", "/v1/why/box:gpu0", "/v1/devices/box:gpu0/describe",
	}
	for _, selector := range []string{"vram", "!vram", "host=box", "host!=far", "cpus>=1", "rack in (r1)", "!broken", "rcd_protocol>=1"} {
		paths = append(paths, "/v1/explain?selector="+url.QueryEscape(selector), "/v1/explain?count=3&selector="+url.QueryEscape(selector))
	}
	synctest.Test(t, func(t *testing.T) {
		c := slotCluster(t, slots)
		n := c.nodes["c2"]
		read := func(step string) {
			c.advance(time.Minute)
			for _, path := range paths {
				seen[step+": "+path] = n.ask("GET", path, "", 200)
			}
			for w := c.machine.View().NextWebhook(0); w != nil; w = c.machine.View().NextWebhook(w.Number) {
				seen[step+": webhooks"] += w.Kind.String() + " " + w.Device + " " + w.Reason + "\n"
			}
		}
		c.must(&command.ConfigSet{Settings: []command.Setting{{Name: "max_devices_in_host", Value: 2}}})
		c.must(&command.QuotaSet{User: model.EveryUser, Devices: 1})
		c.must(slotHost("far", "far-1", 3*slots))
		read("idle")
		for range 5 {
			n.submit(`{"selector":"!broken","command":["true"],"submitter":"ann","max_runtime_seconds":3600}`)
		}
		c.start(1)
		read("full")
		seen["no match"] = n.ask("POST", "/v1/jobs", `{"selector":"!vram","command":["true"],"submitter":"ann"}`, 400)
		seen["too many"] = n.ask("POST", "/v1/jobs", `{"selector":"host=box","count":2,"hosts":2,"command":["true"],"submitter":"ann"}`, 400)
		c.finish(1, model.EndExited, 0, "")
		c.must(&command.HostDrain{Host: "box"})
		read("drained")
		c.writeOff("far", "far-1")
		read("silent")
		back := slotHost("far", "far-2", slots)
		back.BootID, back.RequireManualClear = "later", true
		back.Devices[0].Begun, back.Devices[1].Begun = 3, 4
		c.must(back)
		read("back with fewer slots")
		c.must(&command.DeviceClear{Device: "far:gpu0"})
		c.must(&command.DeviceClear{Device: "far:gpu1"})
		read("cleared")
		c.writeOff("far", "far-2")
		c.must(&command.DeviceRetire{Host: "far"})
		read("retired")
		for _, r := range eventlog.All(n.events) {
			event, err := r.WireEvent(1)
			if r.Topic() != "" {
				event.ID = "" // the ID depends on the event's position in its Raft log entry
				raw, _ := json.Marshal(event)
				seen["events"] += string(raw) + "\n"
			} else if err != nil {
				t.Error(err)
			}
		}
	})
	return seen
}

func TestNoResponseShowsSlotsUnlessItAsksForThem(t *testing.T) {
	without, with := seenWithSlots(t, 0), seenWithSlots(t, 2)
	if !maps.Equal(without, with) {
		t.Error("a cluster with slots differs from one without")
	}
	for _, key := range slices.Sorted(maps.Keys(with)) {
		if with[key] != without[key] {
			t.Fatalf("%s:\n%s\nwithout slots:\n%s", key, with[key], without[key])
		}
	}
	if !strings.Contains(with["silent: webhooks"], "far:gpu1") || !strings.Contains(with["events"], "device.retired") {
		t.Errorf("the cluster has reported too little:\n%s%s", with["silent: webhooks"], with["events"])
	}
}

func TestAJobWithoutAGPURunsInASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slotCluster(t, 1)
		n := c.nodes["c2"]
		const request = `{"no_gpu":true,"memory_bytes":1073741824,"cpus":4,"command":["true"],"submitter":"ann"}`
		j := decode[wire.Job](t, n.ask("POST", "/v1/jobs", request, 201))
		if j.DeviceID != "box:cpu/0" || j.Selector != "" || !j.NoGPU || j.MemoryBytes != 1<<30 || j.CPUs != 4 {
			t.Errorf("%+v", j)
		}
		slots := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices?slots=true", "", 200))
		if len(slots) != 1 || slots[0].JobID != j.ID {
			t.Errorf("%+v", slots)
		}
		e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?no_gpu=true&cpus=16", "", 200))
		if !slices.Equal(e.Matching, []string{"box:cpu/0"}) || len(e.Free) != 0 {
			t.Errorf("%+v", e)
		}
		e = decode[wire.Explain](t, n.ask("GET", "/v1/explain?selector=vram&memory_bytes=137438953472", "", 200))
		if len(e.Matching) != 0 || !strings.Contains(e.Reasons[0].Message, "box with 64G") {
			t.Errorf("%+v", e)
		}
		if lanes := decode[wire.Timeline](t, n.ask("GET", "/v1/timeline?of=box:cpu/0", "", 200)).Devices; len(lanes) != 1 || len(lanes[0].Periods) != 1 {
			t.Errorf("%+v", lanes)
		}
		c.advance(time.Hour)
		if s := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200)); s.Devices.Free != 2 || s.Devices.Total != 2 {
			t.Errorf("%+v", s.Devices)
		}
		for _, path := range []string{"/v1/quotas", "/v1/usage?by=user"} {
			if body := n.ask("GET", path, "", 200); strings.Contains(body, "ann") {
				t.Errorf("%s counts the slot: %s", path, body)
			}
		}
		for _, path := range []string{"/v1/devices?slots=maybe", "/v1/explain?no_gpu=true&count=2", "/v1/explain?job=j-1&cpus=2", "/v1/explain?no_gpu=true&job=j-1"} {
			n.ask("GET", path, "", 400)
		}
		for _, options := range []string{
			`"no_gpu":true,"device_id":"box:gpu0"`, `"no_gpu":true,"hosts":2`, `"selector":"rcd_slot"`, `"selector":"vram","memory_bytes":64`,
			`"selector":"vram","memory_bytes":-1`, `"selector":"vram","cpus":-1`, `"device_id":"box:gpu0,box:cpu/0"`,
		} {
			if body := n.ask("POST", "/v1/jobs", `{"command":["true"],"submitter":"ann",`+options+`}`, 400); !strings.Contains(body, wire.CodeBadRequest) {
				t.Errorf("%s: %s", options, body)
			}
		}
	})
}

func TestASlotInQuarantineIsFoundAndCleared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := slotCluster(t, 2)
		n := c.nodes["c2"] // a follower, to check that the slash in "box:cpu/0" survives forwarding
		n.submit(`{"no_gpu":true,"command":["true"],"submitter":"ann"}`)
		c.start(1)
		again := slotHost("box", "agent-2", 2)
		again.Proof.SurvivorsFound = true
		c.must(again)
		p := problemWith(decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200)), "device_quarantined")
		if !slices.Equal(p.Devices, []string{"box:cpu/0"}) {
			t.Fatalf("%+v", p)
		}
		path := "/v1/devices/" + url.PathEscape(p.Devices[0])
		if d := decode[wire.Describe](t, n.ask("GET", path+"/describe", "", 200)); d.QuarantineReason == "" {
			t.Errorf("%+v", d)
		}
		if resp, body := n.do("POST", path+"/clear", adminToken, ""); resp.StatusCode >= 300 || !c.machine.View().Device("box:cpu/0").Free() {
			t.Errorf("%d %s", resp.StatusCode, body)
		}
	})
}

func TestTheStatusNamesFullSlotsWhileAJobWaitsForOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := slotCluster(t, 2).nodes["c2"]
		problemAfter := func(target string) wire.Problem {
			n.submit(`{` + target + `,"command":["true"],"submitter":"ann"}`)
			return problemWith(decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200)), wire.ProblemSlotsFull)
		}
		for range 2 {
			if p := problemAfter(`"no_gpu":true`); p.Code != "" {
				t.Errorf("no job waits: %+v", p)
			}
		}
		p := problemAfter(`"no_gpu":true`)
		if !p.Minor() || !strings.Contains(p.Message, "box:cpu/1") || !strings.Contains(p.Message, "cpu_slot_max_runtime") {
			t.Errorf("a job waits: %+v", p)
		}
	})
}
