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

const alertDelay = 12 * time.Second

// startWithTeams returns a cluster, and a function that waits until its messages contain a text want times.
func startWithTeams(t *testing.T, controllers int) (*Cluster, func(text string, want int)) {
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
	t.Cleanup(receiver.Close)
	c := Start(t, bin, Options{Controllers: controllers, Devices: 4, OwnMachines: true, Env: []string{"RC_WEBHOOK_URL=" + receiver.URL, "RCD_WEBHOOK_FORMAT=teams"}})
	c.MustRC("settings", "unknown_silence_ms", "9s")
	c.MustRC("settings", "write_off_after_ms", alertDelay.String())
	return c, func(text string, want int) {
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
}

// stall pauses a controller for longer than alertDelay.
func (n *Node) stall(t *testing.T) {
	if err := n.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	time.Sleep(alertDelay + time.Second)
	if err := n.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
}

func TestAStallWithoutAnElectionIsPosted(t *testing.T) {
	t.Parallel()
	c, receives := startWithTeams(t, 1)
	c.MustRC("run", "-n", "--", "true")
	c.Leader().stall(t)
	receives("resolved: the cluster was stalled", 1)
	receives("could not start jobs", 1)
}

func TestTeamsReceivesOneMessagePerOutageAndPerHost(t *testing.T) {
	t.Parallel()
	c, receives := startWithTeams(t, 3)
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
	c.Leader().stall(t) // another controller takes over, so this is no outage
	c.Agent.End(syscall.SIGKILL)
	receives("host box is unreachable: 4 devices", 1)
	time.Sleep(alertDelay) // an idle period must not count as an outage
	outage(c.Nodes, 0)
	c.Agent.Start(t)
	receives("gpu3) returned to service", 1)
	receives("no quorum", 0)
	outage(c.Nodes, alertDelay)
	receives("no quorum", 1)
	outage(c.Nodes[1:], alertDelay+3*time.Second)
	receives("no quorum", 2)
	receives("box:gpu", 0)
	receives("was stalled", 0)
}
