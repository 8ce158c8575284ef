package main

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/e2e"
)

var (
	hostFor     = flag.Duration("bench.host", 0, "for how long to look at a busy host; 0 measures nothing")
	hostDevices = flag.Int("bench.devices", 64, "simulated devices of that host, all busy")
)

// TestABusyHost measures the CPU time and memory of an agent whose devices are all busy with jobs
// that print a line per second, and how long the next agent takes to adopt all jobs after a kill
// -9.
func TestABusyHost(t *testing.T) {
	if *hostFor == 0 {
		t.Skip("measures only with -bench.host 60s")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	n := *hostDevices
	c := e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: n})
	for i := range n {
		body := fmt.Sprintf(`{"submitter":"bench","device_id":"box:gpu%d","command":["sh","-c","while :; do date; sleep 1; done"]}`, i)
		if status, answer, err := c.Do(c.Nodes[0], http.MethodPost, "/v1/jobs", fmt.Sprintf("bench-%d", i), []byte(body)); status != http.StatusCreated {
			t.Fatalf("submit: %d %s %v", status, answer, err)
		}
	}
	c.Eventually("busy devices", func() error {
		entries, err := filepath.Glob(filepath.Join(c.Agent.DataDir, "jobs", "*", "process.cbor"))
		if len(entries) != n {
			return fmt.Errorf("%d of %d (%v)", len(entries), n, err)
		}
		return nil
	})
	agent, controller := pidOf(t, c.Agent.DataDir), pidOf(t, c.Nodes[0].DataDir)
	shims := shimsOf(t, c.Agent)
	time.Sleep(2 * time.Second) // after the start of the jobs
	all := append([]int{agent, controller}, shims...)
	before := map[int]usage{}
	for _, pid := range all {
		before[pid] = usageOf(t, pid)
	}
	begun := time.Now()
	time.Sleep(*hostFor)
	took := time.Since(begun)
	var shimCPU time.Duration
	var shimRSS, shimOwn int
	for _, pid := range shims {
		u := usageOf(t, pid)
		shimCPU += u.cpu - before[pid].cpu
		shimRSS, shimOwn = shimRSS+u.rss, shimOwn+u.own
	}
	say := func(who string, pid int) {
		u := usageOf(t, pid)
		cpu := u.cpu - before[pid].cpu
		t.Logf("%s: %v of CPU in %v, %.2f %% of a core; RSS %d KiB, private %d KiB", who, cpu, took.Round(time.Second),
			100*cpu.Seconds()/took.Seconds(), u.rss, u.own)
	}
	t.Logf("%d devices, all busy, a line a second each; machine: %s", n, machine(t))
	say("agent", agent)
	say("controller", controller)
	t.Logf("a shim, mean of %d: %v of CPU, %.3f %% of a core; RSS %d KiB, private %d KiB", len(shims), shimCPU/time.Duration(len(shims)),
		100*shimCPU.Seconds()/took.Seconds()/float64(len(shims)), shimRSS/len(shims), shimOwn/len(shims))

	var adoption figures
	for range 5 {
		logged := serves(t, c.Dir, n)
		c.Agent.End(syscall.SIGKILL)
		begun := time.Now()
		c.Agent.Start(t)
		for serves(t, c.Dir, n) == logged {
			if time.Since(begun) > time.Minute {
				t.Fatal("the agent did not return with all its jobs")
			}
			time.Sleep(time.Millisecond)
		}
		adoption = append(adoption, time.Since(begun))
	}
	t.Logf("start of an agent to all %d jobs adopted: %s", n, adoption)
}

// shimsOf returns the shims of the jobs of an agent.
func shimsOf(t *testing.T, agent *e2e.Proc) (pids []int) {
	t.Helper()
	for _, shim := range agent.Shims() {
		pids = append(pids, shim.Pid)
	}
	if len(pids) == 0 {
		t.Fatal("no shims")
	}
	return pids
}

// serves counts how often the agent has logged that it has n jobs.
func serves(t *testing.T, dir string, n int) int {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(dir, "agent.log"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(log), fmt.Sprintf("jobs=%d instance=", n))
}
