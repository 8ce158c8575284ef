package mcp

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/internal/auth/login"
	"rcd/wire"
)

func TestResultsHaveTheWarningsOfTheVerbs(t *testing.T) {
	now := time.Now()
	jobs := map[string]wire.Job{
		"/v1/jobs/j-101": {ID: "j-101", Kind: "job", State: "succeeded", Background: "1 background process (sleep 301)"},
		"/v1/jobs/j-103": {ID: "j-103", Kind: "job", State: "failed", Code: "exited", ExitCode: new(2)},
		"/v1/jobs/j-102": {ID: "j-102", Kind: "hold", State: "running", Idle: &wire.Idle{Since: now.Add(-time.Hour), EndsAt: now}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var err error
		switch j, known := jobs[r.URL.Path]; {
		case known:
			err = json.NewEncoder(w).Encode(wire.JobView{Job: j})
		case r.URL.Path == "/v1/explain":
			err = json.NewEncoder(w).Encode(wire.Explain{})
		case r.Method == http.MethodPost:
			var in wire.SubmitRequest
			if json.NewDecoder(r.Body).Decode(&in) != nil || in.Selector == "vram" {
				w.WriteHeader(http.StatusBadRequest)
				err = json.NewEncoder(w).Encode(wire.Error{Code: "no_matching_device", Message: "no GPU"})
			} else {
				w.WriteHeader(http.StatusCreated)
				err = json.NewEncoder(w).Encode(jobs["/v1/jobs/j-101"])
			}
		default:
			http.NotFound(w, r)
		}
		if err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	conf := login.Config{Controllers: []string{server.URL}, Token: "secret", Submitter: "ann", FileErr: errors.New("line 3 is invalid")}
	tools := New(t.Context(), config.Config{Config: conf, Env: os.Getenv}, func() time.Time { return now })
	defer tools.Close()
	session := connect(t, newServer(tools, "test"))
	for _, test := range []struct{ tool, arguments, want string }{
		{"output", `{"job":"j-101"}`, "rc stopped 1 background process (sleep 301)"},
		{"output", `{"job":"j-102"}`, "no GPU use for 1h"},
		{"output", `{"job":"j-102"}`, "ignoring the configuration file: line 3 is invalid"},
		{"output", `{"job":"j-103"}`, "set sync"},
		{"run", `{"command":"true","max_runtime":"1h"}`, "the cluster has no GPU"},
	} {
		if got := callText(t, session, test.tool, test.arguments); !strings.Contains(got, test.want) || !strings.Contains(got, "Warning: ") {
			t.Errorf("%s %s lacks the warning %q:\n%s", test.tool, test.arguments, test.want, got)
		}
	}
}
