package api

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"rcd/wire"
)

func TestTheLoadOfAControllerReachesClients(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.asVoters()
		n, busy := c.nodes["c1"], c.nodes["c2"].peer
		busy.Replay, busy.Overload = &wire.Replay{Applied: 5, Target: 20}, &wire.Overload{Starved: true}
		busy.Elections = 2
		n.unreachable, c.nodes["c3"].peer.Slow = "c3", true

		_, body := n.do("GET", "/v1/raft/peers", viewerToken, "")
		peers := decode[wire.RaftPeers](t, body).Peers
		busy.Reachable = true
		wantSame(t, peers[1], *busy)
		wantSame(t, peers[2].Slow, true)

		_, body = n.do("GET", "/v1/status", viewerToken, "")
		var progress *wire.Replay
		for _, p := range decode[wire.Status](t, body).Problems {
			if p.Code == wire.ProblemReplaying {
				progress = p.Replay
			}
		}
		wantSame(t, progress, busy.Replay)

		n.status = &wire.RaftStatus{Voters: []string{}, Counts: map[string]int{}, Replaying: true}
		_, body = n.do("GET", "/v1/raft/status", viewerToken, "")
		wantSame(t, decode[wire.RaftStatus](t, body).Replaying, true)
	})
}

// replayingNode is a backend that is replaying its log.
type replayingNode struct{ *node }

func (n replayingNode) Replaying() (string, *wire.Replay) {
	return n.id, &wire.Replay{Applied: 5, Target: 20}
}

func TestARefusalNamesAReplay(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		c.lead("")
		r, w := httptest.NewRequest("GET", "/v1/ps", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+viewerToken)
		observed(t, New(*n.config, replayingNode{n})).ServeHTTP(w, r)
		got := decode[wire.Error](t, w.Body.String())
		if w.Code != http.StatusServiceUnavailable || got.Code != wire.CodeNoLeader || !got.Replaying {
			t.Errorf("%d %+v, want no_leader because of a replay", w.Code, got)
		}
	})
}
