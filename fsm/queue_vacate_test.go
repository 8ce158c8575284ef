package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAnExtensionOfBackgroundWorkCannotDelayAPromise(t *testing.T) {
	for _, late := range []bool{false, true} {
		l := yielding(t, 2)
		l.running(l.queued(gpus(1, 0, hourS)))
		large := l.queued(gpus(2, 0, hourS))
		want := l.expectedStart(large)
		if late {
			l.advanceMS(55 * minuteMS)
		}
		short := filler(1, 0)
		short.MaxRuntimeS = 60
		j := l.running(l.wantJob(l.queued(short).Number, model.JobAssigned))
		r := l.one(&command.LeaseExtend{Job: j.Number, By: j.Submitter, MaxRuntimeS: 24 * hourS})
		if got := l.expectedStart(large); got != want || (r.Code == command.NotExtendable) != late {
			t.Errorf("late: %v; the result is %+v, and the start has moved from %d to %d", late, r, want, got)
		}
	}
}

func TestAPromisedStartDoesNotRelyOnTheEndOfAKeptHold(t *testing.T) {
	l := yielding(t, 2)
	s := gpus(1, 0, 8*hourS)
	s.KeepS = 600
	l.fail(l.queued(s))
	large := l.queued(submittedBy("ben", gpus(2, 0, hourS)))
	want := l.expectedStart(large)
	l.wantJob(l.queued(submittedBy("cid", gpus(1, 0, 4*hourS))).Number, model.JobAssigned)
	if got := l.expectedStart(large); got != want || want == 0 {
		t.Errorf("the start has moved from %d to %d", want, got)
	}
}
