package job

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/wire"
)

// clientOf returns a client of a server with one handler.
func clientOf(t *testing.T, retry time.Duration, handler http.HandlerFunc) *client.Client {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	c, err := client.New(client.Options{Controllers: []string{server.URL}, RetryTimeout: retry})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestNoStepFreesADeviceForALaterOne(t *testing.T) {
	rows := []wire.JobRow{
		{ID: "j-1", State: "running"},
		{ID: "j-3", Count: 4}, {ID: "j-4"}, {ID: "j-5", DeviceID: "a:0,a:1"}, {ID: "j-6"}, {ID: "j-7", Hosts: 2}, {ID: "j-9"},
	}
	got := fmt.Sprint(StopOrder(rows, strings.Fields("j-1 j-2 j-3 j-4 j-5 j-6 j-7 j-1 j-4 box:gpu0")))
	if want := "[[j-6 j-4] [j-7] [j-5] [j-3] [j-1 j-2 box:gpu0]]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestRunningJobIsLeftIfAQueuedOneMayRemain(t *testing.T) {
	var killed atomic.Bool
	c := clientOf(t, 50*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		killed.CompareAndSwap(false, strings.Contains(r.URL.Path, "j-1"))
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	results := Cluster{Client: c}.KillAll(t.Context(), []wire.JobRow{{ID: "j-2"}}, []string{"j-1", "j-2"}, client.KillOptions{Submitter: "ann"})
	if killed.Load() || failure.CodeOf(results["j-1"]) != failure.ExitUnreachable || failure.CodeOf(results["j-2"]) != failure.ExitUnreachable {
		t.Errorf("request for j-1: %v, results %v", killed.Load(), results)
	}
}

func TestListContinuesOverPagesAndReportsACut(t *testing.T) {
	const total = 450
	c := clientOf(t, 0, func(w http.ResponseWriter, r *http.Request) {
		limit, _ := strconv.Atoi(r.FormValue("limit"))
		from, _ := strconv.Atoi(r.FormValue("cursor"))
		var list wire.JobList
		for n := from; n < min(from+min(limit, pageSize), total); n++ {
			list.Jobs = append(list.Jobs, wire.Job{ID: "j-" + strconv.Itoa(total-n)})
		}
		if next := from + len(list.Jobs); next < total {
			list.NextCursor = strconv.Itoa(next)
		}
		_ = json.NewEncoder(w).Encode(list)
	})
	for _, format := range []string{"name", "json"} {
		for _, limit := range []int{1, 20, 200, 201, 449, 450, 1 << 30} {
			list, err := ListJobs(t.Context(), c, client.JobsOptions{Limit: limit}, client.Since{}, format)
			last := slices.IndexFunc(list.Jobs, func(j wire.Job) bool { return j.ID == "j-"+strconv.Itoa(max(total-limit, 0)+1) })
			if err != nil || len(list.Jobs) != min(limit, total) || last != len(list.Jobs)-1 || list.Cut != (limit < total) {
				t.Errorf("-o %s -n %d: %d jobs, cut %v, error %v", format, limit, len(list.Jobs), list.Cut, err)
			}
		}
	}
}
