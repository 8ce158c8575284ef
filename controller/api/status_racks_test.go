package api

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// withRack registers hosts in a rack.
func withRack(c *cluster, rack string, hosts ...string) {
	for _, host := range hosts {
		c.must(&command.AgentRegister{
			Host: host, MachineID: host, BootID: "b", Instance: "i",
			Devices: []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: model.RackLabel, Value: rack}}}},
		})
	}
}

// silence advances the clock by d, and reports that the hosts were unreachable for that long.
func silence(c *cluster, d time.Duration, hosts ...string) {
	c.advance(d)
	sweep := &command.Sweep{EpochMS: time.Hour.Milliseconds()}
	for _, host := range hosts {
		sweep.Silent = append(sweep.Silent, command.AgentSilence{Host: host, Instance: "i", SilenceMS: d.Milliseconds(), DetachedMS: d.Milliseconds()})
	}
	c.must(sweep)
}

func TestASilentRackIsOneProblem(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		withRack(c, "r1", "a", "b", "c")
		silence(c, time.Minute, "a")
		wantStatus(t, n, wire.Degraded, wire.ProblemHostSilent)
		silence(c, time.Minute, "b")
		if p := wantStatus(t, n, wire.Degraded, wire.ProblemRackSilent).Problems[0]; !strings.Contains(p.Message, "2 of 3 hosts (a, b)") {
			t.Errorf("%+v", p)
		}
		silence(c, 6*time.Minute, "a", "b", "c")
		c.nodes["c1"].peer.Alarms = []wire.Alarm{{Code: wire.AlarmWriteOffWithheld, Headline: "many", Message: "many"}}
		s := wantStatus(t, n, wire.Degraded, wire.ProblemRackSilent)
		if p := s.Problems[0]; p.Rack != "r1" || len(s.Problems) != 5 || !reflect.DeepEqual(p.Alternatives, permitMassLoss()) || strings.Contains(p.Message+p.Command, "retire") {
			t.Errorf("%+v", p)
		}
		if p := s.Problems[2]; p.Code != wire.ProblemHostSilent || p.Host != "a" || p.PartOf != "r1" {
			t.Errorf("programs that know no racks must still find each silent host, got %+v", s.Problems)
		}
		if slices.ContainsFunc(s.Changes, func(c wire.StatusChange) bool { return strings.Contains(c.Message, "gpu0") }) || !strings.Contains(s.Changes[0].Message, "rack r1") {
			t.Errorf("the changes are %+v; want the rack, and none of its devices", s.Changes)
		}
		n.unreachable, c.nodes["c3"].peer.Rack = "c3", "r1"
		s = wantStatus(t, n, wire.Degraded, wire.ProblemRackSilent)
		if !slices.ContainsFunc(s.Problems, func(p wire.Problem) bool { return p.Controller == "c3" && p.PartOf == "r1" }) {
			t.Errorf("the controller is no part of the rack in %+v", s.Problems)
		}
		n.unreachable, c.nodes["c3"].peer.Rack = "", ""
		withRack(c, "r2", "d", "e")
		silence(c, time.Minute, "d", "e")
		wantStatus(t, n, wire.Degraded, wire.ProblemRackSilent, wire.ProblemRackSilent, wire.AlarmWriteOffWithheld)
	})
}

func TestTheControllerOfASilentRackIsPartOfItsProblem(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		withHardware(c)
		withRack(c, "r1", "a")
		silence(c, time.Minute, "a")
		v := &view{View: c.machine.View(), now: c.now}
		for rack, want := range map[string][]string{"r1": {wire.ProblemRackSilent}, "r2": {wire.ProblemUnreachable, wire.ProblemHostSilent}} {
			peers := []wire.RaftPeer{{ID: "c3", Rack: rack}}
			var codes []string
			for _, p := range v.groupByRack(append(controllerProblems(peers, wire.Quorum{}), v.hostProblems(new(server).isOwnMachine, []wire.RaftPeer{{}})...), peers) {
				if p.PartOf == "" {
					codes = append(codes, p.Code)
				}
			}
			if !slices.Equal(codes, want) {
				t.Errorf("controller in rack %s: got %v, want %v", rack, codes, want)
			}
		}
	})
}

func TestARackIsDrainedAsAWhole(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].heldLevel = 2
		for _, verb := range []string{"drain", "undrain"} {
			resp, raw := c.nodes["c2"].do("POST", "/v1/racks/r3/"+verb, adminToken, "")
			wantError(t, resp, raw, 409, "feature_not_supported")
		}
		c.nodes["c1"].heldLevel = 0
		n := withHardware(c)
		n.ask("POST", "/v1/racks/r9/undrain", "", 404)
		withRack(c, "hall 1/r1", "a", "b")
		withRack(c, "r2", "c")
		drained := func() (hosts []string) {
			for _, h := range decode[[]wire.Host](t, n.ask("GET", "/v1/hosts", "", 200)) {
				if h.Drain != nil {
					hosts = append(hosts, h.Name+" "+h.Rack+" "+h.Drain.Reason)
				}
			}
			return hosts
		}
		if body := string(n.ask("POST", "/v1/racks/r9/drain", "", 404)); !strings.Contains(body, "hall 1/r1, r2") {
			t.Errorf("the known racks are missing in %s", body)
		}
		n.ask("POST", "/v1/racks/hall%201%2Fr1/drain", `{"reason":"switch"}`, 200)
		n.ask("POST", "/v1/racks/hall%201%2Fr1/drain", "", 200)
		if got, want := drained(), []string{"a hall 1/r1 switch", "b hall 1/r1 switch"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		n.ask("POST", "/v1/racks/hall%201%2Fr1/undrain", "", 200)
		if got := drained(); got != nil {
			t.Errorf("still drained: %q", got)
		}
	})
}

func TestStatusDoesNotOfferToRetireAHostInMaintenance(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := withHardware(c)
		withRack(c, "r1", "a", "b", "c")
		c.must(&command.HostDrain{Host: "a", Reason: "new driver"})
		silence(c, time.Minute, "a")
		p := wantStatus(t, n, wire.Degraded, wire.ProblemHostSilent).Problems[0]
		if strings.Contains(p.Message+p.Command, "retire") || !strings.Contains(p.Message, "new driver") {
			t.Errorf("%+v", p)
		}
	})
}
