package api

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
)

// sample returns a valid request for a route. j-1 is a plain job, j-2 has a terminal. For j-3, see wantUpload.
func sample(r route) (method, path, body string, headers []string) {
	method, path, _ = strings.Cut(r.pattern, " ")
	id := "j-1"
	switch {
	case strings.HasSuffix(path, "/attach"), strings.Contains(path, "/tty/"):
		id = "j-2"
	case strings.HasPrefix(path, "/v1/arrays"):
		id = "a-3"
	case strings.HasPrefix(path, "/v1/devices"):
		id = "box:gpu0"
	case r.pattern == readUnfetchedRoute:
		id, path = "box", path+"?job=j-90"
	case strings.HasPrefix(path, "/v1/hosts"):
		id = "box"
	case strings.HasPrefix(path, "/v1/racks"):
		id = "r3"
	case strings.HasPrefix(path, "/v1/services"):
		id = "qwen"
	case strings.HasPrefix(path, "/v1/groups"):
		id = "vision"
	case isSignInRoute(r):
		id = "staff"
	case path == "/v1/volumes:uses":
		path += "?dir=" + annsVolume
	case r.pattern == pageRoute:
		body = pageBody("f", wire.ResultsQuery{Job: "j-2", View: true})
	case path == "/v1/explain":
		path += "?selector=rack"
	case strings.HasPrefix(path, "/v1/bundles"):
		id, path = sampleID, path+"?submitter=ann@box"
		body = map[string]string{beginRoute: sampleManifest, putRoute: sampleObject}[r.pattern]
	case strings.Contains(path, "/uploads"):
		id, path = "j-3", path+"?lease=3"
		body = map[string]string{beginResultsRoute: firstResults, putResultsRoute: sampleObject}[r.pattern]
	case r.pattern == reportRoute, r.pattern == releaseResultsRoute, r.pattern == deleteResultsRoute, r.pattern == fetchedRoute:
		id = "j-3"
	}
	path = strings.NewReplacer("{id}", id, "{bundle}", idOf(firstResults), "{sum}", sampleSum.String(), "{$}", "").Replace(path)
	if r.write != nil {
		body = cmp.Or(map[string]string{
			"POST /v1/jobs":               submitTrue,
			"POST /v1/jobs:batch":         `{"jobs":[` + submitTrue + `]}`,
			"POST /v1/jobs:kill":          `{"submitter":"ann@box","jobs":["j-1"]}`,
			"POST /v1/arrays/{id}/again":  `{"job":{"submitter":"ann@box"}}`,
			setServiceRoute:               `{"job":` + submitTrue + `}`,
			changeServiceRoute:            `{"submitter":"ann@box","share":["bob"]}`,
			"POST /v1/arrays":             arrayOf(submitTrue),
			"POST /v1/jobs/{id}/extend":   `{"submitter":"ann@box","max_runtime_seconds":900}`,
			"POST /v1/jobs/{id}/change":   `{"submitter":"ann@box","name":"new"}`,
			"POST /v1/arrays/{id}/change": `{"submitter":"ann@box","name":"new"}`,
			"POST /v1/devices/{id}/fault": `{"reason":"fan"}`,
			auditClearRoute:               clearingOf("run7"),
			deleteVolumeRoute:             deletionOf(annsVolume),
			deleteUnfetchedRoute:          `{"submitter":"ann","job_id":"j-90"}`,
			unfetchedReceiptRoute:         `{"submitter":"ann","job_id":"j-90","version":"` + sampleID + `"}`,
			fetchedPageRoute:              `{"receipts":[]}`,
			reportRoute:                   `{"lease":3}`,
			releaseResultsRoute:           `{"lease":3}`,
			"PATCH /v1/settings":          `{"aging_ms":1}`,
			"POST /v1/quotas":             `{"user":"ann","devices":4}`,
			"PATCH /v1/groups/{id}":       `{"members":["ann"]}`,
			"PUT /v1/issuers/{id}":        staffIssuer,
			"PATCH /v1/people/{id}":       `{"issuer":"staff","subject":"7"}`,
			"POST /v1/sign-in/{id}":       signInBody("new", "1 zoe groups=gpu", ""),
			"PUT /v1/ca":                  `{"secret":"a new cluster key of sufficient length"}`,
			"POST /v1/tokens":             `{"hash":"` + hashOf("new") + `","name":"ann","role":"client"}`,
			"POST /v1/join":               `{"hash":"` + hashOf("new") + `"}`,
			"POST /v1/backup/parts":       `{"upload":"a","number":0,"data":"AA=="}`,
			"POST /v1/backup/restore":     `{"upload":"a","parts":1,"cluster_id":"cluster-1"}`,
		}[r.pattern], `{"submitter":"ann@box"}`)
	}
	if r.status == http.StatusSwitchingProtocols {
		headers = []string{"Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol}
	}
	return method, path, body, headers
}

// plight is a condition in which many routes return the same error.
type plight struct {
	status  int
	arrange func(n *node)
	// change modifies the request; nil: no change.
	change func(r route, path, body string) (string, string, []string)
}

// plights are the conditions for the codes that many routes share.
var plights = map[string]plight{
	wire.CodeNoLeader: {503, func(n *node) { n.cluster.lead("") }, nil},
	wire.CodeNotInCluster: {503, func(n *node) {
		n.cluster.lead("")
		n.waiting = "waiting for c3"
		n.decisions.Restored(0) // it has applied nothing
	}, nil},
	wire.CodeHalted:     {503, func(n *node) { why := "its digest differed"; n.halted.Store(&why) }, nil},
	wire.CodeStoreError: {500, func(n *node) { n.panics.Store(true) }, nil},
	wire.CodeDiskFull:   {507, func(n *node) { n.diskFull = true }, nil},
	wire.CodeOverloaded: {503, func(n *node) {
		full := func() error { return raftnode.ErrOverloaded }
		n.read.Store(&full)
		n.propose.Store(hook(slices.Repeat([]error{raftnode.ErrOverloaded}, 100)...))
		n.occupy(bulk, quick)
	}, nil},
	wire.CodeOutcomeUnknown: {504, func(n *node) {
		lost := func() error { return raftnode.ErrOutcomeUnknown }
		n.after.Store(&lost)
	}, nil},
	wire.CodeBodyTooLarge: {413, func(*node) {}, func(_ route, path, _ string) (string, string, []string) {
		return path, `{"submitter":"` + strings.Repeat("a", wire.MaxBody) + `"}`, nil
	}},
	"idempotency_key_reused": {422, func(n *node) {
		n.submitAs(adminToken, submitTrue, "Idempotency-Key", "mine")
		n.submitAs(clientToken, submitTrue, "Idempotency-Key", "mine")
	}, func(_ route, path, body string) (string, string, []string) {
		return path, " " + body, []string{"Idempotency-Key", "mine"}
	}},
	wire.CodeBadRequest: {400, func(*node) {}, func(r route, path, body string) (string, string, []string) {
		switch {
		case r.write != nil, path == pagePath:
			return path, body, []string{"Idempotency-Key", "\xff"}
		case strings.HasPrefix(path, "/v1/bundles"), strings.Contains(path, "/uploads"):
			return path + "%0a", body, nil
		case path == pathEvents:
			return path, body, []string{"Last-Event-ID", "yesterday"}
		case path == "/v1/raft/log":
			return path + "?n=0", body, nil
		case path == "/v1/leader":
			return path + "?term=last", body, nil
		case path == "/v1/debug/profile":
			return path + "?kind=core", body, nil
		case path == "/v1/audit":
			return path + "?since=yesterday", body, nil
		case strings.HasPrefix(path, "/v1/streams/"):
			return path + "?at=-1", body, nil
		}
		return path + map[bool]string{true: "&", false: "?"}[strings.Contains(path, "?")] + "consistency=odd", body, nil
	}},
}

// submitAs is submit with another token.
func (n *node) submitAs(token, body string, headers ...string) {
	n.cluster.t.Helper()
	if resp, raw := n.do("POST", "/v1/jobs", token, body, headers...); resp.StatusCode != http.StatusCreated {
		n.cluster.t.Fatalf("submit: %d %s", resp.StatusCode, raw)
	}
}

// TestEveryRouteReturnsItsDeclaredErrors sends each route in each condition for which it declares a
// code.
func TestEveryRouteReturnsItsDeclaredErrors(t *testing.T) {
	s := newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil)
	for code, p := range plights {
		t.Run(code, func(t *testing.T) {
			for _, r := range s.routes() {
				if r.role == 0 && code == string(command.KeyReused) {
					continue // see TestAJoinCodeYieldsATokenOnce; no other route has the scope of a join code
				}
				if r.pattern == reportRoute && code == wire.CodeOutcomeUnknown {
					continue // see TestAReportCanBeRepeated; the second try finds the effect of the first
				}
				if code == wire.CodeDiskFull && (strings.Contains(r.pattern, "/bundles") || strings.Contains(r.pattern, "/uploads")) {
					continue // their room is that of the bundles; see the tests with ErrBundleNoRoom
				}
				if r.plain != nil || !slices.Contains(r.allCodes(), command.Code(code)) || unseen[fmt.Sprintf("%s %d %s", r.pattern, p.status, code)] != "" {
					continue
				}
				t.Run(r.pattern, func(t *testing.T) {
					inBubble(t, func(t *testing.T, c *cluster) {
						n := c.nodes["c1"]
						n.submit(submitTrue)
						n.submit(submitTerminal)
						n.log = sampleLog(t)
						if r.local && code == wire.CodeNotInCluster {
							n.log = LogPage{}
						}
						token := c.credential(r)
						p.arrange(n)
						method, path, body, headers := sample(r)
						if p.change != nil {
							var more []string
							path, body, more = p.change(r, path, body)
							headers = append(headers, more...)
						}
						before := c.machine.Digest()
						resp, raw := n.do(method, path, token, body, headers...)
						if resp.StatusCode != p.status || !strings.Contains(raw, `"`+code+`"`) {
							t.Errorf("%s: %d %s, want %d %s", r.pattern, resp.StatusCode, raw, p.status, code)
						}
						if c.machine.Digest() != before && code != wire.CodeOutcomeUnknown {
							t.Errorf("%s changed the lease table", r.pattern)
						}
					})
				})
			}
		})
	}
}

