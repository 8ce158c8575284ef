package api

import (
	"net/http"
	"testing"

	"rcd/fsm/command"
	"rcd/wire"
)

func TestEveryResponseHasTheVersionOfItsController(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for _, request := range [][4]string{
			{"GET", "/healthz"}, {"GET", "/v1/jobs"}, {"GET", "/v1/unknown", clientToken}, {"POST", "/v1/jobs", clientToken, submitTrue},
		} {
			resp, _ := c.nodes["c2"].do(request[0], request[1], request[2], request[3])
			if got := resp.Header.Values(wire.HeaderVersion); len(got) != 1 || got[0] != "version-of-c2" {
				t.Errorf("%q: got the versions %q, want that of c2", request, got)
			}
		}
	})
}

func TestTheVersionGuardIsNoPartOfARequestID(t *testing.T) {
	if len(wire.VersionGuard) < command.MaxRequestID {
		t.Errorf("the guard has %d bytes, so old controllers would accept it", len(wire.VersionGuard))
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		for _, id := range []string{"mine" + wire.VersionGuard, "mine"} {
			resp, raw := c.nodes["c2"].do("POST", "/v1/jobs", clientToken, submitTrue, wire.HeaderRequestID, id)
			if resp.StatusCode >= http.StatusBadRequest || c.jobCount() != 1 {
				t.Errorf("%.20q: status %d and %d jobs, want one job: %s", id, resp.StatusCode, c.jobCount(), raw)
			}
		}
	})
}
