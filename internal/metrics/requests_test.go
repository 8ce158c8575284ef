package metrics

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRequestsAreCountedByPatternAndOnlyOrdinaryOnesHaveALatency(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /jobs/{id}", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusProcessing)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{}")
	})
	mux.HandleFunc("GET /busy", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, `{"error":"overloaded"}`)
	})
	mux.HandleFunc("GET /events", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		control := http.NewResponseController(w)
		if err := errors.Join(control.SetWriteDeadline(time.Time{}), control.Flush()); err != nil {
			t.Error(err)
		}
		w.(http.Flusher).Flush()
	})
	mux.HandleFunc("GET /upgrade", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := w.(http.Hijacker).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		_ = conn.Close()
	})
	set, counted := New(), make(chan struct{}, 1)
	requests := set.Requests()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Measure(w, r, mux, func(r *http.Request) bool { return r.URL.RawQuery == "wait" })
		counted <- struct{}{}
	}))
	defer server.Close()
	for _, path := range []string{"/jobs/1", "/jobs/2", "/jobs/3?wait", "/busy", "/events", "/upgrade", "/unknown/1", "/unknown/2"} {
		response, err := server.Client().Get(server.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		<-counted
		_ = response.Body.Close()
	}

	scrape := httptest.NewRecorder()
	set.Handler(slog.New(slog.DiscardHandler), func(*http.Request, Emit) {}).ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/", nil))
	got := slices.DeleteFunc(strings.Split(scrape.Body.String(), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "rc_http_") || strings.Contains(line, "_bucket") || strings.Contains(line, "_sum")
	})
	want := []string{
		`rc_http_rejections_total{reason="other",route="other"} 0`,
		`rc_http_rejections_total{reason="overloaded",route="GET /busy"} 1`,
		`rc_http_request_seconds_count{route="GET /jobs/{id}"} 2`,
		`rc_http_requests_total{route="GET /busy",status="503"} 1`,
		`rc_http_requests_total{route="GET /events",status="200"} 1`,
		`rc_http_requests_total{route="GET /jobs/{id}",status="200"} 3`,
		`rc_http_requests_total{route="GET /upgrade",status="101"} 1`,
		`rc_http_requests_total{route="other",status="404"} 2`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A dashboard page cancels the reads that it no longer needs, which must not raise an alert.
func TestACanceledRequestIsNoRejection(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	set := New()
	busy := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, `{"error":"overloaded"}`)
	})
	set.Requests().Measure(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), busy, nil)
	scrape := httptest.NewRecorder()
	set.Handler(slog.New(slog.DiscardHandler), func(*http.Request, Emit) {}).ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/", nil))
	if text := scrape.Body.String(); strings.Contains(text, "overloaded") || !strings.Contains(text, `status="503"} 1`) {
		t.Errorf("want a request with status 503 and no rejection:\n%s", text)
	}
}