// credential returns a credential that the route accepts.
func (c *cluster) credential(r route) string {
	c.t.Helper()
	if r.pattern == "POST /v1/arrays/{id}/again" { // it reads the array before it changes anything
		for c.jobCount() < 2 { // so that it is a-3
			c.nodes["c1"].submit(submitTrue)
		}
		c.nodes["c1"].do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+submitTrue+","+submitTrue+`]}`)
	}
	if strings.HasSuffix(r.pattern, "/again") {
		return clientToken // only for the owner
	}
	if strings.HasPrefix(r.pattern, "PATCH /v1/groups") || strings.HasPrefix(r.pattern, "DELETE /v1/groups") {
		c.allowGroups()
	}
	if isSignInRoute(r) {
		c.addIssuer()
	}
	if r.pattern == "DELETE /v1/sign-in" {
		c.allowSignOuts()
	}
	switch r.pattern {
	case saveRoute, awaitSaveRoute:
		c.allowResults()
		token := c.startWithToken(1)
		c.nodes["c1"].submitAs(token, `{"job":"j-1","command":["env"]}`, "Idempotency-Key", "mine") // it has a scope of its own
		return token
	case releaseResultsRoute:
		c.wantRelease(clientToken)
		return workerToken
	case reportRoute:
		c.wantUpload(clientToken)
		return workerToken
	}
	if r.role != 0 {
		return adminToken
	}
	c.joinCode("code", "ann", model.RoleClient)
	return "code"
}

