package api

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// ask returns the body of a response that must have this status.
func (n *node) ask(method, path, body string, status int, headers ...string) string {
	n.cluster.t.Helper()
	resp, raw := n.do(method, path, adminToken, body, headers...)
	if resp.StatusCode != status {
		n.cluster.t.Fatalf("%s %s: %d %s, want %d", method, path, resp.StatusCode, raw, status)
	}
	return raw
}

func TestEveryResponseWithAnUnavailableDeviceContainsTheReason(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.ask("POST", "/v1/devices/box:gpu0/fault", `{"reason":"fan stopped"}`, 200)
		n.submit(submitLimited)
		view := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200))
		if d := view.Waiting.Reasons[0].Devices[0]; d.QuarantineReason != "fault" || d.Detail != "fan stopped" || d.State != "unhealthy" {
			t.Errorf("waiting: %+v", d)
		}
		e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?job=j-1", "", 200))
		if d := e.Devices[0]; d.QuarantineReason != "fault" || d.Detail != "fan stopped" || d.NotDeclared {
			t.Errorf("explain: %+v", d)
		}
		c.must(&command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-2", Devices: []model.DeviceSpec{{Name: "gpu1"}}})
		views := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices", "", 200))
		if !views[0].NotDeclared || views[1].NotDeclared {
			t.Errorf("devices: %+v", views)
		}
		view = decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200))
		if d := view.Waiting.Reasons[0].Devices[0]; !d.NotDeclared {
			t.Errorf("waiting: %+v", d)
		}
		if e = decode[wire.Explain](t, n.ask("GET", "/v1/explain?job=j-1", "", 200)); !e.Devices[0].NotDeclared {
			t.Errorf("explain: %+v", e.Devices[0])
		}
	})
}

func TestDevicesShowTheDrainOfTheirHost(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		resp, raw := n.do("POST", "/v1/hosts/box/drain", clientToken, `{}`)
		wantError(t, resp, raw, 403, "forbidden")
		n.ask("POST", "/v1/hosts/none/drain", `{}`, 404)
		n.ask("POST", "/v1/hosts/none/undrain", "", 404)
		n.ask("POST", "/v1/hosts/box/drain", `{"deadline_seconds":-1}`, 400)
		events := n.listen("?kinds=cluster")
		defer events.close()
		n.ask("POST", "/v1/hosts/box/drain", `{"submitter":"root","reason":"new fans","deadline_seconds":60}`, 200)
		d := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices", "", 200))[1]
		if d.Device.State != "ready" || d.Drain == nil || d.Drain.By != "root" || d.Drain.Reason != "new fans" || d.Drain.Deadline.Sub(d.Drain.Since) != time.Minute {
			t.Errorf("%+v", d)
		}
		if e := events.next(); e.Event != "host.drained" || string(e.Payload) != `{"term":1,"host":"box","reason":"new fans"}` {
			t.Errorf("%+v", e)
		}
		n.submit(submitTrue) // on gpu1
		if e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?job=j-1", "", 200)); len(e.Free) != 0 || e.Devices[0].Drain == nil {
			t.Errorf("explain: %+v", e)
		}
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu1/describe", "", 200)); d.Drain == nil {
			t.Errorf("describe: %+v", d)
		}
		view := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200))
		if r := view.Waiting.Reasons; r[0].Message != "box is being drained (new fans)" || r[0].Devices[0].Drain == nil {
			t.Errorf("waiting: %+v", r)
		}
		n.ask("POST", "/v1/hosts/box/undrain", "", 200)
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu1/describe", "", 200)); d.Drain != nil || d.JobID != "j-1" {
			t.Errorf("after the drain: %+v", d)
		}
		n.ask("POST", "/v1/hosts/box/drain", "", 200) // the body is optional
	})
}

