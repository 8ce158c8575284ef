package api

import (
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

func TestWarningsBeforeARemoval(t *testing.T) {
	const rack, redundancy = "does not survive the loss of rack", "stops if one more controller fails"
	for _, c := range []struct {
		controllers, remove string
		want                []string
	}{
		{"- - -", "c3", []string{redundancy}},
		{"- - - -", "c4", nil},
		{"a b c", "c3", []string{rack + " a or b", redundancy}},
		{"a b c!", "c3", []string{rack + " a or b", redundancy}},
		{"a b c c", "c4", nil},
		{"a b c c", "c1", []string{rack + " c"}},
		{"a a b b c", "c5", []string{rack + " a or b"}},
		{"a b c d!", "c1", []string{"while c4 is down", redundancy}},
		{"a a a a?", "c4", nil},
	} {
		if got := removalWarnings(peersIn(c.controllers), c.remove); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s without %s: %q, want %q", c.controllers, c.remove, got, c.want)
		}
	}
}

func TestRemovalPreviewFailsWhenTheRemovalWould(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for _, p := range peersIn("a b c") {
			c.nodes[p.ID].peer = &p
		}
		n := c.nodes["c2"]
		_, raw := n.do("GET", "/v1/members/c3/removal", adminToken, "")
		p := decode[wire.RemovalPreview](t, raw)
		if p.Controller != "c3" || len(p.Warnings) != 2 || p.Quorum != (wire.Quorum{Voters: 2, Reachable: 2, Needed: 2}) {
			t.Errorf("%+v", p)
		}
		resp, raw := n.do("GET", "/v1/members/c9/removal", adminToken, "")
		wantError(t, resp, raw, 404, wire.CodeNotFound)
		c.nodes["c1"].peer.Halted = "its digest differed"
		resp, raw = n.do("GET", "/v1/members/c3/removal", adminToken, "")
		wantError(t, resp, raw, 409, wire.CodeQuorumLost)
	})
}

func TestAControllerIsNotRemovedWhileOthersCopyItsLogs(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for _, p := range peersIn("a b c") {
			p.CompleteLogs, p.CopyingLogs = 5, true
			c.nodes[p.ID].peer = &p
		}
		c.nodes["c3"].peer.CompleteLogs = 7
		n := c.nodes["c2"]
		_, raw := n.do("GET", "/v1/raft/peers", adminToken, "")
		if p := decode[wire.RaftPeers](t, raw).Peers[0]; p.CompleteLogs != 5 || !p.CopyingLogs {
			t.Errorf("%+v", p)
		}
		resp, raw := n.do("GET", "/v1/members/c3/removal", adminToken, "")
		wantError(t, resp, raw, 409, wire.CodeLogsNotCopied)
		resp, raw = n.do("DELETE", "/v1/members/c3", adminToken, "")
		wantError(t, resp, raw, 409, wire.CodeLogsNotCopied)
	})
}
