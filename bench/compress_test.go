package main

import (
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/internal/testing/base"
	"rcd/jepsen/addr"
	"rcd/jepsen/e2e"
)

var (
	slowLink   = flag.Int("bench.slow", 0, "the number of controllers for --sync on a slow link; 0 measures nothing")
	equalLinks = flag.Bool("bench.links", false, "measure --sync between machines with equal links")
	against    = flag.String("bench.against", "", "the commit to compare this build with")
)

// rcAt runs rc over TLS to one address.
func rcAt(t *testing.T, c *e2e.Cluster, address string, args ...string) {
	cmd, _, stderr := c.RC(t.Context(), args...)
	cmd.Env = append(cmd.Env, "RC_CONTROLLER="+address, "RC_CA_PIN="+c.Pin())
	if err := cmd.Run(); err != nil {
		t.Fatalf("rc %q: %v\n%s", args, err, stderr)
	}
}

// startRsync returns the address of a daemon of rsync with the empty module "files".
func startRsync(t *testing.T, c *e2e.Cluster) string {
	address, config := addr.Free(t, 1)[0], filepath.Join(t.TempDir(), "rsyncd.conf")
	text := fmt.Sprintf("use chroot = no\nlog file = %s.log\n[files]\npath = %s\nread only = no\n", config, t.TempDir())
	if os.Getuid() == 0 {
		text += "uid = 0\ngid = 0\n"
	}
	if err := os.WriteFile(config, []byte(text+"reverse lookup = no\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(address)
	daemon := exec.CommandContext(t.Context(), "rsync", "--daemon", "--no-detach", "--config", config, "--address", host, "--port", port)
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = daemon.Wait() }) // its context has killed it
	c.Eventually("the daemon of rsync", func() error { return exec.CommandContext(t.Context(), "rsync", "rsync://"+address).Run() })
	return address
}

// TestSyncOnASlowLink compares a first --sync with rsync -z, and counts the bytes for random data.
func TestSyncOnASlowLink(t *testing.T) {
	if *slowLink == 0 {
		t.Skip("measures only with -bench.slow N")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("machine: %s", machine(t))
	c := e2e.Start(t, bin, e2e.Options{Controllers: *slowLink, Devices: 1, OneFileSystem: true})
	var controllers []string
	for _, n := range c.Nodes {
		controllers = append(controllers, n.Addr)
	}
	slow := shape{rate: 5_000_000 / 8, delay: 40 * time.Millisecond}
	sync := func(dir string) (time.Duration, int) {
		return overSlowLink(t, slow, controllers, func(addresses string) { rcAt(t, c, addresses, "run", "--detach", "--sync", dir, "--", "true") })
	}

	tree := localTree(t, fmt.Sprintf("git -C %q archive HEAD | tar x", root))
	theirs, theirBytes := overSlowLink(t, slow, []string{startRsync(t, c)}, func(address string) {
		if out, err := exec.CommandContext(t.Context(), "rsync", "-az", tree+"/", "rsync://"+address+"/files").CombinedOutput(); err != nil {
			t.Fatalf("rsync: %v\n%s", err, out)
		}
	})
	ours, ourBytes := sync(tree)
	t.Logf("this repository: %v and %d bytes; rsync -z: %v and %d bytes", ours, ourBytes, theirs, theirBytes)
	t.Log(report.Goal("the time relative to rsync -z", ours.Seconds()/theirs.Seconds(), 1.25))

	const size = 10_000_000
	took, bytes := sync(localTree(t, fmt.Sprintf("head -c %d /dev/urandom >model", size)))
	t.Logf("%d random bytes: %v and %d bytes", size, took, bytes)
	if bytes > size*11/10 {
		t.Error("want at most 1.1 times their size to be sent")
	}
}

// TestSyncBetweenMachines runs the links and mirror commands, whose namespaces need a separate process.
func TestSyncBetweenMachines(t *testing.T) {
	if !*equalLinks || os.Geteuid() != 0 {
		t.Skip("measures only with -bench.links, as root")
	}
	for _, args := range []string{"links -only sync,save", "links -only sync -controllers 5", "links -only behind -size 10 -rate 1000", "mirror"} {
		out, err := exec.CommandContext(t.Context(), "go", strings.Fields("run . "+args)...).CombinedOutput()
		t.Logf("%s", out)
		if err != nil {
			t.Error(err)
		}
	}
}

// TestAGigabyteOnLoopback compares this build with another one, in turns. The file is text, because
// compression takes longer for that than for random data.
func TestAGigabyteOnLoopback(t *testing.T) {
	if *against == "" {
		t.Skip("measures only with -bench.against COMMIT")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("machine: %s", machine(t))
	other, err := base.Programs(*against)
	if err != nil {
		t.Fatal(err)
	}
	builds := [2]e2e.Binaries{bin, {RC: filepath.Join(other, "rc"), RCD: filepath.Join(other, "rcd")}}
	dir := localTree(t, "seq 200000000 | head -c 1000000000 >log")
	steps := [...]string{"rc run --sync", "rc cp to a host"}
	var times [len(steps)][len(builds)]figures
	for _, build := range []int{0, 1, 1, 0, 0, 1, 1, 0, 0, 1} {
		t.Run("round", func(t *testing.T) {
			c := e2e.Start(t, builds[build], e2e.Options{Controllers: 1, Devices: 1, OneFileSystem: true})
			for step, args := range [][]string{{"run", "-n", "--sync", dir, "--", "true"}, {"cp", dir, "box:gpu0:" + t.TempDir()}} {
				syscall.Sync()
				begun := time.Now()
				rcAt(t, c, c.Nodes[0].Addr, args...)
				times[step][build] = append(times[step][build], time.Since(begun).Round(time.Millisecond))
			}
		})
		if t.Failed() {
			return
		}
	}
	for step, name := range steps {
		ours, theirs := times[step][0], times[step][1]
		slices.Sort(ours)
		slices.Sort(theirs)
		t.Logf("%s: %v; the other build: %v", name, []time.Duration(ours), []time.Duration(theirs))
		middle := len(ours) / 2
		t.Log(report.Goal("the median relative to the other build", ours[middle].Seconds()/theirs[middle].Seconds(), 1.1))
	}
}
