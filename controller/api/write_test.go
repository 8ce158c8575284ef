package api

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/raftnode"
	"rcd/wire"
)

const submitTrue = `{"submitter":"ann@box","device_id":"box:gpu1","command":["true"]}`

// inBubble runs f in virtual time, with a cluster and a registered host.
func inBubble(t *testing.T, f func(t *testing.T, c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "c1", "c2", "c3")
		c.register()
		f(t, c)
	})
}

func (c *cluster) jobCount() int { return c.machine.View().Counts().Jobs }

func hook(errs ...error) *func(context.Context) (error, bool) {
	var calls atomic.Int64
	f := func(context.Context) (error, bool) {
		if n := calls.Add(1) - 1; n < int64(len(errs)) {
			return errs[n], true
		}
		return nil, false
	}
	return &f
}

func always(err error) *func(context.Context) (error, bool) {
	f := func(context.Context) (error, bool) { return err, true }
	return &f
}

func TestFollowerForwardsAWriteToTheLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		resp, raw := c.nodes["c2"].do("POST", "/v1/jobs", clientToken, submitTrue)
		h := resp.Header
		if resp.StatusCode != 201 || h.Get(wire.HeaderLeader) != "c1" || h.Get(wire.HeaderNode) != "c2" ||
			h.Get(wire.HeaderInstance) != "instance-of-c2" || h.Get(wire.HeaderIndex) != "3" {
			t.Fatalf("%d %v %s", resp.StatusCode, h, raw)
		}
		if c.jobCount() != 1 {
			t.Fatalf("%d jobs", c.jobCount())
		}
	})
}

// Retries by a controller have one effect, also without a request ID of the caller.
func TestRetriedWriteHasOneEffect(t *testing.T) {
	for _, via := range []string{"c1", "c2", "c3"} {
		t.Run(via, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				lost := func() error { // the leader is lost after the entry was committed
					if c.nodes["c1"].Leader().Self {
						c.lead("c2")
					}
					return raftnode.ErrOutcomeUnknown
				}
				c.nodes["c1"].after.Store(&lost)
				job := c.nodes[via].submit(submitTrue)
				if c.jobCount() != 1 || job.ID != "j-1" || c.proposals.Load() != 2 {
					t.Fatalf("%d jobs, %s, %d proposals", c.jobCount(), job.ID, c.proposals.Load())
				}
			})
		})
	}
}

func TestUnknownOutcomeContainsTheKeyForRetries(t *testing.T) {
	for _, key := range []string{"", "mine"} {
		for _, via := range []string{"c1", "c2"} {
			t.Run(via+key, func(t *testing.T) {
				inBubble(t, func(t *testing.T, c *cluster) {
					unknown := func() error { return raftnode.ErrOutcomeUnknown }
					c.nodes["c1"].after.Store(&unknown)
					began := time.Now()
					var headers []string
					if key != "" {
						headers = []string{"Idempotency-Key", key}
					}
					resp, raw := c.nodes[via].do("POST", "/v1/jobs", clientToken, submitTrue, headers...)
					wantError(t, resp, raw, 504, "outcome_unknown")
					if took := time.Since(began); took != requestDeadline {
						t.Fatalf("response after %v", took)
					}
					again := resp.Header.Get("Idempotency-Key")
					if again == "" || key != "" && again != key || key == "" && !strings.Contains(raw, again) {
						t.Fatalf("key %q, %s", again, raw)
					}
					c.nodes["c1"].after.Store(nil)
					if job := c.nodes["c3"].submit(submitTrue, "Idempotency-Key", again); job.ID != "j-1" || c.jobCount() != 1 {
						t.Fatalf("%s, %d jobs", job.ID, c.jobCount())
					}
				})
			})
		}
	}
}

