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

func TestAPreviewFollowsTheLimitOfPriorities(t *testing.T) {
	l := yielding(t, 2)
	l.ok(configured("max_priority", 0))
	l.running(l.queued(gpus(1, 0, 24*hourS)))
	l.running(l.queued(submittedBy("cid", gpus(1, 0, 4*hourS))))
	l.advanceMS(hourMS)
	l.queued(submittedBy("ben", gpus(1, 0, hourS)))
	l.advanceMS(hourMS)
	l.ok(&command.Sweep{})
	v, s := l.m.View(), withPriority(gpus(1, 0, hourS), model.MaxPriority)
	j := v.hypothetical("", s, v.NowMS())
	preview, ahead := v.Forecast(v.NowMS(), j).StartOf(j).AtMS, v.aheadInTurns(j, anyJob).count
	if want := l.expectedStart(l.queued(s)); preview != want || ahead != 1 {
		t.Errorf("the preview has the start %d and %d jobs ahead, want %d and 1", preview, ahead, want)
	}
}
