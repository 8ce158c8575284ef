package web

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/wire"
)

// The last contact was at the time of this machine, and the cluster is six hours ahead.
func TestAgesComeFromTheTimeOfTheCluster(t *testing.T) {
	api, ahead := &fakeAPI{bodies: lab(1, 1, 1)}, now.Add(6*time.Hour)
	controller := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", ahead.Format(http.TimeFormat))
		w.Header().Set(wire.HeaderIndex, "1")
		api.ServeHTTP(w, r)
	}))
	defer controller.Close()
	pages := New(Config{Logger: slog.New(slog.DiscardHandler), Connect: func(_ *http.Request, o client.Options) (*client.Client, error) {
		o.Controllers, o.Token = []string{controller.URL}, token
		return client.New(o)
	}})
	page := httptest.NewRecorder()
	pages.ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/devices/box0:gpu0", nil))
	if body := page.Body.String(); !strings.Contains(body, ">6 h ago<") {
		t.Errorf("want a last contact 6 h ago: %s", body)
	}
	_, rest, _ := strings.Cut(page.Body.String(), `data-now="`)
	text, _, _ := strings.Cut(rest, `"`)
	if got, err := time.Parse(time.RFC3339, text); err != nil || got.Sub(ahead).Abs() > time.Minute {
		t.Errorf("the time for the browser is %q, want %s", text, ahead)
	}
}
