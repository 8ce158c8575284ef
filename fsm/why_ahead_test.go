package fsm

import (
	"strings"
	"testing"
)

func TestWhyDoesNotPutAnEarlierTurnBeforeThePromisedJob(t *testing.T) {
	l := began(t)
	l.addGPUs("box", 2)
	first, second := l.queued(gpus(1, 0, 7200)), l.queued(gpus(1, 0, 7200))
	promised := l.queued(gpus(2, 0, 7200))
	l.queued(ofBob(gpus(2, 0, 7200))) // has the earlier turn, because bob holds nothing
	for _, r := range l.m.View().WaitingAt(promised.Number, 0) {
		if strings.Contains(r.Message, "goes first") {
			t.Errorf("the promised job waits because: %s", r.Message)
		}
	}
	l.wantWaitReason(promised, WaitBehind, "this job has a reservation")
	l.finish(first)
	l.finish(second)
	l.wantOn(promised, "box:g0,box:g1")
}
