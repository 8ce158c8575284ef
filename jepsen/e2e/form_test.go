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

// clusterIDs returns the cluster ID of each node.
func (c *Cluster) clusterIDs() map[string]string {
	ids := map[string]string{}
	for _, n := range c.Nodes {
		_, body, err := c.Get(n, "/v1/raft/status")
		var s struct {
			ClusterID string `json:"cluster_id"`
		}
		if err == nil && json.Unmarshal(body, &s) == nil {
			ids[n.ID] = s.ClusterID
		}
	}
	return ids
}

// commonID waits until all nodes have the same cluster ID.
func (c *Cluster) commonID() string {
	c.t.Helper()
	var id string
	c.Eventually("one cluster", func() error {
		ids := c.clusterIDs()
		id = ids[c.Nodes[0].ID]
		for _, n := range c.Nodes {
			if ids[n.ID] == "" || ids[n.ID] != id {
				return fmt.Errorf("cluster IDs %v", ids)
			}
		}
		return nil
	})
	return id
}

func TestFiveControllersFormOneClusterAndRestart(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 5, Devices: 1})
	id := c.commonID()
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
	for _, n := range c.Nodes {
		n.End(syscall.SIGTERM)
	}
	for _, n := range c.Nodes {
		n.Start(t)
	}
	c.WaitReady(1)
	if again := c.commonID(); again != id {
		t.Errorf("cluster ID %s after a restart, want %s", again, id)
	}
	if jobs := c.MustRC("jobs"); strings.Count(jobs, "succeeded") != 1 {
		t.Errorf("the earlier jobs changed:\n%s", jobs)
	}
	var peers []wire.RaftPeer
	if err := json.Unmarshal([]byte(c.MustRC("raft", "peers", "-o", "json")), &peers); err != nil {
		t.Fatal(err)
	}
	voters := 0
	for _, p := range peers {
		if p.Voter {
			voters++
		}
	}
	if voters != 5 {
		t.Errorf("%d voters, want 5: %+v", voters, peers)
	}
}

func TestSingleControllerCluster(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
	c.Nodes[0].End(syscall.SIGKILL)
	c.Nodes[0].Start(t)
	c.WaitReady(1)
	if jobs := c.MustRC("jobs"); strings.Count(jobs, "succeeded") != 1 {
		t.Errorf("the earlier jobs changed:\n%s", jobs)
	}
}

func TestWipedControllersFormNoNewCluster(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	id := c.commonID()
	// Two of three are wiped, so the third has state but no quorum. No cluster may form, however
	// long they run.
	for _, n := range c.Nodes[1:] {
		n.End(syscall.SIGKILL)
		if err := os.RemoveAll(n.DataDir); err != nil {
			t.Fatal(err)
		}
		n.Start(t)
	}
	c.Eventually("a wiped node that reports why it waits", func() error {
		_, body, err := c.Get(c.Nodes[1], "/v1/raft/status")
		if err != nil || !strings.Contains(string(body), `"state":"forming"`) || !strings.Contains(string(body), `"waiting"`) {
			return fmt.Errorf("%s %v", body, err)
		}
		return nil
	})
	// After ten election timeouts, a new leader would have been elected.
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, n := range c.Nodes {
			_, body, err := c.Get(n, "/v1/raft/status")
			if err == nil && strings.Contains(string(body), `"state":"leader"`) {
				// The remaining node may still lead until its lease ends.
				if n != c.Nodes[0] {
					t.Fatalf("a wiped node leads: %s", body)
				}
			}
		}
	}
	for node, other := range c.clusterIDs() {
		if other != "" && other != id {
			t.Errorf("%s belongs to a new cluster %s", node, other)
		}
	}
}

func TestAgentWithWrongTokenIsRejected(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.Agent.End(syscall.SIGTERM)
	for i, e := range c.Agent.env {
		if strings.HasPrefix(e, "RC_TOKEN=") {
			c.Agent.env[i] = "RC_TOKEN=wrong"
		}
	}
	c.Agent.Start(t)
	c.Eventually("a refusal in the agent's log", func() error {
		text, err := os.ReadFile(c.Agent.logPath)
		if err != nil || !strings.Contains(string(text), "unauthorized") {
			return fmt.Errorf("log: %v", err)
		}
		return nil
	})
	c.Eventually("an unknown device", func() error {
		if out := c.MustRC("devices"); !strings.Contains(out, "without contact") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}

func TestJobEnvironmentHasNoSecrets(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	out := c.MustRC("run", "-d", "box:gpu0", "--", "env")
	for _, line := range strings.Split(out, "\n") {
		if strings.HasPrefix(line, "RC_TOKEN") || strings.HasPrefix(line, "RCD_") || strings.Contains(line, WorkerToken) {
			t.Errorf("the job has %s", line)
		}
	}
	for _, name := range []string{"RC_JOB_ID=j-1", "RC_DEVICE=box:gpu0", "RC_LEASE_TOKEN=", "CUDA_VISIBLE_DEVICES=0"} {
		if !strings.Contains(out, name) {
			t.Errorf("the job does not have %s:\n%s", name, out)
		}
	}
}
