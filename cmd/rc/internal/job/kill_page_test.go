package job

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/model"
	"rcd/wire"
)

// manyJobs returns the running job j-1 and 1,200 queued ones.
func manyJobs() (rows []wire.JobRow, ids []string) {
	for n := range uint64(1201) {
		rows, ids = append(rows, wire.JobRow{ID: model.JobID(n + 1)}), append(ids, model.JobID(n+1))
	}
	rows[0].State = "running"
	return rows, ids
}

func TestManyJobsAreKilledInPagesBeforeTheRunningOnes(t *testing.T) {
	for pageStatus, wantRequests := range map[int]int{http.StatusOK: 4, http.StatusForbidden: 1202} {
		var mu sync.Mutex // guards paths
		var paths []string
		c := clientOf(t, time.Minute, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if r.Method == http.MethodPost {
				paths = append(paths, r.URL.Path)
			}
			w.Header().Set(wire.HeaderInstance, "c1")
			switch r.URL.Path {
			case "/v1/jobs:kill":
				w.WriteHeader(pageStatus)
				_ = json.NewEncoder(w).Encode(wire.KillPageResult{Refused: map[string]wire.RefusedKill{"j-7": {Status: http.StatusForbidden}}})
			case "/v1/jobs/j-7/kill":
				w.WriteHeader(http.StatusForbidden)
			}
		})
		rows, ids := manyJobs()
		results := Cluster{Client: c}.KillAll(t.Context(), rows, ids, client.KillOptions{Submitter: "ann"})
		for _, id := range ids {
			if err, found := results[id]; !found || (id == "j-7") != errors.Is(err, client.ErrForbidden) || (id != "j-7" && err != nil) {
				t.Fatalf("status %d: %s has the result %v, %t; want an error only for j-7", pageStatus, id, err, found)
			}
		}
		if at := slices.Index(paths, "/v1/jobs/j-1/kill"); len(paths) != wantRequests || at != len(paths)-1 {
			t.Errorf("status %d: j-1 is request %d of %d, want the last of %d", pageStatus, at+1, len(paths), wantRequests)
		}
	}
}

func TestAnOutageDuringAPageLeavesTheRunningJobs(t *testing.T) {
	c := clientOf(t, 50*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/jobs:kill" {
			t.Errorf("request for %s after an outage", r.URL.Path)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	rows, ids := manyJobs()
	results := Cluster{Client: c}.KillAll(t.Context(), rows, ids, client.KillOptions{Submitter: "ann"})
	for _, id := range ids {
		if failure.CodeOf(results[id]) != failure.ExitUnreachable {
			t.Fatalf("%s has the result %v, want an outage", id, results[id])
		}
	}
}
