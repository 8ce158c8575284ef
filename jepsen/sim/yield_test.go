package sim

import (
	"flag"
	"testing"
)

var yieldRuns = flag.Int("sim.yielding", 24, "number of runs in which stoppable work is in the way")

func TestLawsHoldWhenWorkYields(t *testing.T) {
	total := Counts{}
	for run := range uint64(*yieldRuns) {
		o := withGroups
		o.Seed, o.Steps = 15*(run+1), 60 // a new cluster
		o.yielding, o.latest = true, true
		counts, err := Run(o)
		if err != nil {
			t.Errorf("seed %d: %v", o.Seed, err)
		}
		for name, n := range counts {
			total[name] += n
		}
	}
	for _, name := range []string{"guest stopped for a preemptible job", "service on reserved devices", "service stopped on reserved devices"} {
		t.Logf("%6d %s", total[name], name)
		if total[name] == 0 {
			t.Errorf("never happened: %s", name)
		}
	}
}
