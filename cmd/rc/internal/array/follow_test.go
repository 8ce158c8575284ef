package array

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"rcd/client"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

func TestWithoutATerminalProgressIsAnOccasionalLineAfterAChange(t *testing.T) {
	var lines []string
	now := time.Unix(0, 0)
	f := &Follower{Now: func() time.Time { return now }, printed: now,
		Log: func(m suggest.Message) { lines = append(lines, m.String()) }}
	for second := range 3600 { // a job ends each second, until one hangs
		now = time.Unix(int64(second), 0)
		ended := min(second, 70)
		f.reportProgress(&wire.Array{ID: "a-1", Size: 71, Succeeded: ended, Running: 71 - ended})
	}
	want := []string{"array a-1: 30 succeeded, 41 running", "array a-1: 60 succeeded, 11 running", "array a-1: 70 succeeded, 1 running"}
	if !slices.Equal(lines, want) {
		t.Errorf("%q", lines)
	}
}

func TestTheShortestInheritedLimitIsReportedOnce(t *testing.T) {
	byState := map[string][]wire.Job{
		"assigned": {{ID: "j-3", DeviceID: "box:gpu2", MaxRuntimeSeconds: 7200, LimitOfDevice: true}},
		"running":  {{ID: "j-1", DeviceID: "box:gpu0"}, {ID: "j-2", DeviceID: "box:gpu1", MaxRuntimeSeconds: 86400, LimitOfDevice: true}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(wire.JobList{Jobs: byState[r.FormValue("state")]})
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "token"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var lines []string
	f := &Follower{Client: c, Log: func(m suggest.Message) { lines = append(lines, m.String()) }}
	for range 2 {
		f.reportInheritedLimit(t.Context(), &wire.Array{ID: "a-1", Running: 3})
	}
	if want := []string{"job j-3 assigned to box:gpu2, with an inherited time limit of 2h"}; !slices.Equal(lines, want) {
		t.Errorf("got %q, want %q", lines, want)
	}
}
