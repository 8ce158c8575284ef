package api

import (
	"slices"
	"testing"

	"rcd/wire"
)

func TestATieBreakerIsListedAndMarksItsResponsesWhileItFollows(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for id, n := range c.nodes {
			n.peer = &wire.RaftPeer{ID: id, Voter: true, TieBreaker: id == "c3"}
			n.tieBreaker.Store(id == "c3")
		}
		if got := wantStatus(t, c.nodes["c2"], wire.Healthy).TieBreakers; !slices.Equal(got, []string{"c3"}) {
			t.Errorf("the tie-breakers are %q, want c3", got)
		}
		for _, leader := range []string{"c3", "c1"} {
			_, raw := c.nodes["c2"].do("POST", "/v1/members/"+leader+"/lead", adminToken, "")
			if want := (wire.Leadership{Leader: leader, TieBreaker: leader == "c3"}); decode[wire.Leadership](t, raw) != want {
				t.Errorf("the transfer returns %s, want %+v", raw, want)
			}
			for id, n := range c.nodes {
				resp, _ := n.do("GET", "/v1/raft/peers", adminToken, "")
				if got, want := resp.Header.Get(wire.HeaderTieBreaker) != "", id == "c3" && id != leader; got != want {
					t.Errorf("while %s leads, %s has the header: %v, want %v", leader, id, got, want)
				}
			}
		}
	})
}
