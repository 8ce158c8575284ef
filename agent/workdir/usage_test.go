package workdir

import (
	"testing"
	"time"

	"rcd/wire"
)

func TestUsageChargesResultsAndEnvironmentsToTheSubmitter(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "key", 1, 4)
	h.finish(2, "key", 1, 1)
	h.Describe(Job{Cluster: "c", Number: 1, Submitter: "ann"}, "key", nil, "")
	h.environment(1, "torch", 0)
	for _, want := range []int64{5, 7} {
		users := map[string]wire.StorageUse{}
		for _, u := range h.Usage(t.Context(), false)[h.Roots()[0]] {
			users[u.User] = users[u.User].Plus(u)
		}
		if ann := users["ann"]; ann.ResultBytes/unit != want || ann.EnvironmentBytes/unit != 3 || users[""].ResultBytes/unit != 2 {
			t.Errorf("got %+v, want %d units of results and 3 of environments for ann, and 2 without a user", users, want)
		}
		h.write(1, "more", 2)
		h.Ended(1, time.Now())
	}
}
