package main

import (
	"flag"
	"os/exec"
	"strconv"
	"testing"
)

var electionSamples = flag.Int("bench.elections", 0, "the number of samples for elections on slow disks; 0 measures nothing")

// TestElectionsOnSlowDisks runs the elections command, whose namespaces need a separate process.
func TestElectionsOnSlowDisks(t *testing.T) {
	if *electionSamples == 0 {
		t.Skip("measures only with -bench.elections 1")
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", ".", "elections", "-samples", strconv.Itoa(*electionSamples)).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
