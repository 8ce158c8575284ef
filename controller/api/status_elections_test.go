package api

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestAStalledElectionIsBlamedOnlyOnWhatIsKnown(t *testing.T) {
	for name, c := range map[string]struct {
		peer wire.RaftPeer
		want []string // nil: no explanation
	}{
		"no failure and a fast disk":    {wire.RaftPeer{LogWriteMS: 5}, nil},
		"a leader with a slow disk":     {wire.RaftPeer{LogWriteMS: 140, Leader: true}, nil},
		"a shortage of CPU time":        {wire.RaftPeer{FailedElections: 2, Overload: &wire.Overload{Starved: true}}, nil},
		"a first election, a slow disk": {wire.RaftPeer{LogWriteMS: 140}, []string{"not elected", "c1 (140 ms)"}},
		"failures and a slow disk":      {wire.RaftPeer{FailedElections: 2, LogWriteMS: 140}, []string{"2 elections", "c1 (140 ms)", "raft_multiplier: 5"}},
		"failures and a fast disk":      {wire.RaftPeer{FailedElections: 2, LogWriteMS: 5}, []string{"round trip", "raft_multiplier: 5"}},
	} {
		c.peer.ID, c.peer.Voter, c.peer.RaftMultiplier = "c1", true, 1
		title, rest := stalledElections([]wire.RaftPeer{c.peer, {ID: "c2", Voter: true, RaftMultiplier: 1}, {ID: "c3", Voter: true}})
		got := title + rest
		if c.want == nil && got != "" {
			t.Errorf("%s: got %q, want no explanation", name, got)
		}
		for _, words := range c.want {
			if !strings.Contains(got, words) {
				t.Errorf("%s: %q is missing from %q", name, words, got)
			}
		}
	}
}

func TestPeersReportFailedElectionsAndTheirWriteTime(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.asVoters()
		c.nodes["c3"].peer.FailedElections = 2
		c.nodes["c3"].peer.LogWriteMS = 140
		_, body := c.nodes["c2"].do("GET", "/v1/raft/peers", viewerToken, "")
		if !strings.Contains(body, `"failed_elections":2`) || !strings.Contains(body, `"log_write_ms":140`) {
			t.Errorf("the report of c3 is missing: %s", body)
		}
	})
}