// A controller without a leader responds within the deadline of the request, and nothing has
// changed. A stale read responds at once.
func TestNoLeaderIsReportedWithinTheDeadline(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		job := c.nodes["c1"].submit(submitTrue)
		c.lead("")
		before := c.machine.Digest()
		for _, r := range [][3]string{
			{"POST", "/v1/jobs", submitTrue},
			{"POST", "/v1/jobs/" + job.ID + "/kill", `{"submitter":"ann@box"}`},
			{"GET", "/v1/jobs", ""},
			{"GET", "/v1/devices", ""},
			{"GET", "/v1/jobs/" + job.ID, ""},
			{"GET", "/v1/jobs/" + job.ID + "/logs", ""},
			{"GET", "/v1/state", ""},
			{"GET", "/v1/explain?selector=rack", ""},
		} {
			began := time.Now()
			resp, raw := c.nodes["c2"].do(r[0], r[1], clientToken, r[2])
			wantError(t, resp, raw, 503, "no_leader")
			if took := time.Since(began); took != requestDeadline {
				t.Fatalf("%s response after %v", r[1], took)
			}
			if resp.Header.Get("Retry-After") == "" {
				t.Fatalf("%s: no Retry-After", r[1])
			}
		}
		resp, raw := c.nodes["c2"].do("GET", "/readyz", "", "")
		wantError(t, resp, raw, 503, "no_leader")
		began := time.Now()
		resp, raw = c.nodes["c2"].do("GET", "/v1/jobs?stale=true", clientToken, "")
		if resp.StatusCode != 200 || resp.Header.Get(wire.HeaderAge) != "1234" || !strings.Contains(raw, job.ID) || time.Since(began) != 0 {
			t.Fatalf("%d %v %s", resp.StatusCode, resp.Header, raw)
		}
		c.nodes["c2"].log = sampleLog(t)
		for _, path := range []string{"/healthz", "/v1/raft/status", "/v1/raft/peers", "/v1/raft/log"} {
			if resp, raw := c.nodes["c2"].do("GET", path, clientToken, ""); resp.StatusCode != 200 {
				t.Fatalf("%s: %d %s", path, resp.StatusCode, raw)
			}
		}
		if c.machine.Digest() != before {
			t.Fatal("the lease table changed")
		}
	})
}

func TestRequestsWaitForANewLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.lead("")
		elected := time.AfterFunc(3*time.Second, func() { c.lead("c3") })
		defer elected.Stop()
		if c.nodes["c2"].submit(submitTrue); c.jobCount() != 1 {
			t.Fatalf("%d jobs", c.jobCount())
		}
		c.lead("")
		elected.Reset(3 * time.Second)
		if resp, raw := c.nodes["c1"].do("GET", "/v1/jobs", clientToken, ""); resp.StatusCode != 200 || !strings.Contains(raw, "j-1") {
			t.Fatalf("%d %s", resp.StatusCode, raw)
		}
	})
}

// A leader that stops responding (SIGSTOP) delays a request only until there is another leader.
func TestRequestLeavesAFrozenLeaderForTheNext(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		thawed := make(chan struct{})
		frozen := func(context.Context) (error, bool) { <-thawed; return raftnode.ErrOutcomeUnknown, true }
		c.nodes["c1"].propose.Store(&frozen)
		defer close(thawed)
		time.AfterFunc(time.Second, func() { c.lead("c3") })
		began := time.Now()
		c.nodes["c2"].submit(submitTrue)
		if took := time.Since(began); took > time.Second+2*retryPause || c.jobCount() != 1 {
			t.Fatalf("after %v, %d jobs", took, c.jobCount())
		}
	})
}

// Rejected proposals are retried. Only those that may have had an effect have an unknown outcome.
func TestRejectedProposalsAreRetried(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].propose.Store(hook(raftnode.ErrNotLeader, raftnode.ErrNotLeader, raftnode.ErrOutcomeUnknown))
		if c.nodes["c2"].submit(submitTrue); c.jobCount() != 1 {
			t.Fatalf("%d jobs", c.jobCount())
		}
		c.nodes["c1"].propose.Store(always(raftnode.ErrNotLeader))
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("POST", "/v1/jobs", clientToken, submitTrue)
			wantError(t, resp, raw, 503, "no_leader")
		}
		c.nodes["c1"].propose.Store(always(errors.New("some other failure")))
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("POST", "/v1/jobs", clientToken, submitTrue)
			wantError(t, resp, raw, 504, "outcome_unknown")
		}
		c.nodes["c1"].propose.Store(always(raftnode.ErrOverloaded))
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("POST", "/v1/jobs", clientToken, submitTrue)
			wantError(t, resp, raw, 503, "overloaded")
		}
		// After an attempt with an unknown outcome, "nothing was changed" would be wrong.
		for _, via := range []string{"c1", "c2"} {
			var unknownOnce atomic.Bool
			f := func(context.Context) (error, bool) {
				if unknownOnce.CompareAndSwap(false, true) {
					return raftnode.ErrOutcomeUnknown, true
				}
				return raftnode.ErrOverloaded, true
			}
			c.nodes["c1"].propose.Store(&f)
			resp, raw := c.nodes[via].do("POST", "/v1/jobs", clientToken, submitTrue)
			wantError(t, resp, raw, 504, "outcome_unknown")
		}
		if c.jobCount() != 1 {
			t.Fatalf("%d jobs", c.jobCount())
		}
	})
}

