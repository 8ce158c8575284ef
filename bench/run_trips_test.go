package main

import (
	"os/exec"
	"testing"
	"time"

	"rcd/jepsen/e2e"
)

// The count includes TCP and TLS. rc also requests each state that it finds the job in, so a slow
// host adds round trips. The link is therefore slower than the job, and the best run counts.
func TestARunInAProjectTakesFewRoundTrips(t *testing.T) {
	const limit, maxRuns = 8, 15
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 1, Devices: 1})
	project := localTree(t, "git init -q; touch train.py; git add .; git -c user.name=ann -c user.email=ann@example.org commit -qm first")
	rc := func(controller string, args ...string) {
		cmd := exec.CommandContext(t.Context(), bin.RC, args...)
		cmd.Dir, cmd.Env = project, append(c.Env(e2e.AdminToken), "RC_CONTROLLER="+controller, "RC_CA_PIN="+c.Pin())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("rc %q: %v\n%s", args, err, out)
		}
	}
	leader := c.Leader().Addr
	rc(leader, "init")
	var counts []int64
	for range maxRuns {
		l := newLink(shape{rate: distantLink.rate, delay: 100 * time.Millisecond})
		l.serve(t, []string{leader}, func(at string) { rc(at, "run", "true") })
		counts = append(counts, l.client.Load())
		if l.client.Load() <= limit {
			t.Logf("the runs took %d round trips", counts)
			return
		}
	}
	t.Errorf("the runs took %d round trips, want at most %d", counts, limit)
}
