package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// limitedTo returns a job of ann for some devices of pool a.
func limitedTo(count uint32, limitS int64) model.JobSpec {
	s := selecting("pool=a")
	s.Count, s.MaxRuntimeS = count, limitS
	return s
}

func newLimit(job uint64, limitS int64) *command.JobChange {
	return &command.JobChange{Job: job, By: "ann", MaxRuntimeS: &limitS}
}

func (l *log) queueNumbers() (numbers []uint64) {
	for j := range l.m.View().Queued() {
		numbers = append(numbers, j.Number)
	}
	return numbers
}

func TestAChangedJobHasThePlaceOfASubmitWithItsNewOptions(t *testing.T) {
	for _, turns := range []int64{0, 1} {
		// The third of five jobs, which are 20 minutes apart, has a priority from its submit or from a change.
		queue := func(submitted int8, change *command.JobChange) []uint64 {
			l := arrayLog(t, 1)
			l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "fair_turns", Value: turns}}})
			l.queued(limitedTo(1, 0))
			for i := range 5 {
				s := limitedTo(1, 3600)
				if i == 2 {
					s.Priority = submitted
				}
				l.queued(s)
				l.advanceMS(20 * minuteMS)
			}
			if change != nil {
				l.ok(change)
				l.wantEvents(command.EventJobChanged)
			}
			return l.queueNumbers()
		}
		if got := queue(0, &command.JobChange{Job: 4, MaxRuntimeS: new(int64(60)), Name: new("a longer name")}); !slices.Equal(got, queue(0, nil)) {
			t.Errorf("a new limit and name give the queue %v", got)
		}
		for _, priority := range []int8{-1, 1, 2} {
			got, want := queue(0, &command.JobChange{Job: 4, Priority: &priority}), queue(priority, nil)
			if !slices.Equal(got, want) || slices.IsSorted(got) {
				t.Errorf("priority %d gives the queue %v, want %v", priority, got, want)
			}
		}
	}
}

func TestAShorterLimitLetsAJobUseReservedDevices(t *testing.T) {
	l := arrayLog(t, 2)
	l.queued(limitedTo(1, 3*3600))
	l.queued(limitedTo(2, 0))
	j := l.queued(limitedTo(1, 0))
	if r := l.ok(newLimit(j.Number, 4*3600)); r.Jobs[0].State != model.JobQueued {
		t.Fatalf("the job delays the reservation: %+v", r.Jobs[0])
	}
	if r := l.ok(newLimit(j.Number, 2*3600)); r.Jobs[0].State != model.JobAssigned || r.Jobs[0].MaxRuntimeS != 2*3600 {
		t.Fatalf("%+v", r.Jobs[0])
	}
}

func TestAChangeIsCheckedLikeASubmit(t *testing.T) {
	l := arrayLog(t, 0)
	l.ok(register("big", "i2", spec("gpu0", 4*3600, "pool", "a")))
	ended := l.queued(limitedTo(1, 60))
	l.ok(exited(ended, "i2", 0))
	running, j, onDevice := l.queued(limitedTo(1, 60)), l.queued(limitedTo(1, 60)), l.queued(pinned("big:gpu0"))
	hold := l.queued(model.JobSpec{Kind: model.KindHold, Selector: "pool=a", Submitter: "ann", MaxRuntimeS: 60})
	for _, c := range []struct {
		code command.Code
		next string
		body *command.JobChange
	}{
		{command.NotFound, "rc jobs", newLimit(99, 60)},
		{command.NotFound, "rc jobs", &command.JobChange{Job: j.Number, Array: true, Name: new("")}},
		{command.NotJobOwner, "ann", &command.JobChange{Job: j.Number, By: "bob", Name: new("")}},
		{command.NotChangeable, "rc again j-1", newLimit(ended.Number, 60)},
		{command.NotChangeable, "rc extend j-2", newLimit(running.Number, 60)},
		{command.BadRequest, "", &command.JobChange{Job: j.Number}},
		{command.BadRequest, "", newLimit(j.Number, -1)},
		{command.BadRequest, "", newLimit(j.Number, maxRuntimeS+1)},
		{command.BadRequest, "", newLimit(hold.Number, 0)},
		{command.BadRequest, "", &command.JobChange{Job: j.Number, Name: new("a\nb")}},
		{command.PriorityOutOfRange, "", &command.JobChange{Job: j.Number, Priority: new(int8(11))}},
		{command.RuntimeAboveLimit, "", newLimit(j.Number, 5*3600)},
		{command.RuntimeAboveLimit, "", newLimit(onDevice.Number, 5*3600)},
	} {
		if r := l.refused(c.code, c.body); !strings.Contains(r.Explanation().String(), c.next) {
			t.Errorf("%q does not name %q", r.Explanation(), c.next)
		}
	}
	l.ok(&command.JobChange{Job: hold.Number, By: "root", Identity: "admin", Admin: true, MaxRuntimeS: new(int64(120))})
	l.ok(newLimit(onDevice.Number, 60))
	if got := l.ok(newLimit(onDevice.Number, 0)).Jobs[0]; got.RuntimeRequested || got.MaxRuntimeS != 4*3600 {
		t.Errorf("without its limit, the job does not have that of its device: %+v", got)
	}
}