// If the connection to the leader fails, the request had no effect. If an open connection breaks,
// the outcome is unknown.
func TestUnsentRequestsAreDistinguishedFromUnknownOutcomes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].forward.cut()
		resp, raw := c.nodes["c2"].do("POST", "/v1/jobs", clientToken, submitTrue)
		wantError(t, resp, raw, 503, "no_leader")
	})
	inBubble(t, func(t *testing.T, c *cluster) {
		cut := func() error { c.nodes["c1"].forward.cut(); return nil }
		c.nodes["c1"].after.Store(&cut)
		resp, raw := c.nodes["c2"].do("POST", "/v1/jobs", clientToken, submitTrue)
		wantError(t, resp, raw, 504, "outcome_unknown")
		if c.jobCount() != 1 {
			t.Fatalf("%d jobs", c.jobCount())
		}
	})
}

func TestRequestIDHasOneEffect(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		other := strings.Replace(submitTrue, "true", "false", 1)
		n := c.nodes["c2"]
		first := n.submit(submitTrue, "Idempotency-Key", "k")
		if again := n.submit(submitTrue, "Idempotency-Key", "k"); again.ID != first.ID {
			t.Fatalf("%s and %s", first.ID, again.ID)
		}
		from := func(dir string) string { return strings.Replace(submitTrue, "{", `{"client_cwd":"/`+dir+`",`, 1) }
		if again := n.submit(from("b"), "Idempotency-Key", "from a"); again.ID != n.submit(from("a"), "Idempotency-Key", "from a").ID {
			t.Fatal("a submit that was repeated from another directory made another job")
		}
		resp, raw := n.do("POST", "/v1/jobs", clientToken, other, "Idempotency-Key", "k")
		wantError(t, resp, raw, 422, "idempotency_key_reused")

		// The keys in the body are separate, and work as in the ancestor.
		withField := func(body string) string { return strings.Replace(body, "{", `{"idempotency_key":"k",`, 1) }
		second := n.submit(withField(submitTrue))
		if second.ID == first.ID {
			t.Fatal("header and field share their IDs")
		}
		if again := n.submit(withField(other)); again.ID != second.ID || again.Command[0] != "true" {
			t.Fatalf("%+v", again)
		}
		// With both, either identifies the request, and the header still rejects a different body.
		fourth := n.submit(strings.Replace(submitTrue, "{", `{"idempotency_key":"b1",`, 1), "Idempotency-Key", "h1")
		if again := n.submit(strings.Replace(other, "{", `{"idempotency_key":"b1",`, 1), "Idempotency-Key", "h2"); again.ID != fourth.ID {
			t.Fatalf("the body's key made %s and %s", fourth.ID, again.ID)
		}
		for _, header := range []string{"h1", "h2"} {
			resp, raw = n.do("POST", "/v1/jobs", clientToken, strings.Replace(submitTrue, "{", `{"idempotency_key":"b2",`, 1), "Idempotency-Key", header)
			wantError(t, resp, raw, 422, "idempotency_key_reused")
		}
		// The keys of different callers are separate, too.
		_, raw = n.do("POST", "/v1/jobs", adminToken, submitTrue, "Idempotency-Key", "k")
		if third := decode[wire.Job](t, raw); third.ID == first.ID {
			t.Fatal("two identities share their IDs")
		}

		kill := "/v1/jobs/" + second.ID + "/kill"
		for range 2 {
			if resp, raw := n.do("POST", kill, clientToken, `{"submitter":"ann@box"}`, "Idempotency-Key", "end it"); resp.StatusCode != 200 {
				t.Fatalf("%d %s", resp.StatusCode, raw)
			}
		}
		resp, raw = n.do("POST", kill, clientToken, `{"submitter":"ann@box"}`, "Idempotency-Key", "again")
		wantError(t, resp, raw, 409, "not_cancellable")
		resp, raw = n.do("POST", "/v1/jobs/"+first.ID+"/kill", clientToken, `{"submitter":"ann@box"}`, "Idempotency-Key", "end it")
		wantError(t, resp, raw, 422, "idempotency_key_reused")
	})
}

