package api

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm/command"
	"rcd/internal/auth/jobtoken"
	"rcd/model"
	"rcd/wire"
)

// tokenOf returns the job token (the credential with which a running job calls the API) for the
// current run of the job with the given number.
func (c *cluster) tokenOf(number uint64) jobtoken.Token {
	ref := c.ref(number)
	return jobtoken.Token{Job: ref.Job, Lease: ref.Lease, Secret: strings.Repeat(string(rune('A'+ref.Job)), 13) + strings.Repeat(string(rune('A'+ref.Lease)), 13), Addresses: []string{"c1:7400"}}
}

// startWithToken simulates a host's report that an assigned job has started. The report registers
// the hash of the job's API token, and startWithToken returns that token.
func (c *cluster) startWithToken(number uint64) string {
	c.t.Helper()
	token := c.tokenOf(number)
	c.must(&command.JobStart{JobRef: c.ref(number), Host: "box", Instance: "agent-1", TokenHash: hex.EncodeToString(token.Hash())})
	return token.Text()
}

// placeJobOfAnn submits the first job, j-1, as the user ann on the device box:gpu0.
func (c *cluster) placeJobOfAnn() {
	c.t.Helper()
	c.allowBundles()
	c.token("rc_ann", "ann", model.RoleClient, 0)
	c.nodes["c2"].submitAs("rc_ann", `{"device_id":"box:gpu0","command":["train"]}`)
}

// TestTheTokenOfAJobOnEveryRoute checks what the running job j-1 may do with its own API token. It
// calls every route for each kind of target job, and expects a rejection unless the permitted map
// lists that route and target.
func TestTheTokenOfAJobOnEveryRoute(t *testing.T) {
	const (
		self, other, ofBob  = "j-1", "j-2", "j-3"
		started, piped      = "j-4", "j-5" // commands that j-1 started with its job token
		byHand, pipedByHand = "j-6", "j-7" // commands that j-1's owner started inside j-1
		ofOther             = "j-8"        // a command that j-2 started
	)
	permitted := map[string][]string{
		"GET /v1/jobs/{id}":          {self, started, piped},
		"GET /v1/jobs/{id}/gpus":     {self, started, piped},
		"POST /v1/jobs/{id}/requeue": {self},
		saveRoute:                    {self},
		awaitSaveRoute:               {self},
		"POST /v1/jobs":              {self},
		"POST /v1/jobs/{id}/kill":    {started, piped},
		"GET /v1/jobs/{id}/logs":     {started, piped},
		"GET /v1/jobs/{id}/stream":   {started, piped},
		"GET /v1/jobs/{id}/attach":   {started, piped},
		"GET /v1/jobs/{id}/tty/out":  {started, piped},
		"POST /v1/jobs/{id}/tty/in":  {started, piped},
	}
	all := []string{self, other, ofBob, started, piped, byHand, pipedByHand, ofOther, "j-99", "j-"}
	routes := newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil).routes()
	for pattern := range jobTokenRoutes {
		if !slices.ContainsFunc(routes, func(r route) bool { return r.pattern == pattern }) {
			t.Errorf("%s is in jobTokenRoutes, but not a route", pattern)
		}
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowResults()
		c.token("rc_ann", "ann", model.RoleClient, 0)
		n.submitAs("rc_ann", `{"device_id":"box:gpu0","command":["train"],"results":["out"]}`)
		token := c.startWithToken(1)
		n.submitAs("rc_ann", `{"device_id":"box:gpu1","command":["other"]}`)
		n.submitAs(otherToken, submitTrue)
		for _, by := range []string{token, "rc_ann"} {
			n.submitAs(by, `{"job":"j-1","command":["env"]}`)
			n.submitAs(by, `{"job":"j-1","command":["cat"],"stdio":"pipe"}`)
		}
		n.submitAs(c.startWithToken(2), `{"job":"j-2","command":["env"]}`)
		for number := range uint64(5) {
			c.start(4 + number)
		}
		c.addIssuer()
		send := func(r route, id string) (*http.Response, string) {
			method, path, body, headers := sample(r)
			if r.pattern == "POST /v1/jobs" {
				body = `{"job":"` + id + `","command":["true"]}`
			}
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			resp, err := n.try(ctx, method, strings.NewReplacer("j-1", id, "j-2", id, "j-3", id).Replace(path), token, body, headers...)
			if err != nil {
				t.Fatalf("%s for %s: %v", r.pattern, id, err)
			}
			defer func() { _ = resp.Body.Close() }()
			if resp.StatusCode == http.StatusSwitchingProtocols {
				return resp, ""
			}
			raw, _ := io.ReadAll(resp.Body) // some responses do not end
			return resp, string(raw)
		}
		for _, r := range routes {
			want := http.StatusForbidden
			switch {
			case slices.Contains(openRoutes, r.pattern), r.pattern == "GET /v1/whoami", r.pattern == "GET /v1/leader":
				want = http.StatusOK
			case r.pattern == "POST /v1/join":
				want = http.StatusUnauthorized
			case r.pattern == "POST /v1/streams/{id}":
				want = http.StatusNotFound
			}
			for _, id := range all {
				if slices.Contains(permitted[r.pattern], id) || (r.pattern == "POST /v1/jobs" && id == "j-") {
					continue
				}
				jobs, killed := c.jobCount(), c.job(1).KillRequested || c.job(6).KillRequested
				if resp, raw := send(r, id); resp.StatusCode != want || c.jobCount() != jobs || killed {
					t.Errorf("%s for %s: %d %s, want %d and no change", r.pattern, id, resp.StatusCode, raw, want)
				}
			}
		}
		for _, r := range routes {
			for _, id := range permitted[r.pattern] {
				// The request must pass authorization without revealing the token's secret. Status
				// 400 is acceptable, because one target job has no stored logs and the other
				// accepts no input.
				if resp, raw := send(r, id); resp.StatusCode > http.StatusBadRequest || strings.Contains(raw, c.tokenOf(1).Secret) {
					t.Errorf("%s for %s: %d %s, want a permitted request", r.pattern, id, resp.StatusCode, raw)
				}
			}
		}
		if j := c.job(1); j.KillCause != model.KillRequeue || !c.job(4).KillRequested {
			t.Errorf("the requeue or the kill had no effect: %+v", j)
		}
	})
}

