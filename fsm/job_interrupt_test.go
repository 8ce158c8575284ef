package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAnInterruptedJobIsKilledWhateverItsExitCode(t *testing.T) {
	l := requeueHosts(t, "a", "b")
	ranks := l.runningRanks(gpus(1, 2, 3600))
	l.ok(&command.JobRequeue{Job: ranks[0].Number, Admin: true})
	l.ok(&command.JobKill{Job: ranks[0].Number, Admin: true, Interrupt: true})
	for _, j := range ranks {
		if !l.job(j.Number).Interrupted {
			t.Fatalf("rank %d has no time to save", j.Rank)
		}
		l.ok(exited(j, "i1", 0))
		l.wantEnd(j, model.JobKilled, model.EndKilled, "killed")
	}
}

func TestAKillEndsTheTimeOfAnInterruptForGood(t *testing.T) {
	l := requeueHosts(t, "a", "b")
	ranks := l.runningRanks(gpus(1, 2, 3600))
	for i, step := range []struct{ interrupt, want bool }{{true, true}, {true, true}, {false, false}, {true, false}} {
		l.ok(&command.JobKill{Job: ranks[0].Number, Admin: true, Interrupt: step.interrupt})
		if got := l.job(ranks[1].Number).Interrupted; got != step.want {
			t.Errorf("after kill %d, Interrupted is %v", i+1, got)
		}
	}
}
