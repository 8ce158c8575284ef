package client

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"rcd/wire"
)

// Without the notice, the controllers may evict what has become the last copy of the results.
func TestAReleaseIsRetriedUntilThereIsALeader(t *testing.T) {
	var attempts atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set(wire.HeaderVersion, "0.11.0")
		if attempts.Add(1) <= 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = w.Write([]byte(`{"error":"no_leader","message":"there is no leader"}`))
			return
		}
		_, _ = w.Write([]byte("{}"))
	}))
	defer server.Close()
	c, err := New(Options{Controllers: []string{server.URL}, Token: "host"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.ReleaseResults(t.Context(), "j-1", wire.ResultsRelease{Lease: 1}); err != nil {
		t.Errorf("after %d attempts: %v; want success at the third", attempts.Load(), err)
	}
}
