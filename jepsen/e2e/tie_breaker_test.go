package e2e

import (
	"fmt"
	"net/http"
	"regexp"
	"syscall"
	"testing"

	"rcd/wire"
)

func TestADistantTieBreakerHandsOverAndTheLogExplainsEachLeader(t *testing.T) {
	c := Start(t, bin, Options{Controllers: 3, Devices: 1, Proxied: true, Distant: true})
	shows := func(pattern string, args ...string) {
		t.Helper()
		c.Eventually(pattern, func() error {
			cmd, out, _ := c.RC(t.Context(), args...)
			err := cmd.Run()
			if !regexp.MustCompile(pattern).MatchString(out.String()) {
				return fmt.Errorf("rc %q: %v:\n%s", args, err, out)
			}
			return nil
		})
	}
	shows(`c1 .*tie-breaker`, "raft", "peers", "-o", "wide")
	shows(`c1 is a tie-breaker`, "status")
	for _, n := range c.Nodes {
		resp, err := http.Get(n.URL + "/healthz")
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if marked := resp.Header.Get(wire.HeaderTieBreaker) != ""; marked != (n.ID == "c1") {
			t.Errorf("the response of %s has %s: %v", n.ID, wire.HeaderTieBreaker, marked)
		}
	}

	epochs := []string{"raft", "log", "--kind", "epoch"}
	old := c.Leader()
	old.End(syscall.SIGKILL) // its proxy still accepts connections
	shows(`after `+old.ID+` became unreachable\n.*no leader for about \d`, epochs...)
	for _, n := range c.Nodes {
		n.End(syscall.SIGKILL)
	}
	for _, n := range c.Nodes {
		n.Start(t)
	}
	shows(`after it started\n.*the previous leader was c\d\n.*no leader for \d.* to \d`, epochs...)
}
