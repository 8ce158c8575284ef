package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"rcd/internal/net/overload"
)

// Each further connection costs a TLS handshake, and each request a round trip.
func TestRunNeedsOneConnectionAndNoExtraRequests(t *testing.T) {
	for name, tc := range map[string]struct{ args, want []string }{
		"submit": {[]string{"--detach", "--", "queue:0"}, []string{"connect", "POST /v1/jobs"}},
		"run":    {[]string{"--", "out:hello", "exit:0"}, []string{"connect", "POST /v1/jobs", "GET /v1/jobs/j-1/stream"}},
	} {
		t.Run(name, func(t *testing.T) {
			p := startable(t, append([]string{"run", "--select", "vram", "-n"}, tc.args...)...)
			var mu sync.Mutex // guards got
			var got []string
			record := func(what string) {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, what)
			}
			front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				record(r.Method + " " + r.URL.Path)
				p.controller.Config.Handler.ServeHTTP(w, r)
			}))
			front.Config.ConnState = func(_ net.Conn, state http.ConnState) {
				if state == http.StateNew {
					record("connect")
				}
			}
			front.Start()
			defer front.Close()
			p.Env = append(p.Env, "RC_CONTROLLER="+front.URL)
			if err := p.Run(); err != nil {
				t.Fatalf("%v; stderr: %s", err, &p.stderr)
			}
			mu.Lock()
			defer mu.Unlock()
			if !slices.Equal(got, tc.want) {
				t.Errorf("the controller received %q, want %q", got, tc.want)
			}
		})
	}
}

// A user whose script floods the controllers must still be able to stop jobs.
func TestEveryRequestOfKillIsUrgent(t *testing.T) {
	for _, args := range [][]string{{"kill", "j-1"}, {"kill", "j-1", "j-2"}, {"kill", "--mine"}, {"release", "j-1", "j-2"}} {
		p := startable(t, args...)
		var requests atomic.Int32
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			if r.Header.Get(overload.Header) != overload.HeaderUrgent {
				t.Errorf("rc %s: %s %s is not urgent", args, r.Method, r.URL)
			}
			p.controller.Config.Handler.ServeHTTP(w, r)
		}))
		p.Env = append(p.Env, "RC_CONTROLLER="+front.URL)
		_ = p.Run() // the jobs do not exist
		front.Close()
		if requests.Load() == 0 {
			t.Errorf("rc %s has sent no request; stderr: %s", args, &p.stderr)
		}
	}
}
