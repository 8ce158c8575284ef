package api

import (
	"strings"
	"testing"

	"rcd/internal/version"
	"rcd/wire"
)

func TestAFailedLinkAndASlowLeaderAreProblemsWithANextStep(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].peer = &wire.RaftPeer{ID: "c1", Voter: true, Leader: true, Alarms: []wire.Alarm{{Code: wire.AlarmDiskSlow, Headline: "slow", Message: "slow"}}}
		c.nodes["c2"].peer = &wire.RaftPeer{ID: "c2", Voter: true, Self: true, Unreachable: []string{"c3"}}
		c.nodes["c3"].peer = &wire.RaftPeer{ID: "c3", Voter: true, Through: "c1"}
		n := c.nodes["c2"]
		s := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200))
		if s.Health != wire.Degraded || s.Controllers.Spare() != 0 || len(s.Problems) != 2 {
			t.Fatalf("%+v", s)
		}
		wantSame(t, []string{s.Problems[0].Command, s.Problems[1].Controller, s.Problems[1].Peer}, []string{"rc raft transfer", "c2", "c3"})
		wantSame(t, len(wire.FailedLinks(decode[wire.RaftPeers](t, n.ask("GET", "/v1/raft/peers", "", 200)).Peers)), 1)
	})
}

// The main advice for a failed controller must never be to remove it, because a controller that has
// just crashed is indistinguishable from one that is permanently lost.
func TestRemovingAControllerIsOnlyAnAlternative(t *testing.T) {
	for want, failed := range map[string]wire.RaftPeer{
		"systemctl status rcd-serve": {},
		"rc raft status --node c3":   {Reachable: true, Halted: "this build is too old"},
		"rc raft peers":              {OtherCluster: true},
	} {
		failed.ID, failed.Voter = "c3", true
		peers := []wire.RaftPeer{{ID: "c1", Voter: true, Reachable: true}, {ID: "c2", Voter: true, Reachable: true}, failed}
		p := controllerProblems(peers, wire.QuorumOf(peers, ""))[0]
		if p.Command != want || strings.Contains(p.Message, "remove") {
			t.Errorf("got %+v, want the command %q and no advice to remove the controller", p, want)
		}
		if len(p.Alternatives) != 1 || p.Alternatives[0].Command != "rc raft remove c3" || p.Alternatives[0].When == "" {
			t.Errorf("got the alternatives %+v, want the removal with its condition", p.Alternatives)
		}
		peers[1].Reachable = false
		for _, p := range controllerProblems(peers, wire.QuorumOf(peers, "")) {
			if p.Alternatives != nil {
				t.Errorf("a removal cannot succeed without a quorum, but got %+v", p)
			}
		}
	}
}

func TestASlowDiskSuggestsATransferOnlyIfThatHelps(t *testing.T) {
	for _, slow := range [][]int{{1, 2}, {0, 1, 2}} {
		peers := []wire.RaftPeer{{ID: "c1", Leader: true}, {ID: "c2"}, {ID: "c3"}}
		for i := range peers {
			peers[i].Voter, peers[i].Reachable = true, true
		}
		var got, want []string
		for _, i := range slow {
			peers[i].Alarms = []wire.Alarm{{Code: wire.AlarmDiskSlow, Message: peers[i].ID}}
			want = append(want, peers[i].ID, "")
		}
		for _, p := range controllerProblems(peers, wire.QuorumOf(peers, "")) {
			got = append(got, p.Controller, p.Command)
		}
		wantSame(t, got, want)
	}
}

func TestTheServiceOfAnUnreachableControllerIsCheckedOnItsMachine(t *testing.T) {
	p := failedController(wire.RaftPeer{ID: "c3", Address: "10.0.0.3:7400"}, wire.Quorum{})
	if !strings.Contains(p.Message, "10.0.0.3:7400") || !strings.Contains(p.Message, "on that machine") || p.Headline != "controller c3 is unreachable" {
		t.Errorf("got %+v, want the address and where to run the command", p)
	}
}

func TestARefusedControllerIsReportedWithItsVersionAndTheStep(t *testing.T) {
	peers := []wire.RaftPeer{{ID: "c1", Voter: true, Reachable: true, Self: true}, {ID: "c2", Voter: true, TooOld: true, Build: "0.9.0"}}
	for _, text := range []string{
		controllerProblems(peers, wire.QuorumOf(peers, ""))[0].Message,
		new(server).missingQuorum(peers, "load the cluster state").Error(),
	} {
		if !strings.Contains(text, "0.9.0") || !strings.Contains(text, version.UpgradeStep) {
			t.Errorf("got %q, want the version and the step", text)
		}
	}
}
