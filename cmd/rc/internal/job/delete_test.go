package job

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"testing"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

// arrayToDelete returns a cluster with the ended array a-1, whose controller answers deletions with answer.
func arrayToDelete(t *testing.T, members int, answer func(wire.DeletionPage) any) Cluster {
	return Cluster{Client: clientOf(t, 0, func(w http.ResponseWriter, r *http.Request) {
		var out any
		if r.Method == http.MethodGet {
			var list wire.ArrayMembers
			list.Array.State = "succeeded"
			for i := range members {
				list.Members = append(list.Members, wire.ArrayMember{JobID: model.JobID(uint64(i + 1)), State: "succeeded"})
			}
			out = list
		} else {
			var in wire.DeletionPage
			_ = json.NewDecoder(r.Body).Decode(&in) // the test checks the outcome
			out = answer(in)
		}
		_ = json.NewEncoder(w).Encode(out)
	})}
}

func TestAnArrayIsDeletedInPagesDespiteSingleFailures(t *testing.T) {
	const members = wire.MaxDeletionPage + 2
	var sizes []int
	c := arrayToDelete(t, members, func(in wire.DeletionPage) any {
		sizes = append(sizes, len(in.Jobs))
		var out wire.DeletionPageResult
		for _, id := range in.Jobs {
			d := wire.PagedDeletion{Hosts: []wire.HostDeletion{{Host: "box", State: wire.DeletionDone}}}
			switch {
			case id == "j-1":
				d = wire.PagedDeletion{Refused: &wire.Error{Code: "not_job_owner"}, Status: http.StatusForbidden}
			case id == "j-2":
				d.Hosts[0].State = wire.DeletionHostAway
			case (id == "j-7" || id == "j-9") && len(sizes) == 1:
				d.Hosts[0].State = wire.DeletionRunning
			case id == "j-7":
				d.Hosts[0].State = wire.DeletionNothing
			}
			out.Deletions = append(out.Deletions, d)
		}
		return out
	})
	var events []Event
	c.Events = func(e Event) { events = append(events, e) }
	done, err := c.DeleteResults(t.Context(), "a-1", false)
	if !errors.Is(err, client.ErrForbidden) || !slices.Equal(done.refused, []string{"j-1"}) || len(done.Jobs) != members-1 {
		t.Fatalf("handled %d jobs and refused %v (%v), want all but j-1", len(done.Jobs), done.refused, err)
	}
	for _, job := range done.Jobs {
		if isDeleted := job.Hosts[0].State == wire.DeletionDone; isDeleted == (job.JobID == "j-2") {
			t.Errorf("got %+v, want only j-2 to remain", job)
		}
	}
	if want := []int{wire.MaxDeletionPage, 2, 2}; !slices.Equal(sizes, want) {
		t.Errorf("the requests have %v jobs, want %v", sizes, want)
	}
	if want := []Event{Deleting{"j-7", "box", 1}, DeletionProgress{wire.MaxDeletionPage, members}}; !slices.Equal(events, want) {
		t.Errorf("the events are %v, want %v", events, want)
	}
}

func TestAPurgeInPagesReportsOnlyOtherJobsWithTheSameFiles(t *testing.T) {
	const members = wire.MaxDeletionPage + 1
	c := arrayToDelete(t, members, func(in wire.DeletionPage) any {
		same := []string{"j-900"}
		if len(in.Jobs) > 1 {
			same = []string{model.JobID(members), "j-800", "j-900"}
		}
		return wire.DeletionPageResult{Deletions: make([]wire.PagedDeletion, len(in.Jobs)), Purge: &wire.Purge{SameFiles: same}}
	})
	done, err := c.DeleteResults(t.Context(), "a-1", true)
	if err != nil || len(done.Jobs) != members {
		t.Fatalf("purged %d jobs (%v), want %d", len(done.Jobs), err, members)
	}
	_, complete := done.Lines()
	if same := done.Jobs[members-1].Purge.SameFiles; complete || !slices.Equal(same, []string{"j-900", "j-800"}) {
		t.Errorf("complete is %v with the same files in %v, want false with j-900 and j-800", complete, same)
	}
}
