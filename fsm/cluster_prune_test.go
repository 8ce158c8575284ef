package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestOneUserDoesNotDisplaceTheHistoryOfOthers(t *testing.T) {
	for setting, limit := range map[string]int64{"max_finished": 8, "max_finished_bytes": 1 << 20} {
		l := atNewest(t)
		l.ok(configured(setting, limit))
		s := pinned("box:gpu0")
		s.Env = map[string]string{"A": strings.Repeat("a", 60_000)}
		l.ok(exited(l.queued(ofUser("bob", s)), "i1", 0))
		for range 20 {
			l.ok(exited(l.queued(s), "i1", 0))
		}
		l.ok(&command.JobPrune{Limit: 100})
		if l.job(1) == nil || l.job(2) != nil || l.job(21) == nil || l.m.View().PruneNeeded() {
			t.Errorf("%s: kept bob's job %t, ann's first %t, her last %t", setting, l.job(1) != nil, l.job(2) != nil, l.job(21) != nil)
		}
		l.advanceMS(l.m.View().Settings().FinishedAgeMS + 1)
		l.ok(&command.JobPrune{Limit: 1})
		if l.job(1) != nil {
			t.Errorf("%s: the oldest job outlives finished_age_ms", setting)
		}
	}
}

func TestTransfersNeverDisplaceJobs(t *testing.T) {
	const transfers = maxRecentTransfers + 100 // more than 1 MiB
	for setting, limit := range map[string]int64{"max_finished": 3, "max_finished_bytes": 1 << 20} {
		l := atNewest(t)
		l.check = false
		l.ok(configured(setting, limit))
		l.ok(exited(l.queued(pinned("box:gpu0")), "i1", 3))
		forward := inside(l.running(l.queued(holdOf("box:gpu0", 3600))))
		forward.Command, forward.Stdio = model.ForwardCommand, model.StdioPipe
		for range transfers / 2 {
			l.ok(exited(l.queued(copying("box:gpu0")), "i1", 0))
			l.ok(exited(l.queued(forward), "i1", 0))
		}
		l.check = true
		prune := func() *View {
			t.Helper()
			if !l.m.View().PruneNeeded() {
				t.Fatalf("%s: no prune is requested", setting)
			}
			l.ok(&command.JobPrune{Limit: 10})
			l.ok(&command.JobPrune{Limit: transfers})
			if l.job(1) == nil || l.m.View().PruneNeeded() {
				t.Fatalf("%s: the job is deleted, or the prune is incomplete", setting)
			}
			return l.m.View()
		}
		if got := prune().transfers.len(); got != maxRecentTransfers {
			t.Errorf("%s: %d recent transfers are left, want %d", setting, got, maxRecentTransfers)
		}
		l.advanceMS(recentTransferMS)
		l.ok(&command.JobPrune{})
		if v := prune(); v.historyOverflows() || v.Job(v.LastJob()) == nil {
			t.Errorf("%s: %d transfers are left, want the newest that fit", setting, v.transfers.len())
		}
		if listed := l.m.View().Jobs(JobFilter{Limit: 2, Device: "box:gpu0", NoTransfers: true}); listed[1].Number != 1 {
			t.Errorf("%s: the list of the device has %s in place of j-1", setting, listed[1].ID())
		}
		l.advanceMS(l.m.View().Settings().FinishedAgeMS + 1)
		l.ok(&command.JobPrune{Limit: transfers})
		if got := l.m.View().Counts().Finished; got != 0 {
			t.Errorf("%s: %d rows outlive finished_age_ms", setting, got)
		}
	}
}

func TestTransfersDoNotCountTowardsAShareOfTheHistory(t *testing.T) {
	l := atNewest(t)
	l.ok(configured("max_finished", 8))
	l.ok(exited(l.queued(pinned("box:gpu0")), "i1", 0))
	for range 8 {
		l.ok(exited(l.queued(ofUser("bob", pinned("box:gpu0"))), "i1", 0))
	}
	for range 32 {
		l.ok(exited(l.queued(copying("box:gpu0")), "i1", 0))
	}
	l.ok(&command.JobPrune{Limit: 100})
	if left := l.m.View().Counts().Finished; l.job(2) != nil || left != 8+32 {
		t.Errorf("%d rows are left, and ann's job: %t; want all but bob's first job", left, l.job(1) != nil)
	}
}
