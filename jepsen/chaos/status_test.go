package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"rcd/internal/net/mux"
	"rcd/jepsen/e2e"
	"rcd/wire"
)

// TestStatusNamesWhatCouldFailNext: these problems stop no job yet, so an operator learns of them only from rc status.
func TestStatusNamesWhatCouldFailNext(t *testing.T) {
	t.Parallel()
	bin, next := build(t, "-tags", "defect"), build(t, "-tags", "defect", "-ldflags", "-X main.version=v99.1.0")
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, Proxied: true})
	problems := func() map[string]string {
		cmd, stdout, stderr := c.RC(t.Context(), "status", "-o", "json")
		_ = cmd.Run() // exits with 1 if there are problems
		var status wire.Status
		if err := json.Unmarshal(stdout.Bytes(), &status); err != nil {
			t.Fatalf("%v: %s%s", err, stdout, stderr)
		}
		found := map[string]string{}
		for _, p := range status.Problems {
			found[p.Code] = p.Message
		}
		return found
	}
	shows := func(code string, want bool) {
		t.Helper()
		c.Eventually(fmt.Sprintf("%s: %v", code, want), func() error {
			all := problems()
			if message, found := all[code]; found != want {
				return fmt.Errorf("rc status reports %q", all)
			} else if found {
				t.Log(message)
			}
			return nil
		})
	}
	restart := func(p *e2e.Proc) { p.End(syscall.SIGTERM); p.Start(t) }

	leader := c.Leader()
	follower := c.Nodes[0]
	if follower == leader {
		follower = c.Nodes[1]
	}
	follower.Peers.Cut(func(kind mux.Type) bool { return kind == mux.Raft })
	for i := range 150 {
		if status, answer, err := c.Do(leader, http.MethodPost, "/v1/jobs", fmt.Sprint("job-", i), []byte(`{"submitter":"ann","device_id":"box:gpu0","command":["true"]}`)); status != http.StatusCreated {
			t.Fatalf("%d %s %v", status, answer, err)
		}
	}
	shows("controller_behind", true)
	follower.Peers.Heal()
	shows("controller_behind", false)

	c.Agent.SetEnv("CLOCK_OFFSET", time.Hour.String())
	restart(c.Agent)
	shows(wire.AlarmHostClocks, true)
	c.Agent.SetEnv("CLOCK_OFFSET", "0s")
	restart(c.Agent)
	shows(wire.AlarmHostClocks, false)

	if err := os.Rename(next.RCD, bin.RCD); err != nil {
		t.Fatal(err)
	}
	restart(follower.Proc)
	shows(wire.ProblemVersions, true)

	c.Add()
	shows("controller_without_vote", true)
	shows("controller_without_vote", false)
}
