package api

import (
	"testing"

	"rcd/wire"
)

func TestResultsHaveNoExpiryUnlessTheirHostReportsARetention(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		for job := range uint64(4) {
			n.submit(submitResults)
			c.runMember(job+1, "", 0)
		}
		got := fetchAs[wire.HostResults](n, viewerToken, "GET", "/v1/jobs/j-4/results/size", "")
		if got.State != wire.ResultsCounted || got.Until != nil {
			t.Errorf("got %+v, want counted results without an expiry", got)
		}
	})
}
