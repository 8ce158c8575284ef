package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/wire"
)

// lead makes a controller the leader. A busy machine may need several attempts.
func (c *Cluster) lead(n *Node) {
	c.t.Helper()
	c.Eventually(n.ID+" as the leader", func() error {
		if c.Leader() == n {
			return nil
		}
		cmd, _, stderr := c.RC(c.t.Context(), "raft", "transfer", n.ID)
		return fmt.Errorf("not yet: %v %s", cmd.Run(), stderr)
	})
}

func TestOneControllerBecomesThreeAndSurvivesItsDeath(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.Add()
	c.Add()
	c.waitVotes(3)
	first := c.Nodes[0]
	c.lead(first)
	first.End(syscall.SIGKILL)
	c.MustRC("run", "-d", "box:gpu0", "--", "true")

	// The machine of the first controller is lost. It returns with the same ID.
	var removed wire.MemberRemoved
	if err := json.Unmarshal([]byte(c.UntilRC("raft", "remove", "c1", "-o", "json")), &removed); err != nil || removed.Quorum != (wire.Quorum{Voters: 2, Reachable: 2, Needed: 2}) {
		t.Errorf("%+v, %v", removed, err)
	}
	first.Start(t)
	c.Eventually("the reason why c1 is not ready", func() error {
		status, body, err := c.Get(first, "/readyz")
		if err != nil || status != 503 || !strings.Contains(string(body), "c1 was removed from the cluster") {
			return fmt.Errorf("status %d, %s, %v", status, body, err)
		}
		return nil
	})
}

func TestThreeControllersBecomeFiveAndAnEmptiedOneReturns(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	c4, c5 := c.Add(), c.Add()
	c.waitVotes(5)
	c4.End(syscall.SIGKILL)
	c5.End(syscall.SIGKILL)
	c.MustRC("run", "-d", "box:gpu0", "--", "true")

	// Three of five voters are left, and three of four would be needed.
	c.Eventually("the refusal to remove c2", func() error {
		remove, _, stderr := c.RC(t.Context(), "raft", "remove", "c2")
		const numbers = "2 of 4 voters would be reachable, and 3 are needed (now 3 of 5, and 3 are needed)"
		if err := remove.Run(); err == nil || !strings.Contains(stderr.String(), numbers) { // a slow controller counts as unreachable
			return fmt.Errorf("%v, %s", err, stderr)
		}
		return nil
	})
	c4.Start(t)

	if err := os.RemoveAll(c5.DataDir); err != nil {
		t.Fatal(err)
	}
	c5.Start(t)
	c.Eventually("the reason why c5 waits", func() error {
		var s wire.RaftStatus
		if err := c.read(c5, "/v1/raft/status", &s); err != nil || !strings.Contains(s.Waiting, "run: rc raft remove c5") {
			return fmt.Errorf("%q, %v", s.Waiting, err)
		}
		return nil
	})
	c.UntilRC("raft", "remove", "c5")
	c.waitVotes(5)
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
}

// Clients submit, queue, read and end jobs while each controller leads in turn.
func TestTransfersOfLeadershipCauseNoErrors(t *testing.T) {
	t.Parallel()
	const clients, transfers = 20, 9
	c := Start(t, bin, Options{Controllers: 3, Devices: 8})
	w := &runLoad{c: c, stop: make(chan struct{}), restarts: transfers}
	w.start(t, clients)
	for i := range transfers {
		w.steady(clients)
		next, begun := c.Nodes[i%3], time.Now()
		c.lead(next)
		t.Logf("transfer to %s after %v", next.ID, time.Since(begun).Round(time.Millisecond))
	}
	w.steady(clients)
	w.end()
	t.Logf("%d runs, %d notices", w.ended.Load(), w.notices.Load())
}