// TestLimitsOfTheLeaseTableAreReported exceeds each limit of a submit, with one job and with an
// array.
func TestLimitsOfTheLeaseTableAreReported(t *testing.T) {
	selector := func(name string) string {
		return strings.Replace(submitTrue, `"device_id":"box:gpu1"`, `"selector":"`+name+`"`, 1)
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitTrue) // gpu1 is reserved
		n.ask("PATCH", "/v1/settings", `{"max_selectors":1}`, 200)
		n.submit(selector("cpus>=1"))
		n.submit(selector("cpus>=2"))
		for body, want := range map[string]struct {
			status int
			code   string
		}{
			selector("cpus>=3"):                                    {429, "too_many_selectors"},
			selector("rack>"):                                      {400, "bad_selector"},
			selector("rack=none"):                                  {400, "no_matching_device"},
			strings.Replace(submitTrue, "gpu1", "gpu9", 1):         {400, "unknown_device"},
			strings.Replace(submitLimited, "600", "7200", 1):       {400, "runtime_above_ceiling"},
			strings.Replace(submitTrue, "{", `{"priority":11,`, 1): {400, "priority_out_of_range"},
			strings.Replace(submitTrue, "{", `{"env":{"A":"`+strings.Repeat("v", 65<<10)+`"},`, 1): {413, "env_too_large"},
		} {
			resp, raw := n.do("POST", "/v1/jobs", clientToken, body)
			wantError(t, resp, raw, want.status, want.code)
			resp, raw = n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+body+`]}`)
			wantError(t, resp, raw, want.status, want.code)
		}
		n.ask("PATCH", "/v1/settings", `{"max_queued":1}`, 200)
		resp, raw := n.do("POST", "/v1/jobs", clientToken, submitTrue)
		wantError(t, resp, raw, 429, "queue_full")
		if resp.Header.Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
		resp, raw = n.do("POST", "/v1/jobs:batch", clientToken, `{"jobs":[`+submitTrue+`]}`)
		wantError(t, resp, raw, 429, "queue_full")
	})
}

