package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// wantStatus returns the status from a controller. It must have this health and problems with these codes.
func wantStatus(t *testing.T, n *node, health wire.Health, problems ...string) wire.Status {
	t.Helper()
	s := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200))
	var codes []string
	for _, p := range s.OwnProblems() {
		codes = append(codes, p.Code)
		if p.Message == "" {
			t.Errorf("%s has no message", p.Code)
		}
	}
	if s.Health != health || !slices.Equal(codes, problems) {
		t.Fatalf("%s, problems %v; want %s, %v", s.Health, codes, health, problems)
	}
	return s
}

// TestStatusNamesWhatNeedsAnOperator: the status is healthy until a device, a host or a controller
// fails. Without a leader, every controller still reports what it last knew.
func TestStatusNamesWhatNeedsAnOperator(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for id, n := range c.nodes {
			n.peer = &wire.RaftPeer{ID: id, Voter: true}
		}
		n := c.nodes["c2"]
		status := func(health wire.Health, problems ...string) wire.Status {
			t.Helper()
			return wantStatus(t, n, health, problems...)
		}
		free := status(wire.Healthy).Devices
		if free.Total == 0 || free.Free != free.Total {
			t.Errorf("%+v", free)
		}
		n.submit(submitTrue)
		c.start(1)
		c.advance(time.Minute)
		s := status(wire.Healthy)
		if s.Devices.Busy != 1 || s.Node != "c2" || s.Leader == "" || s.Controllers != (wire.Quorum{Voters: 3, Reachable: 3, Needed: 2}) {
			t.Errorf("%+v", s)
		}
		c.finish(1, model.EndExited, 0, "")
		for number := uint64(2); number < 5; number++ {
			n.submit(submitTrue)
			c.start(number)
			c.finish(number, model.EndExited, 1, "")
		}
		status(wire.Healthy, wire.ProblemSuspect)
		n.through = map[string]string{"box": "c3"}
		if s = status(wire.Degraded, "host_forwarded", wire.ProblemSuspect); !strings.Contains(s.Problems[0].Message, "box can reach the leader c1 only through controller c3") {
			t.Errorf("%+v", s.Problems[0])
		}
		n.through = nil
		c.must(&command.DeviceFault{Device: "box:gpu0", Instance: "agent-1", Detail: "the fan stopped"})
		s = status(wire.Degraded, "device_quarantined", wire.ProblemSuspect)
		if s.Devices.OutOfService != 1 || s.Ended["succeeded"] != 1 || s.Problems[0].Command != "rc describe box:gpu0" || len(s.Changes) == 0 {
			t.Errorf("%+v", s)
		}
		c.must(&command.HostDrain{Host: "box"})
		if n := status(wire.Degraded, "device_quarantined", wire.ProblemSuspect).Devices; n.Drained == 0 {
			t.Errorf("%+v", n)
		}
		c.nodes["c3"].peer.Halted = "its digest differed"
		c.nodes["c1"].peer.Alarms = []wire.Alarm{{Code: wire.AlarmClocks, Since: time.Now(), Headline: "the clocks differ by 12 s", Message: "the clocks differ by 12 s"}}
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 400_000, DetachedMS: 400_000}}})
		s = status(wire.Degraded, wire.AlarmClocks, "controller_halted", "host_silent")
		if s.Controllers.Reachable != 2 || s.Problems[0].Since == nil || s.Problems[2].Since == nil {
			t.Errorf("%+v", s)
		}
		c.lead("")
		if s = status(wire.Unavailable, "no_leader", wire.AlarmClocks, "controller_halted", "host_silent"); s.AgeMS != 1234 || s.Leader != "" {
			t.Errorf("%+v", s)
		}
	})
}

func TestStatusSaysThatTheHostOfAWrittenOffDeviceIsBack(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.advance(10 * time.Minute)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 400_000, DetachedMS: 400_000}}})
		c.must(&command.Recover{Host: "box", Instance: "agent-1", Proof: model.Proof{SurvivorsChecked: true, SurvivorsFound: true}})
		if _, body := c.nodes["c1"].do("GET", "/v1/status", adminToken, ""); !strings.Contains(body, "cause\":\"no contact with its host (the host has since reconnected)") {
			t.Errorf("%s", body)
		}
	})
}

// TestStatusNamesControllersThatCouldNotReplaceTheLeader: they respond, but lack a part of the log or a vote.
func TestStatusNamesControllersThatCouldNotReplaceTheLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for id, n := range c.nodes {
			n.peer = &wire.RaftPeer{ID: id, Voter: true, LastLog: 5000, Applied: 5000}
		}
		behind, joins := c.nodes["c2"].peer, c.nodes["c3"].peer
		behind.LastLog, behind.Applied = 5000-lagEntries, 10
		wantStatus(t, c.nodes["c1"], wire.Healthy)
		behind.LastLog = 1000
		if p := wantStatus(t, c.nodes["c1"], wire.Degraded, "controller_behind").Problems[0]; p.Command != "rc raft peers" || !strings.Contains(p.Message, "c2 is lagging: it is 4000 log entries behind") {
			t.Errorf("%+v", p)
		}
		joins.Voter, joins.LastLog = false, 0
		c.nodes["c1"].status = &wire.RaftStatus{NonVoters: []wire.NonVoter{{ID: "c3", Waiting: "catching up, entry 0 of 5000"}}}
		if p := wantStatus(t, c.nodes["c1"], wire.Degraded, "controller_behind", "controller_without_vote").Problems[1]; p.Command != "rc raft status" || !strings.Contains(p.Message, "c3 is not a voter yet: catching up") {
			t.Errorf("%+v", p)
		}
	})
}

// TestUpgradesAndRestoresAreMinorProblems: they are listed, but the cluster is healthy.
func TestUpgradesAndRestoresAreMinorProblems(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for id, n := range c.nodes {
			n.peer = &wire.RaftPeer{ID: id, Voter: true, Build: "v2"}
		}
		host := func(name, version string) {
			c.must(&command.AgentRegister{Host: name, MachineID: name, BootID: "boot", Instance: "i", Devices: []model.DeviceSpec{
				{Name: "gpu0", Detected: []model.KV{{Key: model.VersionLabel, Value: version}}},
			}})
		}
		host("new", "v2")
		wantStatus(t, c.nodes["c1"], wire.Healthy)
		host("old", "v1")
		if p := wantStatus(t, c.nodes["c1"], wire.Healthy, wire.ProblemVersions).Problems[0]; p.Command != "rc hosts" || !strings.HasPrefix(p.Message, "old is running a different version") {
			t.Errorf("%+v", p)
		}
		c.nodes["c3"].peer.Build = "v1"
		if p := wantStatus(t, c.nodes["c1"], wire.Healthy, wire.ProblemVersions).Problems[0]; p.Command != "rc version" || !strings.Contains(p.Message, "c3: v1; c1, c2: v2") {
			t.Errorf("%+v", p)
		}
		c.mu.Lock()
		c.term++
		c.mu.Unlock()
		c.must(&command.EpochBegin{Node: "c1", WallMS: c.now.UnixMilli(), Generation: 2})
		c.register()
		host("new", "v2")
		host("old", "v1")
		c.advance(time.Hour)
		if p := wantStatus(t, c.nodes["c1"], wire.Healthy, wire.ProblemVersions, wire.ProblemRestored).Problems[1]; p.Command != "rc token list" || c.now.Sub(*p.Since).Round(time.Minute) != time.Hour {
			t.Errorf("%+v", p)
		}
		c.advance(restoreShown)
		wantStatus(t, c.nodes["c1"], wire.Healthy, wire.ProblemVersions)
	})
}