func TestTheTokenOfAJobEndsWithItsAttempt(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.placeJobOfAnn()
		first := c.startWithToken(1)
		forged := c.tokenOf(1)
		forged.Secret = strings.Repeat("Z", len(forged.Secret))
		resp, raw := n.do("GET", "/v1/jobs/j-1", forged.Text(), "")
		wantError(t, resp, raw, 401, wire.CodeUnauthorized)
		c.must(&command.TokenRevoke{Target: "ann"}) // revoking ann's own token must not invalidate her job's token
		n.submitAs(first, `{"job":"j-1","command":["sleep"]}`, "Idempotency-Key", "same")
		ofCommand := c.startWithToken(2)
		if who := fetchAs[wire.Whoami](n, ofCommand, "GET", "/v1/whoami", ""); who != (wire.Whoami{Role: "job", Name: "ann", Job: "j-1"}) {
			t.Errorf("a command is %+v", who)
		}
		c.spool(2).print("begun\n")
		stream, err := n.try(t.Context(), "GET", "/v1/jobs/j-2/logs", first, "")
		if err != nil || stream.StatusCode != http.StatusOK {
			t.Fatal(stream, err)
		}
		defer func() { _ = stream.Body.Close() }()

		fetchAs[wire.Job](n, ofCommand, "POST", "/v1/jobs/j-1/requeue", "{}")
		// j-1 has been told to stop, but its token must remain valid until it has exited.
		fetchAs[wire.JobView](n, first, "GET", "/v1/jobs/j-1", "")
		c.finish(1, model.EndKilled, 143, "")
		ended := time.AfterFunc(5*time.Second, func() {
			t.Error("the stream is still open")
			_ = stream.Body.Close()
		})
		_, _ = io.Copy(io.Discard, stream.Body)
		ended.Stop()
		// j-2 is a command that runs inside j-1. Its token must become invalid when j-1 stops, even
		// though j-2 itself has not finished yet.
		resp, raw = n.do("GET", "/v1/jobs/j-2", ofCommand, "")
		wantError(t, resp, raw, 401, wire.CodeUnauthorized)
		c.finish(2, model.EndKilled, 143, "")

		second := c.startWithToken(1)
		resp, raw = n.do("POST", "/v1/jobs/j-1/requeue", first, "{}")
		wantError(t, resp, raw, 401, wire.CodeUnauthorized)
		if j := fetchAs[wire.Job](n, second, "POST", "/v1/jobs", `{"job":"j-1","command":["sleep"]}`, "Idempotency-Key", "same"); j.ID != "j-3" || j.Submitter != "ann" {
			t.Errorf("the request ID of the first attempt has returned %+v", j)
		}
		changes := fetchAs[wire.Audit](n, adminToken, "GET", "/v1/audit", "").Changes
		if last := changes[len(changes)-1]; last.Who != "ann" || last.Role != "job" || last.ByJob != "j-1" || last.Target != "j-3" {
			t.Errorf("the audit has %+v", last)
		}
	})
}