func TestADeviceShowsTheReasonOfItsHold(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu0","kind":"hold","max_runtime_seconds":60,"reason":"profiling"}`)
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu0/describe", "", 200)); d.Kind != "hold" || d.Reason != "profiling" {
			t.Errorf("%+v", d)
		}
	})
}

func TestADeviceShowsWhyItIsSuspect(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		for job := range uint64(3) {
			n.submit(submitTrue)
			c.start(job + 1)
			c.finish(job+1, model.EndExited, 7, "")
		}
		views := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices", "", 200))
		if !strings.Contains(views[1].Suspect, "j-3 with exit code 7") || views[1].Device.State != "ready" || views[0].Suspect != "" {
			t.Errorf("devices: %+v", views)
		}
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu1/describe", "", 200)); d.Suspect != views[1].Suspect {
			t.Errorf("describe: %+v", d)
		}
		for range 2 {
			n.submit(`{"submitter":"ann@box","selector":"!zz","command":["true"],"max_runtime_seconds":600}`)
		}
		view := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-5", "", 200))
		if r := view.Waiting.Reasons; !strings.Contains(r[len(r)-1].Message, "the programs may be the cause") || !strings.HasSuffix(r[len(r)-1].Devices[0].Suspect, "the programs may be the cause") {
			t.Errorf("waiting: %+v", r)
		}
		if e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?job=j-5", "", 200)); e.Devices[0].Suspect != "" || e.Devices[1].Suspect == "" {
			t.Errorf("explain: %+v", e.Devices)
		}
		n.ask("POST", "/v1/devices/box:gpu1/clear", "", 200)
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu1/describe", "", 200)); d.Suspect != "" {
			t.Errorf("after the clear: %+v", d)
		}
	})
}

func TestADeviceShowsItsLatestEndAndAnExceededLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		c.start(1)
		n.submit(submitLimited)
		c.advance(700 * time.Second)
		if views := decode[[]wire.DeviceView](t, n.ask("GET", "/v1/devices", "", 200)); views[0].ElapsedSeconds != 700 {
			t.Errorf("devices: %+v", views[0])
		}
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu0/describe", "", 200)); d.ElapsedSeconds != 700 {
			t.Errorf("describe: %+v", d)
		}
		view := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-2", "", 200))
		if d := view.Waiting.Reasons[0].Devices[0]; !d.PastLimit {
			t.Errorf("waiting: %+v", d)
		}
		if e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?job=j-2", "", 200)); !e.Devices[0].PastLimit {
			t.Errorf("explain: %+v", e.Devices[0])
		}
	})
}

func TestAnImpossibleSelectorShowsSinceWhenAndWhichLabel(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited) // keeps gpu0 busy
		n.submit(strings.Replace(submitTrue, `"device_id":"box:gpu1"`, `"selector":"disk_free_bytes>=500"`, 1))
		n.submit(strings.Replace(submitTrue, `"device_id":"box:gpu1"`, `"selector":"disk_free_bytes>=500"`, 1))
		scarce := []model.KV{{Key: "disk_free_bytes", Value: "10"}}
		c.must(&command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-1", Devices: []model.DeviceSpec{
			{Name: "gpu0", MaxRuntimeS: 3600, Detected: scarce}, {Name: "gpu1", Detected: scarce},
		}})
		reason := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-3", "", 200)).Waiting.Reasons[0]
		if reason.Code != wire.WaitNoneMatchesNow || len(reason.Labels) != 1 || reason.Labels[0] != "disk_free_bytes" {
			t.Errorf("%+v", reason)
		}
	})
}

