package bubble

import (
	"strings"
	"testing"

	"rcd/client"
)

func TestRequestsAreCountedOnceWhereTheyArrive(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		leader, follower := nodes[0], nodes[1]
		submit := client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train"}, Submitter: "ann"}
		if _, err := f.clientOf(follower).Submit(t.Context(), submit); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/v1/queue", "/v1/queue?index=1&wait=20s", "/jobs/j-1"} {
			f.get(follower, path)
		}
		_, scrape := f.get(follower, "/metrics")
		for _, want := range []string{
			`rc_http_requests_total{route="POST /v1/jobs",status="201"} 1`,
			`rc_http_requests_total{route="GET /v1/queue",status="200"} 2`,
			`rc_http_request_seconds_count{route="GET /v1/queue"} 1`,
			`rc_http_request_seconds_count{route="GET /jobs/{id}"} 1`,
		} {
			if !strings.Contains(string(scrape), want+"\n") {
				t.Errorf("no line %s in\n%s", want, scrape)
			}
		}
		if _, scrape = f.get(leader, "/metrics"); strings.Contains(string(scrape), "POST /v1/jobs") {
			t.Errorf("the leader has counted a forwarded request:\n%s", scrape)
		}
	})
}
