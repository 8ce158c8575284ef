package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/wire"
)

func TestPagesOfJobsAreJoinedUnlessTheyAreLarge(t *testing.T) {
	withArrays(t, func(t *testing.T, _ *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, 5))
		n.submit(submitTrue)
		if got := fmt.Sprint(n.pages("limit=2&pages=2&array=a-1", func(int) {})); got != "[[j-5 j-4 j-3 j-2] [j-1]]" {
			t.Errorf("got %s, want two joined pages and then the last", got)
		}
		large := n.submitArray(rangeOf(strings.Replace(submitTrue, `"true"`, `"`+strings.Repeat("x", 16<<10)+`"`, 1), 300))
		list := fetchAs[wire.JobList](n, clientToken, "GET", "/v1/jobs?limit=100&pages=10&array="+large.ID, "")
		if len(list.Jobs) != 200 || list.NextCursor == "" {
			t.Errorf("got %d large jobs and the cursor %q, want 200 and a next page", len(list.Jobs), list.NextCursor)
		}
		n.ask("GET", "/v1/jobs?pages=11", "", 400)
	})
}
