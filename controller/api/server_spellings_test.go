package api

import (
	"net/http"
	"strings"
	"testing"
)

func TestQueriesAcceptOrdinarySpellingsAndNameAmbiguousOnes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for path, ambiguous := range map[string]bool{
			"/v1/jobs?stale=Yes&state=Failed": false, "/v1/jobs?consistency=Stale": false, "/v1/jobs?index=0&wait=1sec": false,
			"/v1/usage?by=Host&since=1-00:00:00&daily=on": false, "/v1/timeline?back=2H": false,
			"/v1/jobs?index=0&wait=1:00": true, "/v1/usage?since=24:00": true, "/v1/audit?since=14:30:00": true, "/v1/timeline?back=24:00": true,
		} {
			resp, body := c.nodes["c1"].do("GET", path, adminToken, "")
			if (resp.StatusCode != http.StatusOK) != ambiguous || strings.Contains(body, "ambiguous") != ambiguous {
				t.Errorf("%s: %d %s", path, resp.StatusCode, body)
			}
		}
	})
}