// A request ID is stored longer than its jobs.
func TestARetryAfterItsJobsWereDeletedIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitTrue) // gpu1 is reserved
		n.ask("PATCH", "/v1/settings", `{"max_finished":0}`, 200)
		array := `{"jobs":[` + submitTrue + `]}`
		n.ask("POST", "/v1/jobs", submitTrue, 201, "Idempotency-Key", "one")
		n.ask("POST", "/v1/jobs:batch", array, 201, "Idempotency-Key", "many")
		for _, id := range []string{"j-2", "j-3"} {
			n.ask("POST", "/v1/jobs/"+id+"/kill", `{"submitter":"ann@box"}`, 200)
		}
		c.must(&command.JobPrune{Limit: 100})
		resp, raw := n.do("POST", "/v1/jobs", adminToken, submitTrue, "Idempotency-Key", "one")
		wantError(t, resp, raw, 404, wire.CodeNotFound)
		resp, raw = n.do("POST", "/v1/jobs:batch", adminToken, array, "Idempotency-Key", "many")
		wantError(t, resp, raw, 404, wire.CodeNotFound)
	})
}

// A short prefix may match several jobs. Reads report that; changes require the complete ID.
func TestEveryReadReportsAnAmbiguousPrefix(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitTrue)
		n.submit(submitTrue)
		for _, path := range []string{"/v1/jobs/j", "/v1/explain?job=j", "/v1/jobs/j/logs", "/v1/jobs/j/tty/out"} {
			resp, raw := n.do("GET", path, clientToken, "")
			wantError(t, resp, raw, 400, wire.CodeAmbiguous)
		}
		resp, raw := n.do("POST", "/v1/jobs/j/tty/in", clientToken, "")
		wantError(t, resp, raw, 400, wire.CodeAmbiguous)
		for _, route := range []string{"stream", "attach"} {
			resp, raw := n.do("GET", "/v1/jobs/j/"+route, clientToken, "", "Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol)
			wantError(t, resp, raw, 400, wire.CodeAmbiguous)
		}
		for _, verb := range []string{"kill", "extend", "files", "release"} {
			resp, raw := n.do("POST", "/v1/jobs/j/"+verb, clientToken, `{"submitter":"ann@box","max_runtime_seconds":9}`)
			wantError(t, resp, raw, 404, wire.CodeNotFound)
		}
	})
}

// A command that breaks an invariant is undone, and its sender gets an error.
func TestEveryChangeReportsABrokenInvariant(t *testing.T) {
	s := newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil)
	for _, r := range s.routes() {
		if r.write == nil || r.unlogged {
			continue
		}
		t.Run(r.pattern, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c1"]
				n.submit(submitTrue)
				token := c.credential(r)
				broken := error(rejected(command.Result{Code: command.InternalInvariant}))
				n.propose.Store(hook(broken))
				method, path, body, _ := sample(r)
				resp, raw := n.do(method, path, token, body)
				wantError(t, resp, raw, 500, string(command.InternalInvariant))
			})
		})
	}
}
