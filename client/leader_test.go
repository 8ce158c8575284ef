package client

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/wire"
)

func TestACopyUsesTheLeaderIfItCanReachIt(t *testing.T) {
	for name, c := range map[string]struct {
		leader string
		third  dialFunc // if not nil, handles connections to c3 in place of the controller
		want   string
	}{
		"the first address":    {"c1", nil, "c1"},
		"the last address":     {"c3", nil, "c3"},
		"another one is down":  {"c2", swallow, "c2"},
		"behind a firewall":    {"c3", swallow, "c1"},
		"stopped":              {"c3", mute, "c1"},
		"not in the addresses": {"c4", nil, "c1"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				var attached atomic.Value
				for address, id := range map[string]string{"a:1": "c1", "b:1": "c2", "c:1": "c3"} {
					n.serve(t, address, id, func(w http.ResponseWriter, r *http.Request) {
						switch {
						case r.URL.Path == "/v1/jobs":
							w.Header().Set(wire.HeaderLeader, c.leader)
							_, _ = io.WriteString(w, `{"id":"j-1"}`)
						case strings.HasSuffix(r.URL.Path, "/attach"):
							attached.Store(id)
							fallthrough
						case r.URL.Path != pathHealth:
							answerError(w, http.StatusNotFound, "not_found")
						}
					})
				}
				if c.third != nil {
					n.put("c:1", c.third)
				}
				client, _ := n.client(t, Options{})
				_, _, err := client.Copy(t.Context(), CopyOptions{DeviceID: "box:gpu0", From: "a", To: t.TempDir()})
				if got := attached.Load(); got != c.want {
					t.Errorf("attached at %v, want %s: %v", got, c.want, err)
				}
			})
		})
	}
}

func TestRequestsAfterPrepareNeedNoNewConnections(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(time.Millisecond)
			_, _ = io.WriteString(w, "{}")
		})
		c, _ := n.client(t, Options{})
		c.Prepare(t.Context(), 2)
		prepared := n.dialled("a:1")
		var requests sync.WaitGroup
		for range 2 {
			requests.Go(func() { _, _ = c.Settings(t.Context()) })
		}
		requests.Wait()
		if prepared != 2 || n.dialled("a:1") != 2 {
			t.Errorf("%d connections before two requests and %d after them, want 2", prepared, n.dialled("a:1"))
		}
	})
}
