package fsm

import (
	"fmt"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAnArrayThatIsKilledBeforeAnyStartCancelsAllItsChildren(t *testing.T) {
	for start, want := range map[bool]model.JobState{false: model.JobKilled, true: model.JobAssigned} {
		l := arrayLog(t, 2)
		l.ok(seeds(3))
		child := l.queued(childOf(model.Dependency{Job: 1, Array: true, Any: true}))
		if start {
			l.ok(started(l.job(2), "i1"))
		}
		l.ok(&command.JobKill{Job: 1, Array: true})
		for number := uint64(1); number <= 2; number++ {
			l.ok(&command.JobFinish{Host: "box", Instance: "i1", Outcome: model.Outcome{JobRef: ref(l.job(number)), End: model.EndKilled}})
		}
		l.wantJob(child.Number, want)
	}
}

func TestASelectorCountsOnceIfSomeOfItsJobsAreAtAGate(t *testing.T) {
	const limit = 20
	l := withTurns(t, 2)
	l.ok(configured("max_selectors", limit))
	after := []model.Dependency{{Job: l.queued(gpus(2, 1, 60)).Number}}
	shared := []model.JobSpec{selecting("!a"), gpus(2, 1, 60), pinned("box:g0,box:g1")}
	for _, job := range shared {
		l.queued(job)
		job.After = after
		l.queued(job)
	}
	for n := range limit - len(shared) {
		job := selecting(fmt.Sprint("!b", n))
		job.After = after[:n%2]
		l.queued(job)
	}
	l.refused(command.TooManySelectors, submit(selecting("!c")))
}

// A lost lease table has started a member, whose parent is still queued in the backup.
func TestAnAdoptedMemberDoesNotStartAgainAfterItsArrayWasCancelled(t *testing.T) {
	for _, cancelledFirst := range []bool{true, false} {
		l := arrayLog(t, 1)
		l.ok(&command.HostDrain{Host: "box"})
		parent := l.queued(pinned("box:gpu0"))
		b := seeds(2)
		b.Jobs[0].After, b.Jobs[0].Retries = []model.Dependency{{Job: parent.Number}}, 1
		member := l.ok(b).Array.Number
		next := l.elsewhere(contents(t, l.m), true)
		hello := register("box", "i1", spec("gpu0", 0, "pool", "a"))
		hello.Devices[0].Begun, hello.Jobs = 2, []model.JobRef{{Job: member, Lease: 2}}
		next.ok(hello)
		first, second := any(hostFails(next.wantJob(member, model.JobRunning))), any(&command.JobKill{Job: parent.Number})
		if cancelledFirst {
			first, second = second, first
		}
		next.ok(first)
		next.ok(second)
		if j := next.wantJob(member, model.JobKilled); j.EndReason != "j-1 was cancelled before its start" {
			t.Errorf("reason %q", j.EndReason)
		}
	}
}
