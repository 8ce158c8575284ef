package client

import (
	"errors"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"rcd/internal/codec"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

func TestAPIErrorHasRetryAfterAndRequestID(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Retry-After", "7")
			answerError(w, http.StatusTooManyRequests, "queue_full")
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		var refusal *APIError
		_, err := c.Submit(t.Context(), SubmitOptions{DeviceID: "box:gpu0", RequestID: "mine"})
		if !errors.As(err, &refusal) || refusal.RetryAfter != 7*time.Second || refusal.RequestID != "mine" {
			t.Fatalf("%#v", err)
		}
		_, err = c.Devices(t.Context())
		if !errors.As(err, &refusal) || refusal.RetryAfter != 7*time.Second || refusal.RequestID != "" {
			t.Fatalf("%#v", err)
		}
	})
}

func TestUnknownRouteIsNotErrNotFound(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/v1/jobs/") {
				answerError(w, http.StatusNotFound, wire.CodeNotFound)
				return
			}
			http.NotFound(w, r)
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		if _, err := c.Job(t.Context(), "j-1"); !errors.Is(err, ErrNotFound) {
			t.Fatalf("no job: %v", err)
		}
		if _, err := c.Members(t.Context()); err == nil || errors.Is(err, ErrNotFound) {
			t.Fatalf("no route: %v", err)
		}
	})
}

// The text for people consists of the parts for programs.
func TestOutageErrorParts(t *testing.T) {
	for _, e := range []*OutageError{
		{Waited: 3 * time.Second},
		{Unknown: true, RequestID: "mine", Failures: []Failure{{"http://a:1", &timeoutError{time.Second}}}},
		{Failures: []Failure{
			{"http://a:1", &APIError{Status: 503, Code: wire.CodeNoLeader, Message: "no leader", RetryAfter: time.Second}},
			{"http://b:1", errNotYet},
		}},
	} {
		text := e.Error()
		first, _, _ := strings.Cut(text, "\n")
		what := strings.TrimPrefix(first, e.Code()+": ")
		if !strings.HasPrefix(e.Message(), what) || strings.Contains(e.Message(), "\n") || !strings.HasSuffix(text, "\n"+e.Hint()) {
			t.Errorf("%q is not %q and %q", text, e.Message(), e.Hint())
		}
		for _, f := range e.Failures {
			if !strings.Contains(e.Message(), f.Address+": "+Why(f.Err)) {
				t.Errorf("%q names no %s", e.Message(), f.Address)
			}
		}
		if want := time.Duration(len(e.Failures)/2) * time.Second; e.RetryAfter() != want {
			t.Errorf("retry after %v, want %v", e.RetryAfter(), want)
		}
	}
}

func TestARejectionHasTheStepsOfTheController(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		want := suggest.Text("job j-1 has already ended").With(suggest.RC("Run it as a new job", "again", "j-1"))
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) {
			answerJSON(w, http.StatusConflict, wire.Error{Code: "not_requeueable", Message: want.String(), Steps: want.Steps})
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		_, err := c.Job(t.Context(), "j-1")
		refusal, ok := errors.AsType[*APIError](err)
		if !ok || !reflect.DeepEqual(suggest.Of(refusal), want.Within("not_requeueable: ", "")) {
			t.Errorf("got %#v, want the message %q and its step", err, want)
		}
		_, err = c.Job(t.Context(), "..")
		if got := suggest.Of(err); len(got.Steps) == 0 || strings.Contains(got.Text, "rc jobs") {
			t.Errorf("an invalid ID: got %#v, want a step that is not part of the text", got)
		}
	})
}

func TestAnOutageSuggestsACommandOnlyIfAControllerResponds(t *testing.T) {
	responded := func(code string, replaying bool) []Failure {
		refusal := newAPIError(http.StatusServiceUnavailable, code, suggest.Text("try again").With(suggest.RC("Of the node", "hosts")))
		refusal.Replaying = replaying
		return []Failure{{"a:1", refusal}}
	}
	for _, c := range []struct {
		outage OutageError
		want   string
	}{
		{OutageError{Failures: responded(wire.CodeNoLeader, false)}, "rc raft peers"},
		{OutageError{Failures: responded(wire.CodeHalted, false)}, "rc raft peers"},
		{OutageError{Failures: responded(wire.CodeNoLeader, true)}, "rc status"},
		{OutageError{Failures: responded(wire.CodeOverloaded, false)}, "rc status"},
		{OutageError{Failures: responded(wire.CodeNotInCluster, false)}, "rc status"},
		{OutageError{Unknown: true}, "rc jobs --mine"},
		{OutageError{Failures: []Failure{{"a:1", errnoRefused}}}, ""},
	} {
		got := c.outage.NextSteps()
		if len(got) != 1 || got[0].Command() != c.want || c.want == "" && got[0].Label != c.outage.Hint() {
			t.Errorf("%s: got %q, want the command %q", c.outage.Code(), got, c.want)
		}
		if text := c.outage.Error() + c.outage.Message(); strings.Contains(text, "Of the node") {
			t.Errorf("%q contains the step of a node", text)
		}
	}
}

func TestAHostCannotSuggestACommandInAStream(t *testing.T) {
	payload := map[int]any{1: wire.CodeNotFound, 2: "no such job", 4: []wire.Step{suggest.Run("Repair it", "false")}}
	refusal, err := wire.Frame{Type: wire.FrameError, Payload: codec.MustMarshal(payload)}.Failure()
	if err != nil {
		t.Fatal(err)
	}
	if got := suggest.Of(translate(&refusal)).Steps; len(got) != 1 || got[0].Command() != "rc jobs" {
		t.Errorf("got the steps %q, want only rc jobs", got)
	}
}
