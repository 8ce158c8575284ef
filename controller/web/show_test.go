package web

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"

	"rcd/wire"
)

// refresh returns the status and the body of the response to an open page.
func (b *browser) refresh(path string) (int, string) {
	b.Helper()
	request, err := http.NewRequest(http.MethodGet, b.url+path, nil)
	if err != nil {
		b.Fatal(err)
	}
	request.Header.Set(refreshHeader, "true")
	return b.read(b.http.Do(request))
}

// leaderless returns an API on which only stale reads work.
func leaderless(status wire.RaftStatus) *fakeAPI {
	api := &fakeAPI{bodies: lab(1, 1, 1), noLeader: true}
	api.bodies["/v1/raft/status"] = status
	return api
}

func TestAPageWithoutALeaderSaysSinceWhenAndWhy(t *testing.T) {
	for why, status := range map[string]wire.RaftStatus{
		"The controllers have no leader":      {},
		"A controller is replaying its log":   {Replaying: true},
		"The leader c2 has not responded in ": {Leader: "c2"},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			open(t, leaderless(status), false).shows("/devices", http.StatusOK, why, "7 s ago", "box0")
		})
	}
}

// If each page waited for a leader, most would wait longer than pageQueueWait for their turn.
func TestFiftyOpenPagesAreServedWithoutALeader(t *testing.T) {
	b := open(t, leaderless(wire.RaftStatus{}), false)
	var tabs sync.WaitGroup
	for range 50 {
		tabs.Go(func() {
			if status, _ := b.refresh("/devices"); status != http.StatusOK {
				t.Errorf("status %d, want 200", status)
			}
		})
	}
	tabs.Wait()
}

func TestOnlyPagesAreRequestedAgain(t *testing.T) {
	b := open(t, &fakeAPI{bodies: lab(1, 1, 1)}, true)
	status := func(_ int, page string) string {
		return strings.Join(regexp.MustCompile(`<body [^>]*data-status="(\d+)"`).FindStringSubmatch(page + `<body data-status="0"`)[1:], "")
	}
	if got := status(b.get("/")); got != "0" {
		t.Errorf("the sign-in has the status %s, so it would keep presenting a refused token", got)
	}
	b.post("/sign-in", url.Values{"token": {token}})
	for path, want := range map[string]string{
		"/": "200", "/usage": "200", "/holds/new": "200", "/jobs/j-9": "404", "/jobs/j-9/output": "0", "/jobs/j-9/results": "404",
	} {
		if got := status(b.get(path)); got != want {
			t.Errorf("%s has data-status %s, want %s", path, got, want)
		}
	}
	if got := status(b.post("/jobs/j-1/extend", nil)); got != "0" {
		t.Errorf("the error of a form has the status %s, so its address would be requested", got)
	}
}

func TestARefreshOfResultsStartsNoCopy(t *testing.T) {
	api, b := withResults(t, map[string]string{"score": "0.93"})
	api.job.Work.Stored.Complete = false // so that a list asks the host
	if status, _ := b.refresh("/jobs/j-3/results"); status != http.StatusNoContent || api.copies.Load() != 0 {
		t.Errorf("status %d and %d copies, want 204 and none", status, api.copies.Load())
	}
	if status, _ := b.refresh("/jobs/j-9/results"); status != http.StatusNotFound {
		t.Errorf("status %d for a job that is gone, want 404", status)
	}
}
