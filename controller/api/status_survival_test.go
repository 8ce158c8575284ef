package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

// peersIn returns controllers c1, c2 and so on, one per word in racks. A word is a rack name, or
// "-" for none. The suffix "!" marks the controller as unreachable, and "?" as a non-voter.
func peersIn(racks string) (peers []wire.RaftPeer) {
	for i, word := range strings.Fields(racks) {
		peers = append(peers, wire.RaftPeer{
			ID: fmt.Sprintf("c%d", i+1), Rack: strings.Trim(word, "-!?"),
			Reachable: !strings.Contains(word, "!"), Voter: !strings.Contains(word, "?"),
		})
	}
	return peers
}

func TestSurvivalOfTheLossOfARack(t *testing.T) {
	for _, c := range []struct{ controllers, hosts, verdict, text string }{
		{"a b c", "", "yes [] []", "survives the loss of any one rack"},
		{"a a a", "", "no [a] [{c2 } {c3 }]", "Move c2 and c3 to 2 new racks"},
		{"a a a", "a b b", "no [a] [{c2 b} {c3 }]", "Move c2 to rack b and c3 to 1 new rack"},
		{"a b a", "", "no [a] [{c3 }]", "rack a has 2 of the 3 controllers"},
		{"a b a", "c", "no [a] [{c3 c}]", "Move c3 to rack c"},
		{"a a b b c", "", "yes [] []", ""},
		{"a a a b c", "", "no [a] [{c3 b}]", ""},
		{"a a a b b", "", "no [a] [{c3 }]", ""},
		{"a a a a a", "", "no [a] [{c3 } {c4 } {c5 }]", "to 2 new racks"},
		{"a b c d", "", "yes [] []", ""},
		{"a b c c", "", "no [c] [{c4 }]", "or run 3 or 5 controllers"},
		{"a a b b", "", "no [a b] [{c2 } {c4 }]", "rack a or b"},
		{"a", "", "no [a] []", "needs 3 controllers in 3 racks"},
		{"a b", "", "no [a b] []", "needs 3 controllers in 3 racks"},
		{"a b c?", "", "no [a b] []", ""},
		{"a b c a?", "", "yes [] []", ""},
		{"a b -", "", "unknown [] []", "set rack in controller.yaml on c3"},
		{"a a -", "", "no [a] [{c2 }]", "before that, set rack in controller.yaml on c3"},
		{"a b c d -", "", "yes [] []", ""},
		{"- - -", "a", "unknown [] []", "on c1, c2 and c3"},
		{"-", "a", "no [] []", "any rack with a controller"},
		{"a b c!", "", "no [a b] []", "rack a or b while c3 is down"},
		{"a a b b! c", "", "no [a] []", ""},
		{"a b c d e!", "", "yes [] []", ""},
		{"a b! c!", "", "no [a] []", "already lost its quorum"},
		{"010 10 1e1", "", "no [010] [{c2 }]", "rack 010 has 2"},
		{"1 2 3", "01 02", "yes [] []", ""},
		{"1.1 1.10 1e1", "", "yes [] []", ""},
	} {
		s, problems := survival(peersIn(c.controllers), strings.Fields(c.hosts))
		text := fmt.Sprint(s.Message, problems)
		if got := fmt.Sprint(s.Verdict, " ", s.Decisive, s.Moves); got != c.verdict || !strings.Contains(text, c.text) || (problems == nil) != (s.Moves == nil) {
			t.Errorf("%s, hosts in %q: %s: %s; want %s: %s", c.controllers, c.hosts, got, text, c.verdict, c.text)
		}
	}
	if s, problems := survival(peersIn("- - -!"), nil); s != nil || problems != nil {
		t.Errorf("without racks: %+v, %+v", s, problems)
	}
}

// For every placement of 3 to 6 voting controllers in four racks, the result of survival must agree
// with a simulated failure of each rack. After the suggested moves, the cluster must survive the
// loss of any rack.
func TestTheMovesMakeEachPlacementSurvive(t *testing.T) {
	survives := func(peers []wire.RaftPeer) bool {
		return !slices.ContainsFunc(peers, func(lost wire.RaftPeer) bool {
			rest := slices.DeleteFunc(slices.Clone(peers), func(p wire.RaftPeer) bool { return p.Rack == lost.Rack })
			return 2*len(rest) <= len(peers)
		})
	}
	for n := 3; n <= 6; n++ {
		for placement := range 1 << (2 * n) {
			var racks string
			for i := range n {
				racks += fmt.Sprintf("r%d ", placement>>(2*i)&3)
			}
			peers := peersIn(racks)
			s, _ := survival(peers, nil)
			if (s.Verdict == wire.Survives) != survives(peers) || (s.Moves == nil) != survives(peers) {
				t.Fatalf("%s: %+v", racks, s)
			}
			for _, m := range s.Moves {
				moved := &peers[slices.Index(peerIDs(peers), m.Controller)]
				moved.Rack = m.To
				if m.To == "" {
					moved.Rack = "new for " + m.Controller
				}
			}
			if !survives(peers) {
				t.Fatalf("%s does not survive after %v", racks, s.Moves)
			}
		}
	}
}

func TestOnlyACrowdedRackOfControllersDegradesTheCluster(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		status := func(racks string, health wire.Health, problems ...string) *wire.RackSurvival {
			t.Helper()
			for _, p := range peersIn(racks) {
				c.nodes[p.ID].peer = &p
			}
			return wantStatus(t, c.nodes["c1"], health, problems...).Racks
		}
		if s := status("- - -", wire.Healthy); s.Verdict != wire.SurvivalUnknown || len(s.WithoutRack) != 3 {
			t.Errorf("with a rack only on a host: %+v", s)
		}
		if s := status("x x y", wire.Degraded, wire.ProblemRackDecisive); !slices.Equal(s.Moves, []wire.RackMove{{Controller: "c2", To: "r3"}}) {
			t.Errorf("in two racks: %+v", s)
		}
		// The test's host is in rack "r3", so the similar name "R03" must be reported as a problem.
		if s := status("R03 a b", wire.Healthy, wire.ProblemRackNames); s.Verdict != wire.Survives {
			t.Errorf("with nearly equal names: %+v", s)
		}
		if s := status("a c b", wire.Healthy); s.Verdict != wire.Survives {
			t.Errorf("in three racks: %+v", s)
		}
		if peers := decode[wire.RaftPeers](t, c.nodes["c1"].ask("GET", "/v1/raft/peers", "", 200)).Peers; peers[1].Rack != "c" {
			t.Errorf("%+v", peers)
		}
		c.nodes["c3"].peer.Alarms = []wire.Alarm{{Code: wire.AlarmDisk, Headline: "frozen", Message: "frozen"}}
		if s := wantStatus(t, c.nodes["c1"], wire.Degraded, wire.AlarmDisk).Racks; s.Verdict != wire.DoesNotSurvive || len(s.Down) != 1 {
			t.Errorf("with a frozen disk: %+v", s)
		}
	})
}
