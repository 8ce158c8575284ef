package job

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

// unfetchedCluster returns a cluster whose controller lists with list, and the deletions that it has received.
func unfetchedCluster(t *testing.T, list func(in wire.UnfetchedRequest) wire.UnfetchedList) (Cluster, *[]string) {
	var deletions []string
	c := clientOf(t, 0, func(w http.ResponseWriter, r *http.Request) {
		var out any
		switch {
		case r.Method == http.MethodGet:
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusNotFound)
			out = wire.Error{Code: wire.CodeNotFound, Message: "no such job"}
		case r.URL.Path == "/v1/results/delete":
			var in wire.DeletionPage
			_ = json.NewDecoder(r.Body).Decode(&in) // the test checks the deletions
			result := wire.DeletionPageResult{Deletions: make([]wire.PagedDeletion, len(in.Jobs))}
			for _, dir := range in.Directories {
				deletions = append(deletions, dir.JobID+" on "+dir.Host)
				result.Deletions = append(result.Deletions, wire.PagedDeletion{Hosts: []wire.HostDeletion{{Host: dir.Host, State: wire.DeletionDone}}})
			}
			for _, id := range in.Jobs {
				deletions = append(deletions, "purge "+id)
				result.Purge = &wire.Purge{}
			}
			out = result
		default:
			var in wire.UnfetchedRequest
			_ = json.NewDecoder(r.Body).Decode(&in) // the test checks the list
			out = list(in)
		}
		_ = json.NewEncoder(w).Encode(out)
	})
	return Cluster{Client: c}, &deletions
}

func TestALastCopyIsPurgedOnlyIfNoUnlistedDirectoryGoesWithIt(t *testing.T) {
	type results = []wire.UnfetchedResults
	const day = 24 * 60 * 60
	last := wire.UnfetchedResults{JobID: "j-1", Kind: wire.UnfetchedLastCopy, AgeSeconds: 9 * day}
	dir := func(kind string, days int64) wire.UnfetchedResults {
		return wire.UnfetchedResults{JobID: "j-1", Kind: kind, Host: "box", LeaseID: "l-1", AgeSeconds: days * day}
	}
	for name, test := range map[string]struct {
		before, after results // the lists before and after the confirmation
		host          string  // the state of the only host
		unrelated     bool    // the job has not run on that host
		want          string
		kept          int
	}{
		"no directory":          {results{last}, results{last}, wire.InventoryComplete, false, "purge j-1", 0},
		"its host is away":      {results{last}, results{last}, wire.InventoryHostAway, false, "", 1},
		"a partial list":        {results{last}, results{last}, wire.InventoryPartial, false, "", 1},
		"another host is away":  {results{last}, results{last}, wire.InventoryHostAway, true, "purge j-1", 0},
		"a newer directory":     {results{last}, results{last, dir(wire.UnfetchedEarlierAttempt, 1)}, wire.InventoryComplete, false, "", 1},
		"a second copy":         {results{dir(wire.UnfetchedDirectory, 9)}, results{last}, wire.InventoryComplete, false, "j-1 on box, purge j-1", 0},
		"an outdated list":      {results{dir(wire.UnfetchedDirectory, 9)}, results{last, dir(wire.UnfetchedDirectory, 9)}, wire.InventoryComplete, false, "j-1 on box, purge j-1", 0},
		"another attempt's one": {results{dir(wire.UnfetchedEarlierAttempt, 9)}, results{last}, wire.InventoryComplete, false, "j-1 on box", 0},
	} {
		t.Run(name, func(t *testing.T) {
			c, deletions := unfetchedCluster(t, func(in wire.UnfetchedRequest) wire.UnfetchedList {
				if in.JobID != "" && test.unrelated {
					return wire.UnfetchedList{Results: test.after}
				}
				return wire.UnfetchedList{Results: test.after, Hosts: []wire.UnfetchedHost{{Host: "box", State: test.host}}}
			})
			done, err := c.DeleteUnfetched(t.Context(), UnfetchedQuery{OlderThan: 7 * 24 * time.Hour}, &wire.UnfetchedList{Results: test.before})
			if got := strings.Join(*deletions, ", "); err != nil || got != test.want || len(done.Kept) != test.kept {
				t.Errorf("deleted %q and kept %v (%v), want %q and %d kept", got, done.Kept, err, test.want, test.kept)
			}
		})
	}
}

func TestSlowHostsAreListedEvenIfTheyNeverFinishTogether(t *testing.T) {
	asked := map[string]int{}
	c, _ := unfetchedCluster(t, func(in wire.UnfetchedRequest) (list wire.UnfetchedList) {
		for i, host := range []string{"even", "odd"} {
			if in.Host != "" && in.Host != host {
				continue
			}
			asked[host]++
			state := wire.InventoryMeasuring
			if asked[host]%40 == 20+i {
				state = wire.InventoryComplete
				list.Results = append(list.Results, wire.UnfetchedResults{Host: host, Bytes: int64(i)})
			}
			list.Hosts = append(list.Hosts, wire.UnfetchedHost{Host: host, State: state})
		}
		return list
	})
	var notices []Event
	c.Events = func(e Event) { notices = append(notices, e) }
	list, err := c.Unfetched(t.Context(), UnfetchedQuery{})
	if err != nil {
		t.Fatal(err)
	}
	if _, complete := remainingDirectories(list, nil); !complete || len(list.Results) != 2 || list.Results[0].Host != "odd" {
		t.Errorf("got %+v, want both hosts' directories, largest first", list)
	}
	if want := []Event{Measuring{"even"}, Measuring{"even"}, Measuring{"odd"}, Measuring{"odd"}}; !slices.Equal(notices, want) {
		t.Errorf("the notices are %v, want %v", notices, want)
	}
}

func TestAnIDAloneDoesNotDeleteAnotherClustersDirectory(t *testing.T) {
	for user, want := range map[string]string{"ann": "[j-1 on box]", "": "[]"} {
		c, deletions := unfetchedCluster(t, func(wire.UnfetchedRequest) wire.UnfetchedList {
			return wire.UnfetchedList{Results: []wire.UnfetchedResults{{JobID: "j-1", Kind: wire.UnfetchedNotInHistory, Host: "box", User: user}}}
		})
		if _, err := c.DeleteResults(t.Context(), "j-1", false); fmt.Sprint(*deletions) != want || (err == nil) != (user != "") {
			t.Errorf("user %q: deleted %v (%v), want %s", user, *deletions, err, want)
		}
	}
}
