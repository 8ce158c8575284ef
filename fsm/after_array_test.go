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
