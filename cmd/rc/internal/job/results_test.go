package job

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/wire"
)

// reportsOf returns a cluster whose controller responds with job to each request, and its messages.
func reportsOf(t *testing.T, job *wire.Job) (Cluster, *strings.Builder) {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(wire.JobView{Job: *job})
	}))
	t.Cleanup(server.Close)
	c, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	var messages strings.Builder
	return Cluster{Client: c, Now: time.Now, Events: func(e Event) { messages.WriteString(e.String() + "\n") }}, &messages
}

func endedWith(w wire.Work) *wire.Job {
	w.Hosts = []string{"box"}
	return &wire.Job{ID: "j-7", State: "succeeded", FinishedAt: new(time.Now()), Results: []string{"out"}, Work: &w}
}

func TestTheEndOfAJobReportsWhatBecameOfItsResults(t *testing.T) {
	const fetch = "rc fetch j-7"
	for name, tc := range map[string]struct {
		work           wire.Work
		says           string
		warns, fetches bool
	}{
		"stored":    {wire.Work{Stored: &wire.StoredResults{Files: 3, Bytes: 10}}, "3 files", false, true},
		"empty":     {wire.Work{Stored: &wire.StoredResults{}}, "no file in out", true, false},
		"too large": {wire.Work{Unsaved: "too_large", UnsavedText: "they are large"}, "they are large", true, true},
		"host lost": {wire.Work{Unsaved: "host_lost", UnsavedText: "it was lost"}, "it was lost", true, false},
		"saved":     {wire.Work{Unsaved: "host_lost", Stored: &wire.StoredResults{Files: 1}}, "older version", true, true},
	} {
		c, messages := reportsOf(t, endedWith(tc.work))
		uploading := endedWith(wire.Work{Uploading: true})
		c.Now = func() time.Time { return *uploading.FinishedAt }
		c.ReportResults(t.Context(), uploading)
		got := messages.String()
		if !strings.Contains(got, tc.says) || strings.HasPrefix(got, "warning: ") != tc.warns || strings.Contains(got, fetch) != tc.fetches {
			t.Errorf("%s: got %q, want %q, a warning: %t, and %q: %t", name, got, tc.says, tc.warns, fetch, tc.fetches)
		}
	}
}

func TestALongUploadIsLeftRunning(t *testing.T) {
	job := endedWith(wire.Work{Uploading: true})
	c, messages := reportsOf(t, job)
	c.Now = func() time.Time { return job.FinishedAt.Add(uploadWait - 10*time.Millisecond) }
	c.ReportResults(t.Context(), job)
	if !strings.Contains(messages.String(), "being stored") {
		t.Errorf("got %q, want that the upload continues", messages)
	}
}

func TestEachNoteIsReportedOnceAlsoIfTheOutputEndsFirst(t *testing.T) {
	first, second := wire.WorkNote{Attempt: 2, Message: "first"}, wire.WorkNote{Attempt: 3, Message: "second"}
	c, messages := reportsOf(t, endedWith(wire.Work{Notes: []wire.WorkNote{first, second}}))
	running := &wire.Job{ID: "j-7", State: "running", Bundle: &wire.Bundle{}, Work: &wire.Work{Notes: []wire.WorkNote{first}}}
	c.WatchAttempts(t.Context(), running)()
	if got, want := messages.String(), "note for job j-7: first\nnote for job j-7: second\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
