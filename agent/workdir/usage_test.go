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

func TestUsageSeparatesUnfetchedResultsFromThoseThatCleanupCanDelete(t *testing.T) {
	h := newHost(t, 100)
	h.finish(1, "key", 2, 30)
	h.Describe(Job{Cluster: "c", Number: 1, Submitter: "zoe"}, "key", nil, "")
	h.train(2, 10)
	if got := h.MostUnfetched(t.Context(), h.Roots()[0]); got != "" {
		t.Errorf("%q is named although there is room", got)
	}
	users := map[string]wire.StorageUse{}
	for _, u := range h.Usage(t.Context(), false)[h.Roots()[0]] {
		users[u.User] = users[u.User].Plus(u)
	}
	if zoe := users["zoe"]; zoe.UnfetchedBytes/unit != 30 || zoe.UnfetchedBytes+zoe.ReclaimableBytes != zoe.ResultBytes {
		t.Errorf("got %+v, want 30 unfetched units, and reclaimable inputs", zoe)
	}
	h.squeeze(5)
	if got := h.MostUnfetched(t.Context(), h.Roots()[0]); got != "zoe" {
		t.Errorf("%q has the most unfetched results, want zoe", got)
	}
}