// A client must not get another identity by sending the headers of controllers.
func TestForwardHeadersFromOutsideAreDropped(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for _, via := range []string{"c1", "c2"} {
			resp, raw := c.nodes[via].do("POST", "/v1/devices/box:gpu0/clear", clientToken, "", "Rc-Forward-Role", "admin", "Rc-Forward-Scope", "admin:0")
			wantError(t, resp, raw, 403, "forbidden")
			resp, raw = c.nodes[via].do("GET", "/v1/whoami", "", "", "Rc-Forward-Role", "admin", "Rc-Forward-Scope", "admin:0")
			wantError(t, resp, raw, 401, "unauthorized")
		}
		// The internal routes are not available to clients.
		for _, path := range []string{"/internal/contacts", "/internal/peer"} {
			for _, method := range []string{"GET", "POST"} {
				if resp, _ := c.nodes["c1"].do(method, path, adminToken, "{}"); resp.StatusCode != 404 {
					t.Fatalf("%s %s: %d", method, path, resp.StatusCode)
				}
			}
		}
		r, _ := http.NewRequest("GET", "http://controller/v1/whoami", nil)
		resp, err := c.nodes["c2"].peers.To("c1").RoundTrip(r)
		if err != nil || resp.StatusCode != 401 {
			t.Fatalf("%v %v", resp, err)
		}
		resp.Body.Close()
	})
}

func TestAnInvalidBodyIsReportedWithJSONTypes(t *testing.T) {
	for body, want := range map[string]string{
		`[]`:                    "the request body is a JSON array; send an object",
		`"x"`:                   "the request body is a JSON string; send an object",
		`{"command":"true"}`:    "command is a JSON string; send an array",
		`{"command":[5]}`:       "command.0 is a JSON number; send a string",
		`{"env":{"A":1}}`:       "env.A is a JSON number; send a string",
		`{"env":[]}`:            "env is a JSON array; send an object",
		`{"priority":1.5}`:      "priority is a JSON number 1.5; send an integer in range",
		`{"priority":1e99}`:     "priority is a JSON number 1e99; send an integer in range",
		`{"priority":"5"}`:      "priority is a JSON string; send an integer in range",
		`{"no_wait":"yes"}`:     "no_wait is a JSON string; send true or false",
		`{"submitter":{"a":1}}`: "submitter is a JSON object; send a string",
		``:                      "the request has no body; send a JSON object",
	} {
		err := decodeBody([]byte(body), &wire.SubmitRequest{})
		if err == nil || err.Error() != wire.CodeBadRequest+": "+want {
			t.Errorf("%s: got %v", body, err)
		}
	}
	var batch wire.BatchRequest
	if err := decodeBody([]byte(`{"jobs":[{"command":"true"}]}`), &batch); err == nil || strings.Contains(err.Error(), "Go ") {
		t.Errorf("got %v", err)
	}
	for _, body := range []string{`null`, `{"zzz":1} trailing`, `{"command":["true"]}`} {
		if err := decodeBody([]byte(body), &wire.SubmitRequest{}); err != nil {
			t.Errorf("%s: %v", body, err)
		}
	}
}

// TestAnOlderControllerRejectsAnOptionThatItDoesNotKnow: clients of this project send the header, also through
// a follower. Other clients can send additional fields, as to the ancestor.
func TestAnOlderControllerRejectsAnOptionThatItDoesNotKnow(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		const body = `{"submitter":"ann@box","device_id":"box:gpu1","command":["true"],"container_2030":"ubuntu"}`
		for _, node := range []string{"c1", "c2"} {
			resp, text := c.nodes[node].do("POST", "/v1/jobs", clientToken, body, wire.HeaderStrict, "1")
			if resp.StatusCode != http.StatusBadRequest || !strings.Contains(string(text), `unknown field \"container_2030\"; if the client is newer`) {
				t.Errorf("%s: %d %s", node, resp.StatusCode, text)
			}
		}
		c.nodes["c2"].submit(body)
	})
}