// Devices beyond the limit of a response are counted.
func TestOmittedDevicesAreCounted(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		n.ask("PATCH", "/v1/settings", `{"max_devices_in_host":300}`, 200)
		var many []model.DeviceSpec
		for i := range 300 {
			many = append(many, model.DeviceSpec{Name: fmt.Sprintf("n%03d", i), Declared: []model.KV{{Key: "kind", Value: "cpu"}}})
		}
		c.must(&command.AgentRegister{Host: "farm", MachineID: "m2", BootID: "b2", Instance: "agent-9", Devices: many, Proof: model.Proof{SurvivorsChecked: true}})
		one := strings.Replace(submitTrue, `"device_id":"box:gpu1"`, `"selector":"kind=cpu"`, 1)
		for range 11 {
			n.ask("POST", "/v1/jobs:batch", `{"jobs":[`+strings.TrimSuffix(strings.Repeat(one+",", 1000), ",")+`]}`, 201)
		}
		if e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?selector=kind=cpu", "", 200)); len(e.Devices)+e.MoreDevices != 300 || e.MoreDevices == 0 {
			t.Errorf("%d devices, %d more", len(e.Devices), e.MoreDevices)
		}
		reasons := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-11000", "", 200)).Waiting.Reasons
		if len(reasons) != 2 || reasons[0].MoreDevices+len(reasons[0].Devices) != 300 || reasons[0].MoreDevices == 0 || reasons[1].JobsAhead < 10_000 {
			t.Errorf("%+v", reasons)
		}
	})
}

func TestAMissingProgramIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{JobRef: c.ref(1), End: model.EndStartFailed, ProgramMissing: true}})
		job := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)).Job
		if job.State != "failed" || job.ExitCode == nil || *job.ExitCode != -1 || !job.ProgramMissing {
			t.Errorf("%+v", job)
		}
	})
}

func TestTheSignalThatEndedAJobIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		code := int32(137)
		c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{JobRef: c.ref(1), End: model.EndSignaled, ExitCode: &code, Signal: 9, Background: "1 background process (x)"}})
		job := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)).Job
		if job.State != "failed" || job.Code != "signaled" || job.Signal != "SIGKILL" || job.Message != "ended by signal SIGKILL" || job.Background == "" {
			t.Errorf("%+v", job)
		}
	})
}

func TestALateExitCodeIsShown(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitLimited)
		c.start(1)
		ref := c.ref(1)
		c.must(&command.ConfigSet{Settings: []command.Setting{{Name: "retain_disconnected_jobs", Value: 0}}})
		c.advance(time.Hour)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 400_000, DetachedMS: 400_000}}})
		code := int32(3)
		cmd, err := command.Encode(command.Request{}, &command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{JobRef: ref, End: model.EndExited, ExitCode: &code}})
		if err != nil {
			t.Fatal(err)
		}
		if result, _, err := c.apply(cmd); err != nil || result.Code != command.AlreadyEnded {
			t.Fatalf("%v %v", result.Code, err)
		}
		job := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)).Job
		if job.State != "lost" || job.ExitCode != nil || job.LateExitCode == nil || *job.LateExitCode != 3 {
			t.Errorf("%+v", job)
		}
	})
}

