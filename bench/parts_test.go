package main

import (
	"flag"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var sweepParts = flag.Bool("bench.parts", false, "measure a sweep on a whole GPU and on its parts")

// TestASweepOnADividedGPU runs the same 32 jobs on one simulated GPU, whole and then in four parts.
func TestASweepOnADividedGPU(t *testing.T) {
	if !*sweepParts {
		t.Skip("measures only with -bench.parts")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1})
	c.Timeout = 10 * time.Minute
	sweep := func() float64 {
		begun := time.Now()
		array := c.MustRC("run", "--detach", "--vram", "10G", "--each", "seed=1-32", "--env", "SEED={seed}", "--", "sleep", "2")
		c.MustRC("wait", strings.TrimSpace(array))
		return time.Since(begun).Seconds()
	}
	whole := sweep()
	c.Agent.End(syscall.SIGTERM)
	c.SetParts(c.Agent, "gpu0", 4)
	c.Agent.Start(t)
	c.WaitReady(4)
	divided := sweep()
	t.Logf("machine: %s\nwhole GPU: %.1f s\nfour parts: %.1f s, %.2f times as fast", machine(t), whole, divided, whole/divided)
	t.Log(report.Goal("the time on four parts relative to the whole GPU", divided/whole, 1.0/3))
}
