package api

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"rcd/model"
)

// envOf adds a variable with a secret value to the body of a submit.
func envOf(submit string) string {
	return strings.Replace(submit, "{", `{"env":{"HF_TOKEN":"`+secret+`","A":"`+secret+`"},`, 1)
}

// raw returns everything that a route sends within the time that it may wait for a host.
func (n *node) raw(method, path, token, body string, headers []string) string {
	n.cluster.t.Helper()
	ctx, cancel := context.WithTimeout(n.cluster.t.Context(), hostTimeout+time.Second)
	defer cancel()
	resp, err := n.try(ctx, method, path, token, body, headers...)
	if err != nil {
		n.cluster.t.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close()
	defer context.AfterFunc(ctx, func() { resp.Body.Close() })()
	raw, _ := io.ReadAll(resp.Body) // a stream is cut off
	return string(raw)
}

// Only the token that submitted a job receives the values of its environment, by any route. All
// others, also admins, receive the names.
func TestNoRouteShowsAnotherTokensEnvironment(t *testing.T) {
	routes := newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil).routes()
	for _, via := range []string{"c1", "c2"} {
		holding(t, func(t *testing.T, c *cluster) {
			n := c.nodes[via]
			inside := n.submit(envOf(submitInside))
			n.submit(envOf(submitTerminal))
			n.submit(envOf(submitTrue)) // queued behind the hold
			c.start(2)
			c.start(3)
			c.finish(2, model.EndExited, 1, "")
			n.log = sampleLog(t)
			if inside.Env["HF_TOKEN"] != secret || inside.EnvNames != nil {
				t.Errorf("the submitter receives %+v", inside)
			}
			seen := 0
			for _, r := range routes {
				method, path, _, headers := sample(r)
				if method != "GET" || r.plain != nil || path == "/v1/backup" { // a backup contains all secrets
					continue
				}
				paths := []string{path}
				switch {
				case strings.Contains(path, "/jobs/"):
					for _, id := range []string{"j-2", "j-3", "j-4"} {
						paths = append(paths, strings.Replace(strings.Replace(path, "j-1", id, 1), "j-2", id, 1))
					}
				case path == pathEvents:
					paths = []string{path + "?kinds=jobs,devices,cluster&last_event_id=1"}
				case strings.HasPrefix(path, "/v1/devices/"):
					paths = append(paths, strings.Replace(path, "gpu0", "gpu1", 1))
				}
				for _, path := range paths {
					for _, token := range []string{otherToken, adminToken} {
						raw := n.raw(method, path, token, "", headers)
						if strings.Contains(raw, secret) {
							t.Errorf("%s with %s shows the value: %s", path, token, raw)
						}
						if strings.Contains(raw, `"env_names":["A","HF_TOKEN"]`) {
							seen++
						}
					}
				}
			}
			if seen < 2*6 { // a list, the state, two descriptions, and at least two responses with a job
				t.Errorf("%d responses contain the names", seen)
			}
			// Changes respond with the job. The key of another token creates a new job.
			keyed := func(body string) string { return strings.Replace(body, "{", `{"idempotency_key":"k",`, 1) }
			n.submit(keyed(envOf(submitTrue)), "Idempotency-Key", "k")
			for _, o := range []ownedRequest{
				{"POST", "/v1/jobs/j-4/extend", `{"submitter":"root","max_runtime_seconds":900}`},
				{"POST", "/v1/jobs/j-4/release", `{"submitter":"root"}`},
				{"POST", "/v1/jobs", keyed(submitTrue)},
				{"POST", "/v1/jobs:batch", keyed(`{"jobs":[` + submitTrue + `]}`)},
			} {
				if raw := n.raw(o.method, o.path, adminToken, o.body, []string{"Idempotency-Key", "k"}); strings.Contains(raw, secret) {
					t.Errorf("%s shows the value: %s", o.path, raw)
				}
			}
			// The owner can still read the values.
			for _, path := range []string{"/v1/jobs/j-2", "/v1/jobs", "/v1/state", "/v1/ps?detail=full", "/v1/devices/box:gpu1/describe"} {
				if raw := n.raw("GET", path, clientToken, "", nil); !strings.Contains(raw, `"HF_TOKEN":"`+secret) || strings.Contains(raw, "env_names") {
					t.Errorf("%s does not contain the values of the owner: %s", path, raw)
				}
			}
		})
	}
}
