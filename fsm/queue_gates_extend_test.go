package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAJobThatStartedBeforeAGateOpenedCanBeExtended(t *testing.T) {
	l := arrayLog(t, 3)
	l.queued(pinned("box:gpu0")) // without a limit, so the end of the reservation is unknown
	parent := l.queued(pinned("box:gpu1"))
	large := selecting("pool=a")
	large.Count, large.After = 3, []model.Dependency{{Job: parent.Number}}
	l.queued(large)
	l.advanceMS(minuteMS)
	limited := pinned("box:gpu2")
	limited.MaxRuntimeS = 3600
	j := l.queued(limited)
	l.advanceMS(minuteMS)
	l.ok(exited(parent, "i1", 0))
	if r := l.m.View().Reservation(); r == nil || r.UntilMS != 0 {
		t.Fatalf("reservation %+v", r)
	}
	l.ok(&command.LeaseExtend{Job: j.Number, MaxRuntimeS: 100 * 3600})
}
