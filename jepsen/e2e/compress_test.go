package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// takeTraffic returns the bytes that all proxies have captured since the last call.
func (c *Cluster) takeTraffic() (bytes int) {
	for _, n := range c.Nodes {
		for _, p := range []*Proxy{n.Peers, n.HTTP} {
			p.mu.Lock()
			for _, sent := range p.sent {
				bytes += sent.Len()
				sent.Reset()
			}
			p.mu.Unlock()
		}
	}
	return bytes
}

// A link counts as slow during its first megabytes, so the proxies need no limit.
func TestFilesAreCompressedOnEachPath(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Proxied: true, Captured: true})
	c.AddHost("far", 2)
	c.WaitHosts()
	var text string
	for i := range 4 { // objects that differ
		text += strings.Repeat(fmt.Sprintf("loss of step %d\n", i), 70_000)
	}
	dir, back := t.TempDir(), filepath.Join(t.TempDir(), "back")
	if err := os.WriteFile(filepath.Join(dir, "in"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	follower := c.Nodes[(slices.Index(c.Nodes, c.Leader())+1)%len(c.Nodes)]
	rc := func(args ...string) {
		t.Helper()
		cmd, _, stderr := c.RC(t.Context(), args...)
		cmd.Env = append(cmd.Env, "RC_CONTROLLER="+follower.URL)
		if err := cmd.Run(); err != nil {
			t.Fatalf("rc %q: %v\n%s", args, err, stderr)
		}
		if n := c.takeTraffic(); n > len(text)*3/4 {
			t.Errorf("rc %q: %d bytes on all links together, for a file of %d", args, n, len(text))
		}
	}
	c.takeTraffic()
	rc("run", "-n", "-d", "box:gpu0", "--sync", dir, "--results", ".", "--", "sh", "-c", "tr l L <in >stored")
	stored := c.lastJob().ID
	rc("run", "-n", "-d", "far:gpu0", "--from", stored, "--", "test", "-s", "stored")
	c.MustRC("settings", "max_bundle_bytes", "4096")
	rc("run", "-n", "-d", "far:gpu0", "--from", stored, "--results", ".", "--", "sh", "-c", "tr L l <stored >served")
	rc("run", "-n", "-d", "box:gpu0", "--from", c.lastJob().ID, "--", "cp", "served", "out")
	last := c.lastJob().ID
	rc("cp", last+":out", back)
	rc("cp", back, last+":again")
	if got, err := os.ReadFile(back); err != nil || string(got) != text {
		t.Errorf("the file came back with %d of %d bytes, or changed: %v", len(got), len(text), err)
	}
}
