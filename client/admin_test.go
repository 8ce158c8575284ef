package client

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

// Each method sends one request with the fields of the API.
func TestAdminMethodsUseTheirRoutes(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked []string
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if (r.Method != http.MethodGet) != (r.Header.Get(wire.HeaderRequestID) != "") {
				t.Errorf("%s %s: request ID %q", r.Method, r.URL, r.Header.Get(wire.HeaderRequestID))
			}
			asked = append(asked, r.Method+" "+r.URL.RequestURI()+" "+string(body))
			switch {
			case strings.HasSuffix(r.URL.Path, "/fault"), strings.HasSuffix(r.URL.Path, "drain"):
			case r.Method == http.MethodDelete:
				answerJSON(w, 200, wire.Retired{Retired: "x", Note: "n"})
			case strings.HasPrefix(r.URL.Path, "/v1/jobs/"):
				answerJSON(w, 200, wire.Job{ID: "j-1", State: "running"})
			case r.URL.Path == "/v1/settings":
				answerJSON(w, 200, wire.Settings{Settings: map[string]int64{"aging_ms": 5}})
			case r.URL.Path == "/v1/members":
				answerJSON(w, 200, wire.Members{FeatureLevel: 3})
			default:
				answerJSON(w, 200, wire.Explain{QueueDepth: 7})
			}
		})
		c, _ := n.client(t, Options{})
		ctx := t.Context()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(c.Fault(ctx, "box:gpu0", "fan"))
		retired, err := c.Retire(ctx, "box:gpu0")
		must(err)
		_, err = c.RetireHost(ctx, "box")
		must(err)
		now := time.Duration(0)
		must(c.Drain(ctx, "box", DrainOptions{By: "root", Reason: "fans", Deadline: &now}))
		must(c.Undrain(ctx, "box"))
		job, err := c.Extend(ctx, "j-1", "ann", 1500*time.Millisecond)
		must(err)
		_, err = c.Release(ctx, "j-1", "root", true)
		must(err)
		_, err = c.Settings(ctx)
		must(err)
		settings, err := c.SetSettings(ctx, map[string]any{"aging_ms": 5})
		must(err)
		members, err := c.Members(ctx)
		must(err)
		_, err = c.Explain(ctx, ExplainOptions{Selector: "a=b", MaxRuntime: time.Minute})
		must(err)
		explain, err := c.Explain(ctx, ExplainOptions{JobID: "j-1"})
		must(err)
		if retired.Note != "n" || job.State != "running" || settings.Settings["aging_ms"] != 5 || members.FeatureLevel != 3 || explain.QueueDepth != 7 {
			t.Errorf("%v %v %v %v %v", retired, job, settings, members, explain)
		}
		want := []string{
			`POST /v1/devices/box:gpu0/fault {"reason":"fan"}`,
			`DELETE /v1/devices/box:gpu0 `,
			`DELETE /v1/hosts/box `,
			`POST /v1/hosts/box/drain {"submitter":"root","reason":"fans","deadline_seconds":0}`,
			`POST /v1/hosts/box/undrain `,
			`POST /v1/jobs/j-1/extend {"submitter":"ann","max_runtime_seconds":2}`,
			`POST /v1/jobs/j-1/release {"submitter":"root","force":true}`,
			`GET /v1/settings `,
			`PATCH /v1/settings {"aging_ms":5}`,
			`GET /v1/members?stale=true `,
			`GET /v1/explain?max_runtime_seconds=60&selector=a%3Db `,
			`GET /v1/explain?job=j-1 `,
		}
		if got := strings.Join(asked, "\n"); got != strings.Join(want, "\n") {
			t.Errorf("asked\n%s\nwant\n%s", got, strings.Join(want, "\n"))
		}
	})
}

// An unset variable in a script results in an empty ID, which would change the path.
func TestInvalidIDsAreRejectedWithoutARequest(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			t.Errorf("asked %s %s", r.Method, r.URL)
			answerJSON(w, 200, wire.Retired{})
		})
		c, _ := n.client(t, Options{})
		for _, id := range []string{"", ".", ".."} {
			for what, err := range map[string]error{
				"kill":   c.Kill(t.Context(), id, "ann"),
				"clear":  c.Clear(t.Context(), id),
				"retire": func() error { _, err := c.Retire(t.Context(), id); return err }(),
				"host":   func() error { _, err := c.RetireHost(t.Context(), id); return err }(),
				"job":    func() error { _, err := c.Job(t.Context(), id); return err }(),
				"logs":   c.Logs(t.Context(), id, io.Discard, true),
			} {
				var refused *APIError
				if !errors.As(err, &refused) || refused.Code != wire.CodeBadRequest {
					t.Errorf("%s of %q: %v", what, id, err)
				}
			}
		}
	})
}

func TestHoldRequests(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked []string
		ended := false
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			asked = append(asked, r.Method+" "+r.URL.RequestURI()+" "+string(body))
			switch {
			case strings.HasSuffix(r.URL.Path, "/heartbeat") && ended:
				answerJSON(w, 409, wire.Error{Code: wire.CodeJobEnded, Message: "it has ended"})
			case strings.HasSuffix(r.URL.Path, "/heartbeat"):
				answerJSON(w, 200, wire.HeartbeatAnswer{State: "running", KillRequested: true, SessionSeconds: 30})
			case r.Method == http.MethodGet:
				answerJSON(w, 200, wire.JobList{})
			default:
				answerJSON(w, 201, wire.Job{ID: "j-1"})
			}
		})
		c, _ := n.client(t, Options{})
		ctx := t.Context()
		_, err := c.Submit(ctx, SubmitOptions{DeviceID: "box:gpu0", Kind: "hold", Session: 29500 * time.Millisecond, Submitter: "ann"})
		_, err2 := c.Submit(ctx, SubmitOptions{Hold: "j-1", Command: []string{"true"}, Submitter: "ann"})
		_, err3 := c.Jobs(ctx, JobsOptions{Hold: "j-1"})
		answer, err4 := c.Heartbeat(ctx, "j-1", "ann")
		if err := errors.Join(err, err2, err3, err4); err != nil {
			t.Fatal(err)
		}
		if answer.State != "running" || !answer.KillRequested || answer.SessionSeconds != 30 {
			t.Errorf("%+v", answer)
		}
		ended = true
		if _, err := c.Heartbeat(ctx, "j-1", "ann"); !errors.Is(err, ErrJobEnded) {
			t.Errorf("after its end: %v", err)
		}
		want := []string{
			`POST /v1/jobs {"device_id":"box:gpu0","submitter":"ann","kind":"hold","session_seconds":30}`,
			`POST /v1/jobs {"command":["true"],"submitter":"ann","hold":"j-1"}`,
			`GET /v1/jobs?hold=j-1 `,
			`POST /v1/jobs/j-1/heartbeat {"submitter":"ann"}`,
			`POST /v1/jobs/j-1/heartbeat {"submitter":"ann"}`,
		}
		if got := strings.Join(asked, "\n"); got != strings.Join(want, "\n") {
			t.Errorf("asked\n%s", got)
		}
	})
}