// All fields that a controller reports about itself and others are in the response.
func TestRaftRoutesReturnAllFields(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		n.status = &wire.RaftStatus{
			Voters: []string{"c1"}, NonVoters: []wire.NonVoter{{ID: "c3", Waiting: "catching up"}},
			Node: "c2", ClusterID: "abc", Generation: 1, State: "halted", Term: 7, Leader: "c1", LeaderAddr: "10.0.0.1:7000", LastLog: 12, Commit: 11,
			Applied: 10, FSMIndex: 9, Epoch: 7, LastSnapshot: 5, Digest: "1f", Now: at, UptimeMS: 3, HoldoffMS: 4, Waiting: "for c3", Halted: "its digest differed",
			Agents: 2, Attached: 1, Counts: map[string]int{"jobs running": 1},
			Alarms:    []wire.Alarm{{Code: wire.AlarmHostDisk, Since: at, Headline: "look", Message: "look at it", Subject: "box /data", Hosts: "box", PartOf: "c1", Host: "box", Command: "rc describe box"}},
			PlainHTTP: "127.0.0.1:8080", OutputCopies: &wire.OutputCopies{Bytes: 5, Limit: 9, Jobs: 2, Complete: 1, Waiting: 1, Stopped: "no room"},
		}
		status := decode[wire.RaftStatus](t, n.ask("GET", "/v1/raft/status", "", 200))
		got, err1 := json.Marshal(status)
		want, err2 := json.Marshal(n.status)
		if err := errors.Join(err1, err2); err != nil || string(got) != string(want) {
			t.Errorf("got  %s\nwant %s, %v", got, want, err)
		}
		for i, id := range []string{"c1", "c2", "c3"} {
			c.nodes[id].peer = &wire.RaftPeer{ID: id, Leader: i == 0, Voter: true, Address: "10.0.0.1:7000", HTTP: "10.0.0.1:8080", LastLog: 12, Applied: 11, Term: 7, Self: i == 1, Build: "1.4"}
		}
		c.nodes["c3"].peer.Halted = "its digest differed"
		c.nodes["c3"].peer.Alarms = []wire.Alarm{{Code: wire.AlarmNoMajority, Since: at, Headline: "look", Message: "look at them"}}
		c.nodes["c1"].peer.HeldLevel, c.nodes["c3"].peer.OtherCluster = 2, true
		c.nodes["c3"].peer.TooOld = true
		peers := decode[wire.RaftPeers](t, n.ask("GET", "/v1/raft/peers", "", 200)).Peers
		if len(peers) != 3 || !peers[0].Leader || !peers[1].Self || peers[2].Halted == "" || peers[0].Term != 7 ||
			peers[0].HeldLevel != 2 || !peers[2].OtherCluster || !peers[2].TooOld {
			t.Errorf("%+v", peers)
		}
	})
}

func TestTTYRoutesThroughAnyNode(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		inBubble(t, func(t *testing.T, c *cluster) {
			n := c.nodes[via]
			n.submit(submitTerminal)
			c.start(1)
			line := `{"t":"d","b":"` + base64.StdEncoding.EncodeToString([]byte("\x04")) + "\"}\n"
			resp, raw := n.do("POST", "/v1/jobs/j-1/tty/in", clientToken, line)
			if resp.StatusCode != 200 || raw != "" {
				t.Errorf("in: %d %q", resp.StatusCode, raw)
			}
			for _, n := range c.nodes {
				n.detached.Store(true)
			}
			for _, half := range [][2]string{{"GET", "out"}, {"POST", "in"}} {
				resp, raw := n.do(half[0], "/v1/jobs/j-1/tty/"+half[1], clientToken, "")
				wantError(t, resp, raw, 503, wire.CodeNotReady)
			}
			c.finish(1, model.EndExited, 0, "")
			if resp, raw := n.do("GET", "/v1/jobs/j-1/tty/out", clientToken, ""); resp.StatusCode != 200 || raw != "" {
				t.Errorf("out, after the end and with its host away: %d %q", resp.StatusCode, raw)
			}
		})
	}
}

func TestAReasonShowsSinceWhenNoDeviceCanRunAJob(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		since := func() (ofJob, ofExplain *time.Time) {
			view := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200))
			e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?job=j-1", "", 200))
			return view.Waiting.Reasons[0].Since, e.Reasons[0].Since
		}
		n.ask("POST", "/v1/devices/box:gpu0/fault", `{"reason":"fan stopped"}`, 200)
		n.submit(submitLimited)
		if a, b := since(); a != nil || b != nil {
			t.Fatalf("a device in quarantine can return, but since is %v and %v", a, b)
		}
		c.advance(time.Minute)
		c.must(&command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-2", Devices: []model.DeviceSpec{{Name: "gpu1"}}})
		removed := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)).Job.SubmittedAt.Add(time.Minute)
		c.advance(time.Minute)
		if a, b := since(); a == nil || b == nil || !a.Equal(removed) || !b.Equal(removed) {
			t.Errorf("since is %v and %v, want %v", a, b, removed)
		}
	})
}
