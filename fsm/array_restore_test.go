package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// A restore without the queue deletes the queued members. One that its host runs by then returns as a job of
// its own, between the members.
func TestAnAdoptedJobBetweenMembersHidesNone(t *testing.T) {
	for adopted := uint64(1); adopted <= 2; adopted++ {
		l := arrayLog(t, 1)
		l.ok(&command.HostDrain{Host: "box"})
		l.ok(seeds(3))
		l.ok(&command.JobKill{Job: 3 - adopted})
		l.ok(&command.JobKill{Job: 3})
		next := l.elsewhere(contents(t, l.m), false)
		hello := register("box", "i1", spec("gpu0", 0, "pool", "a"))
		hello.Devices[0].Begun, hello.Jobs = 1, []model.JobRef{{Job: adopted, Lease: 1}}
		next.ok(hello)
		next.wantJob(adopted, model.JobRunning)
		next.m = restored(t, next.m)
		v := next.m.View()
		if members := v.ArrayMembers(1); len(members) != 2 || v.Array(1).First != members[0] || members[1].ExpandedCommand()[1] != "2" {
			t.Errorf("with job %d adopted, the array has %d members, and the first is %d", adopted, len(members), v.Array(1).First.Number)
		}
	}
}

// The backup has only some results of the array, which has succeeded since and was pruned.
func TestARestoreKeepsADependencyMet(t *testing.T) {
	l := arrayLog(t, 2)
	other := l.queued(pinned("box:gpu1"))
	array := l.ok(seeds(2)).Array.Number
	child := l.queued(childOf(model.Dependency{Job: other.Number}, model.Dependency{Job: array, Array: true}))
	l.ok(exited(l.job(array), "i1", 0))
	backup := contents(t, l.m)
	l.ok(exited(l.job(array+1), "i1", 0))
	l.advanceMS(model.DefaultSettings().FinishedAgeMS + 1)
	l.ok(&command.JobPrune{Limit: 10})
	if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK {
		t.Fatal(r.Message)
	}
	l.ok(exited(other, "i1", 0))
	l.wantJob(child.Number, model.JobAssigned)
}
