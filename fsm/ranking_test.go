package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAJobThatReturnsKeepsItsRanking(t *testing.T) {
	l := yielding(t, 2)
	first := l.running(l.queued(gpus(1, 0, 0)))
	j := l.queued(gpus(2, 0, 0))
	l.ok(&command.JobChange{Job: j.Number, Admin: true, Priority: new(int8(5))})
	l.ok(exited(first, "i1", 0))
	j = l.running(l.job(j.Number))
	l.ok(requeueOf(j))
	l.ok(afterSignal(j, 0))
	if j = l.job(j.Number); j.Attempt == 0 || !j.Large || !j.AdminPriority {
		t.Errorf("%+v", j)
	}
}

func TestThePriorityOfAnArrayIsFromWhoChangedItLast(t *testing.T) {
	l := arrayLog(t, 1)
	l.ok(seeds(3))
	for _, admin := range []bool{true, false} {
		l.ok(&command.JobChange{Job: 1, Array: true, By: "ann", Admin: admin, Priority: new(int8(model.MaxPriority))})
		if started, queued := l.wantJob(1, model.JobAssigned), l.job(3); started.AdminPriority != admin || queued.AdminPriority != admin {
			t.Errorf("after a change by an administrator (%v): %+v and %+v", admin, started, queued)
		}
	}
}
