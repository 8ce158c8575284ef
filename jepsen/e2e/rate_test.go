package e2e

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectionsShareTheLinkOfADistantControllerAlsoAfterAFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := func(id string) *Node { return &Node{Proc: &Proc{ID: id}, Peers: &Proxy{}, HTTP: &Proxy{}} }
		far, near := node("c1"), node("c2")
		(&Cluster{Nodes: []*Node{far, near}}).moveAway(far)
		far.Peers.Cut(nil)
		far.Peers.Heal()
		for _, c := range []struct {
			what  string
			proxy *Proxy
			from  string
			back  bool
			fault Condition
			want  time.Duration
		}{
			{"a request of a client", far.Peers, "", false, Condition{}, time.Second + distantDelay},
			{"a response to c1, behind it", near.Peers, "c1", true, Condition{}, 2*time.Second + distantDelay},
			{"the other direction", near.Peers, "c1", false, Condition{}, time.Second + distantDelay},
			{"another link", near.Peers, "c3", false, Condition{}, 0},
			{"a fault", near.Peers, "c3", false, Condition{Rate: &Rate{BitsPerSecond: distantRate / 4}}, 4 * time.Second},
		} {
			if got := c.proxy.transit(&link{from: c.from}, c.back, c.fault, distantRate/8); got != c.want {
				t.Errorf("%s takes %v, want %v", c.what, got, c.want)
			}
		}
	})
}
