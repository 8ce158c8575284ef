package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func atOnce(array uint64, n uint32) *command.JobChange {
	return &command.JobChange{Job: array, Array: true, By: "ann", SetAtOnce: true, AtOnce: n}
}

func TestTheLimitOfARunningArrayCanChange(t *testing.T) {
	l := arrayLog(t, 3)
	l.ok(seeds(8))
	l.ok(atOnce(1, 1))
	l.wantArray(1, model.ArrayCounts{Queued: 5, Running: 3, Started: 3})
	l.ok(exited(l.job(1), "i1", 0))
	l.ok(exited(l.job(2), "i1", 0))
	l.wantArray(1, model.ArrayCounts{Queued: 5, Running: 1, Succeeded: 2, Started: 3})
	l.ok(exited(l.job(3), "i1", 0))
	l.wantJob(4, model.JobAssigned)
	l.wantJob(5, model.JobQueued)
	l.ok(atOnce(1, 2))
	l.wantJob(5, model.JobAssigned)
	l.wantJob(6, model.JobQueued)
	l.ok(atOnce(1, 0))
	if s := l.wantArray(1, model.ArrayCounts{Queued: 2, Running: 3, Succeeded: 3, Started: 6}); s.Limited != 0 {
		t.Errorf("%d members wait for a limit", s.Limited)
	}

	l.refused(command.NotChangeable, &command.JobChange{Job: 8, By: "ann", SetAtOnce: true, AtOnce: 1})
	l.refused(command.NotChangeable, atOnce(l.ok(submit(pinned("box:gpu0"), pinned("box:gpu0"))).Jobs[0].Number, 1))
}

func TestAMemberThatReturnsWaitsForALoweredLimit(t *testing.T) {
	l := preemptHosts(t, "a")
	b := seeds(2)
	b.Jobs[0] = gpus(1, 0, hourS)
	l.ok(b)
	j := l.running(l.job(1))
	l.ok(atOnce(1, 1))
	l.ok(&command.JobRequeue{Job: 1, By: "ann"})
	l.ok(endedAs(j, model.EndRequeued))
	l.wantJob(1, model.JobQueued)
	l.ok(exited(l.job(2), "i1", 0))
	l.wantJob(1, model.JobAssigned)
}

func TestALoweredLimitEndsTheClaimOfAMember(t *testing.T) {
	l := preemptHosts(t, "a")
	l.occupy("a:g0", "a:g1")
	b := seeds(2)
	b.Jobs[0] = gpus(1, 0, hourS)
	l.ok(b)
	l.ok(atOnce(3, 1))
	if first, second := l.job(3), l.job(4); first.Gates != model.GateClaim || second.Gates != model.GateAtOnce {
		t.Errorf("the members have the gates %b and %b", first.Gates, second.Gates)
	}
}
