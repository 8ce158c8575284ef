package api

import (
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"

	"rcd/relay"
	"rcd/wire"
)

// ownedRequest is a request that only the owner of a job may send. NAME is replaced with the
// submitter.
type ownedRequest struct{ method, path, body string }

// ownedRequests concern hold j-1 or terminal job j-2, both of ann@box.
var ownedRequests = []ownedRequest{
	{"GET", "/v1/jobs/j-2/attach?take_over=true&submitter=NAME", ""},
	{"GET", "/v1/jobs/j-2/attach?writer=7&submitter=NAME", ""},
	{"POST", "/v1/jobs/j-1/heartbeat", `{"submitter":"NAME"}`},
	{"POST", "/v1/jobs", `{"submitter":"NAME","hold":"j-1","command":["true"]}`},
	{"POST", "/v1/jobs:batch", `{"jobs":[{"submitter":"NAME","hold":"j-1","command":["true"]}]}`},
	{"POST", "/v1/jobs/j-1/extend", `{"submitter":"NAME","max_runtime_seconds":%d}`},
	{"POST", "/v1/jobs/j-2/kill", `{"submitter":"NAME"}`},
	{"POST", "/v1/jobs/j-1/release", `{"submitter":"NAME"}`},
}

// send sends the request with a token and a submitter.
func (n *node) send(o ownedRequest, token, submitter string) (status int, raw string) {
	n.cluster.t.Helper()
	path := strings.ReplaceAll(o.path, "NAME", url.QueryEscape(submitter))
	var headers []string
	if o.method == "GET" {
		headers = []string{"Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol}
	}
	resp, err := n.try(n.cluster.t.Context(), o.method, path, token, strings.ReplaceAll(o.body, "NAME", submitter), headers...)
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == 101 {
		return 101, ""
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// Changes of a job, jobs inside it and input to it require both the token and the submitter of the
// job, on the leader and through a follower. If a request names no submitter, the token alone decides.
func TestOnlyTheTokenAndTheSubmitterOfAJobOwnIt(t *testing.T) {
	for _, via := range []string{"c1", "c2"} {
		holding(t, func(t *testing.T, c *cluster) {
			n := c.nodes[via]
			n.submit(submitTerminal)
			c.start(2)
			refused := func(o ownedRequest, token, submitter string) {
				t.Helper()
				status, raw := n.send(o, token, submitter)
				if status != 403 || decode[wire.Error](t, raw).Code != "not_job_owner" {
					t.Errorf("%s %s as %q with %s: %d %s", o.method, o.path, submitter, token, status, raw)
				}
			}
			before := c.machine.Digest()
			typing := ownedRequest{"POST", "/v1/jobs/j-2/tty/in", `{"t":"d","b":"bHMK"}` + "\n"}
			for _, o := range append(ownedRequests, typing) {
				o.body = strings.ReplaceAll(o.body, "%d", "700")
				refused(o, otherToken, "ann@box")
				refused(o, otherToken, "bob")
				if !strings.Contains(o.body, `"hold"`) { // a submit without a submitter is a bad request
					refused(o, otherToken, "")
				}
				if o == typing {
					continue // it contains no submitter
				}
				for _, name := range []string{"bob", "Ann@box", " ann@box", "ann@box ", "ann"} {
					refused(o, clientToken, name)
				}
				if strings.Contains(o.body, `"hold"`) {
					refused(o, adminToken, "ann@box") // even an admin cannot run jobs in the hold of another user
				}
			}
			if c.machine.Digest() != before || n.lastHeartbeat() != 0 {
				t.Errorf("a refused request changed something")
			}
			for i, o := range ownedRequests {
				for j, name := range []string{"", "ann@box"} {
					o := o
					if strings.Contains(o.body, "%d") {
						o.body = fmt.Sprintf(o.body, 700+10*i+j)
					}
					status, raw := n.send(o, clientToken, name)
					if needed := strings.Contains(o.body, `"hold"`); (status < 300) != (name != "" || !needed) {
						t.Errorf("%s %s of the owner as %q: %d %s", o.method, o.path, name, status, raw)
					}
				}
			}
		})
	}
}
