package api

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const xid79 = "gpu1 reported XID 79 (the GPU has fallen off the bus)"

// withHardware enables the cluster features with which hosts report GPU faults and resource usage
// (feature level 3). It returns a follower that can serve /v1/status.
func withHardware(c *cluster) *node {
	for id, n := range c.nodes {
		n.peer = &wire.RaftPeer{ID: id, Voter: true}
	}
	c.must(&command.MemberPut{ID: "c1", Incarnation: "i", Supports: 3})
	c.must(&command.FeatureRaise{Level: 3, Members: []string{"c1"}})
	return c.nodes["c2"]
}

func TestARetriedJobShowsHowItsAttemptsEndedAndWhatItUsed(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","command":["train"],"retries":1}`)
		c.start(1)
		events := n.listen("?kinds=jobs")
		defer events.close()
		finish := func(o model.Outcome) {
			o.JobRef = c.ref(1)
			c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: o})
		}
		finish(model.Outcome{ExitCode: new(int32(1)), Reason: xid79, Origin: model.OriginDevice})
		const ended = "failed with exit code 1: " + xid79 + "; origin: device"
		if e := events.next(); e.Event != "job.ended" || e.DeviceID != "box:gpu1" || !strings.Contains(string(e.Payload), ended) {
			t.Errorf("%s %s", e.Event, e.Payload)
		}
		c.start(1)
		finish(model.Outcome{ExitCode: new(int32(0)), Used: &model.Resources{GPUSamples: 4, GPUPercentSum: 200, PeakGPUBytes: 3, PeakHostBytes: 5}})
		body := n.ask("GET", "/v1/jobs/j-1", "", 200)
		if want := `"used":{"mean_gpu_percent":50,"peak_gpu_bytes":3,"peak_host_bytes":5}`; !strings.Contains(body, want) {
			t.Errorf("no %s in %s", want, body)
		}
		earlier := decode[wire.JobView](t, body).Job.EarlierAttempts
		if len(earlier) != 1 || earlier[0].Number != 1 || earlier[0].Message != ended || earlier[0].Origin != "device" || earlier[0].DeviceID != "box:gpu1" {
			t.Errorf("%+v", earlier)
		}
		if why := n.ask("GET", "/v1/why/j-1", "", 200); !strings.Contains(why, ended) {
			t.Errorf("why: %s", why)
		}
		if steps := rowSteps(c.job(1), nil); len(steps) != 4 || !strings.Contains(steps[1].Text, ended) {
			t.Errorf("without events: %+v", steps)
		}
	})
}

func TestAGPUThatIsUsedOutsideIsReadyButNotCountedAsFree(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		const process = "python (pid 4711)"
		shares := model.KV{Key: model.SharesLabel, Value: model.SharesNone}
		c.must(&command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-1", Proof: model.Proof{SurvivorsChecked: true}, Devices: []model.DeviceSpec{
			{Name: "gpu0", Detected: []model.KV{shares, {Key: model.UsedOutsideLabel, Value: process}}}, {Name: "gpu1", Detected: []model.KV{shares}},
		}})
		if d := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices", "", 200)); d[0].Device.State != "ready" || d[0].UsedOutside != process || d[1].UsedOutside != "" {
			t.Errorf("%+v", d)
		}
		s := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200))
		if p := problemWith(s, wire.ProblemUsedOutside); s.Devices != (wire.DeviceCounts{Total: 2, Free: 1, UsedOutside: 1}) || !p.Minor() || !strings.Contains(p.Message, process) {
			t.Errorf("%+v", s)
		}
		h := decode[[]wire.Host](t, n.ask("GET", "/v1/hosts", "", 200))[0]
		if h.Shares != "none" || len(h.UsedOutside) != 1 || h.UsedOutside[0] != (wire.OutsideUse{DeviceID: "box:gpu0", Process: process}) {
			t.Errorf("%+v", h)
		}
		for _, path := range []string{"/v1/explain?selector=shares", "/v1/why/box:gpu0", "/v1/devices/box:gpu0/describe"} {
			if body := n.ask("GET", path, "", 200); !strings.Contains(body, process) {
				t.Errorf("%s: %s", path, body)
			}
		}
	})
}

func TestAGPUIsShownAsFullOnlyIfJobsSkipIt(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		c.allowGroups()
		const process = "python (pid 4711)"
		c.must(&command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-1", Proof: model.Proof{SurvivorsChecked: true}, Devices: []model.DeviceSpec{
			{Name: "gpu0", Detected: []model.KV{{Key: model.FullLabel, Value: process}}}, {Name: "gpu1"},
		}})
		for full, setting := range []string{`{"skip_full_gpus":0}`, `{"skip_full_gpus":1}`} {
			n.ask("PATCH", "/v1/settings", setting, 200)
			if d := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices", "", 200))[0]; d.Device.State != "ready" || d.UsedOutside != process || d.Full != (full == 1) {
				t.Errorf("%s: %+v", setting, d)
			}
			if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu0/describe", "", 200)); d.Full != (full == 1) {
				t.Errorf("%s: %+v", setting, d)
			}
			s := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200))
			p := problemWith(s, wire.ProblemUsedOutside)
			if s.Devices != (wire.DeviceCounts{Total: 2, Free: 1, UsedOutside: 1, Full: full}) || strings.Count(p.Message, "full") != full {
				t.Errorf("%s: %+v", setting, s)
			}
			if h := decode[[]wire.Host](t, n.ask("GET", "/v1/hosts", "", 200))[0]; len(h.UsedOutside) != 1 || h.UsedOutside[0].Full != (full == 1) {
				t.Errorf("%s: %+v", setting, h)
			}
			if e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?selector=!none", "", 200)); len(e.Full) != full || len(e.Free) != 2-full {
				t.Errorf("%s: %+v", setting, e)
			}
		}
	})
}

func problemWith(s wire.Status, code string) wire.Problem {
	for _, p := range s.Problems {
		if p.Code == code {
			return p
		}
	}
	return wire.Problem{}
}

func TestADeviceShowsWhetherItReturnsByItself(t *testing.T) {
	for name, want := range map[string]struct {
		checks          []model.Check
		manual, returns bool
	}{
		"each fault has a check": {checks: []model.Check{model.CheckLeftovers, model.CheckDriver}, returns: true},
		"one fault has none":     {checks: []model.Check{model.CheckLeftovers, model.CheckNone}},
		"manual clear":           {checks: []model.Check{model.CheckLeftovers}, manual: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := withHardware(c)
				register := &command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-1", RequireManualClear: want.manual, Devices: []model.DeviceSpec{{Name: "gpu0"}, {Name: "gpu1"}}}
				for i, check := range want.checks {
					register.Faults = append(register.Faults, model.Fault{Device: "gpu0", Detail: strings.Repeat("x", i+1), Check: check})
				}
				c.must(register)
				d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu0/describe", "", 200))
				if listed := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices", "", 200)); listed[0].ReturnsByItself != want.returns {
					t.Errorf("%+v", listed)
				}
				p := problemWith(decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200)), "device_quarantined")
				if d.QuarantineCategory != "fault" || d.ReturnsByItself != want.returns || p.ReturnsByItself != want.returns || strings.Contains(p.Message, "automatically") != want.returns {
					t.Errorf("%+v\n%+v", d, p)
				}
			})
		})
	}
}
