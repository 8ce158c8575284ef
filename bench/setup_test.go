package main

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/jepsen/e2e"
)

var setupRuns = flag.Int("bench.setup", 0, "how often to start a job with and without a built environment; 0 measures nothing")

// TestStartWithABuiltEnvironment alternates between jobs with and without --setup.
func TestStartWithABuiltEnvironment(t *testing.T) {
	if *setupRuns == 0 {
		t.Skip("measures only with -bench.setup N")
	}
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c, dir := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1}), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "requirements.txt"), []byte("pip\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	flags := [2][]string{nil, {"--setup", "pip install --no-index -r requirements.txt; mkdir build; cp requirements.txt build/"}}
	var times [2]figures
	for round := range *setupRuns + 1 {
		for i := range flags {
			begun := time.Now()
			c.MustRC(slices.Concat([]string{"run", "-n", "--sync", dir, "--env", "PATH=/usr/bin:/bin"}, flags[i], []string{"--", "true"})...)
			if round > 0 { // the first one builds
				times[i] = append(times[i], time.Since(begun))
			}
		}
	}
	t.Logf("machine: %s\nwithout --setup: %s\nwith --setup: %s", machine(t), times[0].percentiles(), times[1].percentiles())
	later := times[1][*setupRuns/2] - times[0][*setupRuns/2]
	t.Log(report.Goal("the added time in ms", report.MS(later), 50))
}
