package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/client"
)

func TestAJobIsKilledIfAnOldControllerIgnoresItsDependencies(t *testing.T) {
	var killed atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		killed.Store(r.URL.Path == "/v1/jobs/j-2/kill")
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"id":"j-2","state":"queued"}`)
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Submit(t.Context(), client.SubmitOptions{Submitter: "ann", Selector: "vram", Command: []string{"true"}, After: []string{"j-1"}})
	if err == nil || !strings.Contains(err.Error(), "upgrade") || !killed.Load() {
		t.Errorf("error %v, killed %t", err, killed.Load())
	}
}
