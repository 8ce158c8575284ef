package admin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/wire"
)

func TestACopyIsAdvisedOnlyWhileTheHostStays(t *testing.T) {
	list := []wire.UnstoredResults{{JobID: "j-1", Submitter: "ann"}}
	for _, retiring := range []bool{false, true} {
		text := strings.Join(OnlyOnHost{Host: "box", Results: list}.Lines(UnstoredOptions{Retiring: retiring}), "\n")
		if !strings.Contains(text, "ann's job j-1") || strings.Contains(text, "rc cp") == retiring {
			t.Errorf("retiring: %t:\n%s", retiring, text)
		}
		if !strings.Contains(text, "Keep box's disk until the owners have downloaded these") {
			t.Errorf("want the advice to keep the disk:\n%s", text)
		}
		if !retiring && !strings.HasSuffix(text, "rc cp --no-clobber j-1:. j-1") {
			t.Errorf("want a copy that keeps the local files in j-1:\n%s", text)
		}
	}
}

func TestAnOverloadDoesNotHideTheHostOfARetiredDevice(t *testing.T) {
	busy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "60") // longer than the client waits
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(wire.Error{Code: wire.CodeOverloaded})
	}))
	defer busy.Close()
	c, err := client.New(client.Options{Controllers: []string{busy.URL}, RetryTimeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if host, _, err := HostOfLastDevice(t.Context(), c, "box:gpu0"); !failure.IsOverload(err) {
		t.Errorf("host %q, error %v; want overloaded", host, err)
	}
}

func TestAnUnreachableHostGetsOneSummaryLine(t *testing.T) {
	dead := OnlyOnHost{Host: "box", Unreachable: true, Results: []wire.UnstoredResults{{JobID: "j-99", Submitter: "bob"}}}
	for i := range 28 {
		dead.Results = append(dead.Results, wire.UnstoredResults{JobID: fmt.Sprint("j-", i+1), Submitter: "ann"})
	}
	const want = "warning: unreachable host box may have the only copy of the results of 29 jobs: ann's jobs (j-1, j-2, j-3, j-4, j-5 and 23 more), bob's job j-99"
	if lines := dead.Lines(UnstoredOptions{}); len(lines) != 2 || lines[0] != want || strings.Contains(lines[1], "rc cp") {
		t.Errorf("a drain: %q", lines)
	}
	for _, retiring := range []bool{false, true} {
		lines := dead.Lines(UnstoredOptions{ForRetire: true, Retiring: retiring})
		if len(lines) != 2 || !strings.Contains(lines[0], "j-27, j-28)") || strings.Contains(lines[1], "rc drain") {
			t.Errorf("retiring: %t: want every job, and no advice to drain: %q", retiring, lines)
		}
	}
	if lines := dead.Lines(UnstoredOptions{All: true}); len(lines) != 31 {
		t.Errorf("want a row for each job: %q", lines)
	}
}

func TestFetchedResultsAreOmittedUnlessAJobNeedsThem(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body any
		switch r.URL.Path {
		case "/v1/hosts":
			body = []wire.Host{{Name: "box", State: wire.HostDrained}}
		case "/v1/hosts/box/results":
			body = []wire.UnstoredResults{{JobID: "j-1"}, {JobID: "j-2", Needed: true}, {JobID: "j-3"}}
		default:
			body = wire.HostResults{State: wire.ResultsCounted, Files: 1, Bytes: 5, Fetched: !strings.Contains(r.URL.Path, "j-3")}
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	defer api.Close()
	c, err := client.New(client.Options{Controllers: []string{api.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	got, err := Unstored(t.Context(), c, "box")
	if err != nil || len(got.Results) != 2 || got.Results[0].JobID != "j-2" || got.Results[1].JobID != "j-3" {
		t.Errorf("%+v, %v; want j-2 and j-3", got, err)
	}
}
