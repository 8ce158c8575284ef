package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/wire"
)

// asVoters makes the controllers report that they are healthy voters, with c1 as the leader.
func (c *cluster) asVoters() {
	for id, n := range c.nodes {
		n.peer = &wire.RaftPeer{ID: id, Voter: true, Leader: id == "c1", RaftMultiplier: 1}
	}
}

func TestOnlyAdministratorsLearnWhoOverloadsAController(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.asVoters()
		c.nodes["c3"].peer.Overload = &wire.Overload{Rejected: 900, Users: []wire.RejectedUser{{Name: "mallory", Rejected: 890, ReadMS: 52_000}}}
		n := c.nodes["c2"]
		for _, token := range []string{adminToken, clientToken, viewerToken} {
			for _, path := range []string{"/v1/status", "/v1/raft/peers"} {
				_, body := n.do("GET", path, token, "")
				if !strings.Contains(body, "900") || strings.Contains(body, "mallory") != (token == adminToken) {
					t.Errorf("%s for %s: %s", path, token, body)
				}
			}
		}
		_, body := n.do("GET", "/v1/status", adminToken, "")
		s := decode[wire.Status](t, body)
		p := s.Problems[0]
		wantSame(t, []string{string(s.Health), p.Code, p.Controller, p.User}, []string{"degraded", wire.ProblemOverloaded, "c3", "mallory"})
		if !strings.Contains(p.Message, "52.0 s") {
			t.Errorf("the message omits the user's read time: %s", p.Message)
		}

		// NewFinder supplies the problems for the Raft log, webhooks and metrics. These are not
		// restricted to administrators, so they must not name the user.
		leader := c.nodes["c1"]
		found, err := NewFinder(*leader.config, leader)(t.Context())
		if text := fmt.Sprintf("%+v", found); err != nil || len(found.Problems) != 1 || strings.Contains(text, "mallory") {
			t.Errorf("%s, %v", text, err)
		}
	})
}

func TestTheAdvisedMultiplierIsAboveTheLowestInUse(t *testing.T) {
	for multipliers, want := range map[[3]float64]string{
		{1, 1, 1}: "raft_multiplier: 5", {5, 5, 1}: "raft_multiplier: 5", {5, 5, 0}: "raft_multiplier: 10", {10, 10, 10}: "already 10",
	} {
		var peers []wire.RaftPeer
		for _, m := range multipliers {
			peers = append(peers, wire.RaftPeer{Voter: true, RaftMultiplier: m, Elections: repeatedElections})
		}
		if got := electionProblem(peers); len(got) != 1 || !strings.Contains(got[0].Message, want) {
			t.Errorf("%v: %+v, want %q", multipliers, got, want)
		}
	}
}

func TestAFailedLinkIsBlamedOnTheNetworkUnlessAControllerIsStarved(t *testing.T) {
	starved := &wire.Overload{Starved: true}
	for _, c := range []struct {
		a, b wire.RaftPeer
		want string
	}{
		{wire.RaftPeer{}, wire.RaftPeer{}, wire.ProblemLink},
		{wire.RaftPeer{Overload: starved}, wire.RaftPeer{}, wire.ProblemSlow},
		{wire.RaftPeer{}, wire.RaftPeer{Overload: starved}, wire.ProblemSlow},
		{wire.RaftPeer{Overload: &wire.Overload{Rejected: 50}}, wire.RaftPeer{Unreachable: []string{"a"}}, wire.ProblemLink},
	} {
		c.a.ID, c.a.Voter, c.a.Reachable, c.a.Unreachable = "a", true, true, []string{"b"}
		c.b.ID, c.b.Voter, c.b.Reachable = "b", true, true
		if got := linkProblems([]wire.RaftPeer{c.a, c.b}); len(got) != 1 || got[0].Code != c.want {
			t.Errorf("%+v and %+v: %+v, want %s", c.a, c.b, got, c.want)
		}
	}
}
