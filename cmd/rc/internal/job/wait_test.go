package job

import (
	"slices"
	"testing"

	"rcd/wire"
)

func TestWaitMineInsideAnyRankDoesNotWaitForItsOwnJob(t *testing.T) {
	rows := []wire.JobRow{ // j-4, the first rank of the second job, has ended
		{ID: "j-5", State: "running", Hosts: 2, Rank: 1},
		{ID: "j-3", State: "running"},
		{ID: "j-2", State: "running", Hosts: 2, Rank: 1},
		{ID: "j-1", State: "running", Hosts: 2},
	}
	for own, want := range map[string][]string{
		"": {"j-4", "j-3", "j-1"}, "j-1": {"j-4", "j-3"}, "j-2": {"j-4", "j-3"}, "j-3": {"j-4", "j-1"}, "j-5": {"j-3", "j-1"},
	} {
		if got := waitedIDs(rows, own); !slices.Equal(got, want) {
			t.Errorf("inside %q: %v, want %v", own, got, want)
		}
	}
}
