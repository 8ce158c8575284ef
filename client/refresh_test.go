package client

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/internal/auth/signin"
	"rcd/wire"
)

func TestARefusedStreamOfEventsTriesToRefreshTheSignIn(t *testing.T) {
	n := newNetwork() // no synctest bubble, because a refresher's goroutine never exits
	logins, record := filepath.Join(t.TempDir(), "config.yaml"), signin.Record{Issuer: "staff"}
	if err := record.Store(signin.Path(logins, "lost"), 12*3600); err != nil {
		t.Fatal(err)
	}
	n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) {
		answerError(w, http.StatusUnauthorized, wire.CodeUnauthorized)
	})
	c, _ := n.client(t, Options{LoginsFile: logins, Token: "lost"})
	if _, err := c.Events(t.Context(), EventsOptions{}, nil); !strings.Contains(err.Error(), "your sign-in") {
		t.Errorf("got %q, want the result of a refresh", err)
	}
}

// clientWithLostToken returns a client whose requests get a 401 until it refreshes its token, and a
// counter of the refreshes. serviceError is the value of wire.ServiceErrorHeader in the 401.
func clientWithLostToken(t *testing.T, serviceError string) (*Client, *atomic.Int32) {
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"issuer":"http://%s","token_endpoint":"http://%[1]s","access_token":"a","id_token":"i"}`, r.Host)
	}))
	t.Cleanup(issuer.Close)
	logins, record := filepath.Join(t.TempDir(), "logins.yaml"), signin.Record{Issuer: "staff", URL: issuer.URL, Refresh: "r"}
	if err := record.Store(signin.Path(logins, "lost"), 12*3600); err != nil {
		t.Fatal(err)
	}
	n, refreshes := newNetwork(), new(atomic.Int32)
	n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.URL.Path == pathHealth, r.URL.Path == "/v1/sign-in/staff":
			if r.Method == http.MethodPost {
				refreshes.Add(1)
			}
			_, _ = fmt.Fprintf(w, `{"url":%q,"ttl_seconds":43200}`, issuer.URL)
		case refreshes.Load() == 0:
			w.Header().Set(wire.ServiceErrorHeader, serviceError)
			answerError(w, http.StatusUnauthorized, wire.CodeUnauthorized)
		case len(body) == 0:
			t.Error("the repeated request has no body")
		}
	})
	c, _ := n.client(t, Options{Controllers: []string{"a:1"}, LoginsFile: logins, Token: "lost"})
	return c, refreshes
}

func TestServiceCallsRefreshARefusedToken(t *testing.T) {
	for name, tc := range map[string]struct {
		serviceError string
		body         io.Reader
		status       int
		refreshes    int32
	}{
		"refused by the controller": {wire.CodeUnauthorized, strings.NewReader("{}"), 200, 1},
		"refused by the service":    {"", strings.NewReader("{}"), 401, 0},
		"streamed body":             {wire.CodeUnauthorized, io.MultiReader(strings.NewReader("{}")), 401, 1},
	} {
		c, refreshes := clientWithLostToken(t, tc.serviceError)
		resp, err := c.ServiceTransport("qwen").RoundTrip(httptest.NewRequest(http.MethodPost, "/", tc.body))
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != tc.status || refreshes.Load() != tc.refreshes {
			t.Errorf("%s: status %d after %d refreshes, want %d after %d", name, resp.StatusCode, refreshes.Load(), tc.status, tc.refreshes)
		}
	}
}

func TestProxyRefreshesARefusedToken(t *testing.T) {
	c, refreshes := clientWithLostToken(t, "")
	w := httptest.NewRecorder()
	c.Proxy().ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/jobs", strings.NewReader("{}")))
	if w.Code != http.StatusOK || refreshes.Load() != 1 {
		t.Errorf("status %d after %d refreshes, want 200 after 1", w.Code, refreshes.Load())
	}
}
