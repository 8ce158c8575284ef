package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var checkpointRuns = flag.Int("bench.checkpoint", 0, "how often to run a project with 20,000 files and a 1 GB checkpoint; 0 measures nothing")

// TestAnUnchangedCheckpoint measures warm runs of a large repository whose checkpoint does not change.
func TestAnUnchangedCheckpoint(t *testing.T) {
	if *checkpointRuns == 0 {
		t.Skip("measures only with -bench.checkpoint N")
	}
	const checkpointBytes = 1_000_000_000
	const cleanUp = 14 * time.Second // the host begins 10 s after a job
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: 1, OneFileSystem: true, Sessions: true})
	env := append(c.Env(e2e.AdminToken), "RC="+bin.RC, "RC_CA_PIN="+c.Pin(), "XDG_CACHE_HOME="+t.TempDir())
	l := &loop{t: t, project: localTree(t, largeProject), env: env}
	leader, agent, controller := c.Leader().Addr, pidOf(t, c.Agent.DataDir), pidOf(t, c.Nodes[0].DataDir)
	l.run(leader, fmt.Sprintf("$RC run --mirror sh -ec 'mkdir out; head -c %d /dev/urandom >out/model.pt'", checkpointBytes))
	const look = "tail -c 99 out/model.pt | cksum; cat src/part100/m00.py"
	edits := 0
	run := func() time.Duration {
		edits++
		if err := os.WriteFile(filepath.Join(l.project, "src/part100/m00.py"), fmt.Append(nil, "edit = ", edits), 0o644); err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		got := l.run(leader, "$RC run --mirror sh -ec '"+look+"'")
		took := time.Since(begun).Round(time.Millisecond)
		if want := l.run("", look); got != want {
			t.Fatalf("the job printed %q, want %q", got, want)
		}
		return took
	}
	run() // the first upload of the checkpoint
	run()
	time.Sleep(cleanUp)
	syscall.Sync()

	// A round consists of two runs and their cleanup, so that it includes all deferred work.
	var afterPause, backToBack, hostCPU, allCPU figures
	var written []int64
	for range *checkpointRuns {
		host, others, bytes := usageOf(t, agent).cpu, usageOf(t, controller).cpu+cpuOfChildren(t), bytesWritten(t, agent)
		afterPause, backToBack = append(afterPause, run()), append(backToBack, run())
		time.Sleep(cleanUp)
		host, others = usageOf(t, agent).cpu-host, usageOf(t, controller).cpu+cpuOfChildren(t)-others
		hostCPU, allCPU = append(hostCPU, host/2), append(allCPU, (host+others)/2)
		written = append(written, (bytesWritten(t, agent)-bytes)/2)
		syscall.Sync()
	}
	slices.Sort(written)
	t.Logf("machine: %s", machine(t))
	t.Logf("after a pause: %v; back to back: %v", afterPause, backToBack)
	t.Logf("CPU time per run: the agent %v; with rc and the controller %v", hostCPU, allCPU)
	t.Logf("bytes that the agent wrote per run: %d", written)
	t.Log(report.Goal("those bytes as a percentage of the checkpoint", 100*float64(written[len(written)/2])/checkpointBytes, 5))
}

// cpuOfChildren returns the CPU time of the commands that this process has waited for.
func cpuOfChildren(t *testing.T) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_CHILDREN, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// bytesWritten returns how many bytes a process has written to files, pipes and sockets.
func bytesWritten(t *testing.T, pid int) int64 {
	counters, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(counters))
	bytes, err := strconv.ParseInt(fields[slices.Index(fields, "wchar:")+1], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}
