package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestJobsOnSeveralHostsLookLikeOne checks the output and the result of jobs on two hosts.
func TestJobsOnSeveralHostsLookLikeOne(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 8})
	c.AddHost("far", 16)
	c.MustRC("run", "--", "true")
	stdout, stderr, code := c.exitOf("one\ntwo\n", "run", "--hosts", "2", "--gpus", "8", "--env", "GATE="+filepath.Join(c.SharedDir(), "gate"), "--", "sh", "-c",
		`echo "$NNODES hosts, $(wc -l) lines"; [ $NODE_RANK = 0 ] && touch $GATE && sleep 60; until [ -e $GATE ]; do sleep 0.1; done; exit 7`)
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	slices.Sort(lines)
	if want := "0: 2 hosts, 2 lines|1: 2 hosts, 0 lines"; strings.Join(lines, "|") != want || code != 7 || !strings.Contains(stderr, "rank 1 on host ") {
		t.Errorf("exit code %d, stdout %q, stderr %s", code, stdout, stderr)
	}
	if list := c.MustRC("jobs", "-n", "2"); strings.Count(list, "j-") != 2 || strings.Count(list, "failed") != 1 {
		t.Errorf("%s", list)
	}
	c.WaitReady(16)
}

// TestAShortJobRunsOnAllItsHosts: they get the same port, although rank 0 may have ended already.
func TestAShortJobRunsOnAllItsHosts(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.AddHost("far", 2)
	for range 20 {
		out := c.MustRC("run", "--hosts", "2", "--gpus", "1", "--", "printenv", "MASTER_PORT")
		if words := strings.Fields(out); len(words) != 4 || words[1] != words[3] {
			t.Fatalf("want the same port from both hosts: %q", out)
		}
	}
}
