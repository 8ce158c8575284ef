package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"rcd/internal/net/mux"
	"rcd/jepsen/addr"
	"rcd/wire"
)

// fromAgent reports whether an agent opens connections of a type.
func fromAgent(kind mux.Type) bool {
	return kind == mux.Agent || kind == mux.Bytes || kind == mux.ToLeader || kind == mux.Watch
}

// awaitThrough waits until the agent is connected through a controller, or directly ("").
func (c *Cluster) awaitThrough(id string) time.Duration {
	c.t.Helper()
	begun := time.Now()
	c.Eventually("connection through "+id, func() error {
		var hosts []wire.Host
		if err := json.Unmarshal([]byte(c.MustRC("hosts", "-o", "json")), &hosts); err != nil || len(hosts) != 1 {
			return fmt.Errorf("%+v, %v", hosts, err)
		}
		if hosts[0].Through != id || hosts[0].State != wire.HostReady {
			return fmt.Errorf("%+v", hosts[0])
		}
		return nil
	})
	return time.Since(begun)
}

// startLatency returns the median time of rc run for a job that ends at once.
func (c *Cluster) startLatency() time.Duration {
	var took []time.Duration
	for range 9 {
		begun := time.Now()
		c.MustRC("run", "-d", "box:gpu1", "--", "true")
		took = append(took, time.Since(begun))
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// TestAgentThatReachesOneFollowerRunsJobs: output, input, copies and forwarded ports work through the
// follower, and survive kill -9 of the leader. Later, the agent returns to a direct connection.
func TestAgentThatReachesOneFollowerRunsJobs(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 2, Proxied: true})
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	direct := c.startLatency()
	leader := c.Leader()
	var follower *Node
	for _, n := range c.Nodes {
		if n != leader && follower == nil {
			follower = n
		} else {
			n.Peers.Cut(fromAgent)
		}
	}
	c.lead(leader)
	took := c.awaitThrough(follower.ID)
	t.Logf("connected through %s after %v; rc run takes %v, and took %v directly", follower.ID, took, c.startLatency(), direct)

	p := startPrinter(t, c)
	half := make([]byte, 4<<20)
	sum, out, output := c.RC(ctx, "run", "-d", "box:gpu1", "--", "sha256sum")
	in, err := sum.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := sum.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := in.Write(half); err != nil {
		t.Fatal(err)
	}
	c.lead(leader)
	leader.End(syscall.SIGKILL)
	p.slowDown()
	p.waitOutput()
	if _, err := in.Write(half); err != nil {
		t.Fatal(err)
	}
	in.Close()
	if err := sum.Wait(); err != nil || out.String() != fmt.Sprintf("%x  -\n", sha256.Sum256(append(half, half...))) {
		t.Errorf("%v, stdout %q, stderr %s", err, out, output)
	}
	p.finish(t, 1)
	leader.Start(t)
	c.WaitVoters()

	here, there := t.TempDir(), c.Agent.TempDir(t)
	want := bulk(t, filepath.Join(here, "data"), 4<<20)
	c.MustRC("cp", filepath.Join(here, "data"), "box:gpu0:"+there+"/")
	if sumOf(t, c.Agent.Path(there+"/data")) != want {
		t.Error("the copied file is damaged")
	}

	server, port := server(t)
	hold := c.submit("hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--detach")
	job := c.submit(append([]string{"run", "--in", hold, "--detach", "--"}, server...)...)
	c.state(job, "running")
	address := addr.Local(t, 1)[0]
	_, local, _ := net.SplitHostPort(address)
	forward := c.start("forward", hold, local+":"+port)
	c.fetches("http://"+address, "")

	for _, n := range c.Nodes {
		n.Peers.Heal()
	}
	t.Logf("direct connection after %v", c.awaitThrough(""))
	c.fetches("http://"+address, "")
	c.MustRC("kill", job)
	c.state(job, "killed")
	c.MustRC("release", hold)
	forward.exits(0, "hold "+hold+" has ended: ")
}
