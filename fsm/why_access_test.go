package fsm

import (
	"strings"
	"testing"
)

func TestAJobWithSeveralDevicesDoesNotCountReservedOnesAsFree(t *testing.T) {
	l := sets(t)
	l.running(l.queued(forS(pinned("a:g0"), 3600)))
	l.running(l.queued(forS(pinned("b:g0,b:g1,b:g2,b:g3"), 7200)))
	large, pair := l.queued(gpus(4, 0, 3600)), l.queued(gpus(2, 0, 7200))
	wantWords(t, l.waiting(pair.Number).reason(t, WaitSet).Message, "none is free", "a:g1 is reserved for job "+large.ID())
	if own := l.waiting(large.Number).reason(t, WaitSet).Message; !strings.Contains(own, "3 free (a)") || strings.Contains(own, "reserved") {
		t.Errorf("the reason of the job with the reservation is %q, want that 3 devices are free for it", own)
	}
}
