package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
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
