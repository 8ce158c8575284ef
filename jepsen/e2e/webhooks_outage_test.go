package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

func TestTeamsReceivesOneMessagePerOutageAndPerHost(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex // guards ids and cards
	var ids, cards []string
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, err := io.ReadAll(r.Body)
		id := r.Header.Get("Rc-Webhook-Id")
		if err == nil && !slices.Contains(ids, id) && strings.Contains(string(body), "AdaptiveCard") {
			ids = append(ids, id)
			cards = append(cards, string(body))
		}
		w.WriteHeader(http.StatusAccepted)
	}))
	defer receiver.Close()
	c := Start(t, bin, Options{Controllers: 3, Devices: 4, Env: []string{"RC_WEBHOOK_URL=" + receiver.URL, "RCD_WEBHOOK_FORMAT=teams"}})
	const alertDelay = 12 * time.Second
	c.MustRC("settings", "unknown_silence_ms", "9s")
	c.MustRC("settings", "write_off_after_ms", alertDelay.String())
	receives := func(text string, want int) {
		t.Helper()
		c.Eventually("the messages", func() error {
			mu.Lock()
			defer mu.Unlock()
			if all := strings.Join(cards, "\n"); strings.Count(all, text) != want {
				return fmt.Errorf("want %q %d times in\n%s", text, want, all)
			}
			return nil
		})
	}
	outage := func(nodes []*Node, length time.Duration) {
		for _, n := range nodes {
			n.End(syscall.SIGKILL)
		}
		time.Sleep(length)
		for _, n := range nodes {
			n.Start(t)
		}
		c.Leader()
	}
	c.Agent.End(syscall.SIGKILL)
	receives("host box is unreachable: 4 devices", 1)
	time.Sleep(alertDelay) // an idle period must not count as an outage
	outage(c.Nodes, 0)
	c.Agent.Start(t)
	receives("gpu3) are in service again", 1)
	receives("no quorum", 0)
	outage(c.Nodes, alertDelay)
	receives("no quorum", 1)
	outage(c.Nodes[1:], alertDelay+3*time.Second)
	receives("no quorum", 2)
	receives("box:gpu", 0)
}
