package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/addr"
	"rcd/wire"
)

// move changes the address and the flags of a stopped controller. Its address for people stays.
func (c *Cluster) move(n *Node, flags ...string) {
	n.Addr = addr.Free(c.t, 1)[0]
	n.argv = append([]string{c.bin.RCD, "serve", "--data", n.DataDir, "--id", n.ID, "--listen", n.Addr,
		"--plain-http", strings.TrimPrefix(n.URL, "http://")}, flags...)
}

// agentKnows returns an error unless the agent has stored the address of a controller.
func (c *Cluster) agentKnows(address string) error {
	stored, err := os.ReadFile(filepath.Join(c.Agent.DataDir, "cluster.cbor"))
	if err != nil || !bytes.Contains(stored, []byte(address)) {
		return fmt.Errorf("the agent has not stored %s (%v)", address, err)
	}
	return nil
}

// The controllers get new addresses one after the other, and then all at once. In the second case,
// each gets the address of one other, and the agent one too. A client reads the
// output of a job all the time.
func TestControllersMoveWhileAJobRuns(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	stop := filepath.Join(c.SharedDir(), "stop")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	run, stdout, stderr := c.RC(ctx, "run", "-d", "box:gpu0", "--", "sh", "-c",
		fmt.Sprintf("i=0; while [ ! -e %s ]; do i=$((i+1)); echo line $i; sleep 0.1; done", stop))
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}

	for _, n := range c.Nodes {
		n.End(syscall.SIGTERM)
		c.move(n)
		n.Start(t)
		c.Eventually("the new address of "+n.ID, func() error {
			for _, other := range c.Nodes {
				var answer wire.RaftPeers
				if err := c.read(other, "/v1/raft/peers", &answer); err != nil {
					return err
				}
				for _, p := range answer.Peers {
					if p.ID == n.ID && (p.Address != n.Addr || !p.Reachable) {
						return fmt.Errorf("%s has %+v", other.ID, p)
					}
				}
			}
			return c.agentKnows(n.Addr)
		})
	}

	for _, n := range c.Nodes {
		n.End(syscall.SIGTERM)
	}
	for _, n := range c.Nodes {
		c.move(n, "--join", "")
	}
	for i, n := range c.Nodes {
		next := c.Nodes[(i+1)%len(c.Nodes)]
		n.argv[len(n.argv)-1] = next.ID + "=" + next.Addr
		n.Start(t)
	}
	c.Agent.End(syscall.SIGTERM)
	c.agentConfig(1, 0)
	c.Agent.Start(t)
	begun := time.Now()
	c.Eventually("contact with the agent", func() error { return c.agentKnows(c.Nodes[2].Addr) })
	t.Logf("after the start of all controllers: contact with the agent after %v", time.Since(begun).Round(time.Millisecond))

	if err := os.WriteFile(stop, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := run.Wait(); err != nil {
		t.Fatalf("rc run: %v\n%s", err, stderr)
	}
	lines := strings.Split(strings.TrimSpace(stdout.String()), "\n")
	for i, line := range lines {
		if line != fmt.Sprint("line ", i+1) {
			t.Fatalf("line %d is %q", i+1, line)
		}
	}
	t.Logf("%d lines; stderr:\n%s", len(lines), stderr)
}