func TestAJobWithAClaimGetsOnlyALimitThatKeepsIt(t *testing.T) {
	l := preemptHosts(t)
	l.ceilingHost("a", 2*hourS)
	l.ceilingHost("b", 0)
	l.queued(pinned("b:g0"))
	l.occupy("a:g0")
	j := l.queued(gpus(1, 0, 0))
	l.refused(command.RuntimeAboveLimit, newLimit(j.Number, 3*hourS)) // only b allows it
	l.ok(newLimit(j.Number, hourS))
	l.refused(command.NotChangeable, newLimit(j.Number, hourS+1))
	l.refused(command.NotChangeable, newLimit(j.Number, 0))
	l.wantClaim(j, "a:g0")
}

func TestAChangeAppliesToAllHostsAndAtAGate(t *testing.T) {
	l := arrayLog(t, 1)
	l.ok(register("two", "i2", spec("gpu0", 0, "pool", "a")))
	parent := l.queued(limitedTo(1, 60))
	s := limitedTo(1, 60)
	s.Hosts, s.After = 2, []model.Dependency{{Job: parent.Number}}
	l.queued(s)
	l.ok(&command.JobChange{Job: 3, MaxRuntimeS: new(int64(90)), Priority: new(int8(4)), Name: new("both")})
	l.ok(exited(parent, "i1", 0))
	for _, number := range []uint64{2, 3} {
		if j := l.wantJob(number, model.JobAssigned); j.MaxRuntimeS != 90 || j.Priority != 4 || j.Name != "both" {
			t.Errorf("%+v", j)
		}
	}
}

func TestAChangeOfAnArrayKeepsTheLimitOfStartedMembers(t *testing.T) {
	l := arrayLog(t, 1)
	b := seeds(5)
	b.Jobs[0].MaxRuntimeS, b.Jobs[0].Name, b.AtOnce = 600, "old", 3
	l.ok(b)
	l.ok(exited(l.job(1), "i1", 0))
	l.refused(command.NotChangeable, &command.JobChange{Job: 4, Priority: new(int8(1))})
	l.refused(command.NotJobOwner, &command.JobChange{Job: 1, Array: true, By: "bob", Name: new("")})
	l.ok(&command.JobChange{Job: 1, Array: true, MaxRuntimeS: new(int64(60)), Priority: new(int8(2)), Name: new("a new name")})
	l.ok(newLimit(4, 30))
	for i, limitS := range []int64{600, 600, 60, 30, 60} {
		if j := l.job(uint64(i + 1)); j.MaxRuntimeS != limitS || j.Name != "a new name" || j.Priority != 2 {
			t.Errorf("%+v", j)
		}
	}
	l.ok(&command.JobKill{Job: 1, Array: true})
	l.refused(command.NotChangeable, &command.JobChange{Job: 1, Array: true, Name: new("")})

	batch := l.ok(submit(limitedTo(1, 60), pinned("box:gpu0"))).Jobs
	l.ok(&command.JobChange{Job: batch[0].Number, Array: true, Name: new("batch")})
	if j := l.job(batch[1].Number); j.Name != "batch" || j.MaxRuntimeS != 0 {
		t.Errorf("%+v", j)
	}
}