func TestAJobCanCallBeforeItsStartIsRecorded(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.placeJobOfAnn()
		token := c.tokenOf(1).Text()
		resp, raw := n.do("GET", "/v1/jobs/j-1", token, "")
		// The host has not reported the job's start, so the token cannot be verified yet. The error
		// must be one that clients retry.
		wantError(t, resp, raw, 503, wire.CodeOverloaded)
		status := make(chan int)
		go func() {
			resp, _ := n.do("GET", "/v1/jobs/j-1", token, "")
			status <- resp.StatusCode
		}()
		synctest.Wait()
		c.startWithToken(1)
		if got := <-status; got != http.StatusOK {
			t.Errorf("status %d", got)
		}
	})
}

func TestNoRequestStoresTheTokenOfAJob(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.placeJobOfAnn()
		token := c.startWithToken(1)
		before := c.machine.Index()
		for _, request := range [][2]string{
			{"/v1/jobs", `{"job":"j-1","command":["env"],"env":{"RC_JOB_TOKEN":"mine"}}`},
			{"/v1/jobs", fmt.Sprintf(`{"job":"j-1","command":["env"],"env":{"COPY":%q}}`, token)},
			{"/v1/jobs", fmt.Sprintf(`{"job":"j-1","command":["curl","-H","Authorization: Bearer %s"]}`, token)},
			{"/v1/arrays", fmt.Sprintf(`{"job":{"device_id":"box:gpu1","command":["echo","{x}"]},"each":[{"name":"x","values":[%q]}]}`, token)},
		} {
			resp, raw := n.do("POST", request[0], "rc_ann", request[1])
			wantError(t, resp, raw, 400, wire.CodeBadRequest)
			if !strings.Contains(raw, jobtoken.Env) || c.machine.Index() != before {
				t.Errorf("%s: %s, index %d", request[1], raw, c.machine.Index())
			}
		}
		resp, raw := n.do("POST", "/v1/tokens", adminToken, `{"hash":"`+hashOf("new")+`","name":"j-1","role":"job"}`)
		wantError(t, resp, raw, 400, wire.CodeBadRequest)
	})
}

func TestAnEmptyClusterAnswersAJobTokenWithUnavailable(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		token := jobtoken.Token{Job: 7, Lease: 7, Secret: strings.Repeat("A", 26), Addresses: []string{"c1:7400"}}
		before, _ := c.nodes["c2"].do("GET", "/v1/jobs/j-7", token.Text(), "")
		c.placeJobOfAnn()
		after, _ := c.nodes["c2"].do("GET", "/v1/jobs/j-7", token.Text(), "")
		wantSame(t, []int{before.StatusCode, after.StatusCode}, []int{503, 401})
	})
}
