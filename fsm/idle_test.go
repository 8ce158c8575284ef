package fsm

import (
	"cmp"
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// idling returns a cluster with two hosts of four GPUs each, in which idle jobs end after an hour.
func idling(t *testing.T) *log {
	l := sets(t)
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "idle_after_ms", Value: hourMS}}})
	return l
}

// heldFor returns a running hold of named devices without a reported use.
func (l *log) heldFor(devices string) *model.Job {
	l.tb.Helper()
	return l.running(l.queued(holdOf(devices, 7*24*3600)))
}

// reportIdle proposes what a leader would propose after these reports, and returns the jobs that end.
// Afterwards the same reports must change nothing, so that an idle log stays idle.
func (l *log) reportIdle(idleMS int64, jobs ...*model.Job) (ended []uint64) {
	l.tb.Helper()
	l.ok(&command.Sweep{})
	var reports []model.IdleJob
	for _, j := range jobs {
		reports = append(reports, model.IdleJob{JobRef: ref(j), IdleMS: idleMS})
	}
	slices.SortFunc(reports, func(a, b model.IdleJob) int { return cmp.Compare(a.Job, b.Job) })
	v := l.m.View()
	worth, _ := v.IdleAndUnusedReports(reports, nil, v.UptimeMS(), true)
	if worth == nil {
		return nil
	}
	l.ok(&command.Sweep{EpochMS: 100 * hourMS, Idle: worth})
	if len(l.events) == 0 {
		l.tb.Errorf("%+v changed nothing", worth)
	}
	for _, e := range l.events {
		if e.Kind == command.EventKillRequested {
			ended = append(ended, e.Job)
		}
	}
	if again, _ := l.m.View().IdleAndUnusedReports(reports, nil, v.UptimeMS(), true); again != nil {
		l.tb.Errorf("%+v is reported again", again)
	}
	return ended
}

// notified reports jobs as idle for 31 minutes, and then lets the time pass until they may end.
func (l *log) notified(jobs ...*model.Job) {
	l.tb.Helper()
	l.advanceMS(hourMS)
	if ended := l.reportIdle(31*minuteMS, jobs...); ended != nil {
		l.tb.Fatalf("%v ended without a notification", ended)
	}
	for _, j := range jobs {
		if l.job(j.Number).Idle == nil {
			l.tb.Fatalf("the owner of job %d is not notified", j.Number)
		}
	}
	l.advanceMS(hourMS)
}

func (l *log) wantEnded(got []uint64, want ...*model.Job) {
	l.tb.Helper()
	var numbers []uint64
	for _, j := range want {
		numbers = append(numbers, j.Number)
	}
	if !slices.Equal(got, numbers) {
		l.tb.Fatalf("jobs %v ended, want %v", got, numbers)
	}
}

// TestOnlyIdleJobsEndWhoseDevicesAreNeeded: among several idle holds, the longest idle one ends, and
// only as many as the queue needs.
func TestOnlyIdleJobsEndWhoseDevicesAreNeeded(t *testing.T) {
	l := idling(t)
	first, second, other := l.heldFor("a:g0"), l.heldFor("a:g1"), l.heldFor("b:g0")
	for _, id := range []string{"a:g2", "a:g3", "b:g1", "b:g2", "b:g3"} {
		l.heldFor(id)
	}
	l.notified(first, second, other)
	l.wantEnded(l.reportIdle(2*hourMS, first, second, other)) // without a queue
	waits := l.queued(selecting("vram"))
	l.wantJob(waits.Number, model.JobQueued)
	l.wantEnded(l.reportIdle(2*hourMS, first, second, other), first)
	l.wantEnded(l.reportIdle(3*hourMS, second, other)) // the device of the first is about to be free
	l.ok(&command.JobFinish{Host: "a", Instance: "i1", Outcome: model.Outcome{JobRef: ref(first), End: model.EndGPUIdle, Reason: "no GPU use"}})
	l.wantJob(waits.Number, model.JobAssigned)
	if j := l.wantJob(first.Number, model.JobKilled); j.End != model.EndGPUIdle || j.Idle != nil || j.EndText() != j.KillBy {
		t.Errorf("%+v", j)
	}
}

// TestSeveralIdleJobsEndForALargeOne: the end of one alone would not help.
func TestSeveralIdleJobsEndForALargeOne(t *testing.T) {
	l := idling(t)
	a0, a1, b0 := l.heldFor("a:g0"), l.heldFor("a:g1"), l.heldFor("b:g0")
	for _, id := range []string{"a:g3", "b:g1", "b:g2", "b:g3"} { // a:g2 is free
		l.heldFor(id)
	}
	l.notified(a0, a1, b0)
	l.queued(gpus(4, 0, 600))
	l.wantEnded(l.reportIdle(2*hourMS, a0, a1, b0)) // a:g3 is in use
	large := l.queued(gpus(3, 0, 600))
	l.ok(&command.JobKill{Job: large.Number - 1, By: "ann"}) // it had the reservation
	l.wantEnded(l.reportIdle(2*hourMS, a0, a1, b0), a0, a1)
}

// TestAJobOnSeveralHostsIsIdleOnlyEverywhere: a host without a report may use its GPUs.
func TestAJobOnSeveralHostsIsIdleOnlyEverywhere(t *testing.T) {
	l := idling(t)
	first := l.ok(submit(gpus(4, 2, 0))).Jobs[0]
	ranks := l.m.View().Ranks(first)
	for _, j := range ranks {
		l.running(j)
	}
	l.queued(selecting("vram"))
	l.advanceMS(3 * hourMS)
	l.wantEnded(l.reportIdle(2*hourMS, ranks[0]))
	if l.job(ranks[0].Number).Idle != nil {
		t.Error("idle without a report of the other host")
	}
	l.notified(ranks...)
	l.wantEnded(l.reportIdle(2*hourMS, ranks[1]))
	l.wantEnded(l.reportIdle(2*hourMS, ranks...), ranks[1], ranks[0])
}

// TestNoIdleJobEndsDuringTheHoldoff, and none without half of the time after the notification.
func TestNoIdleJobEndsDuringTheHoldoff(t *testing.T) {
	l := idling(t)
	hold := l.heldFor("a:g0")
	l.queued(pinned("a:g0"))
	sweep := func() *model.Job {
		t.Helper()
		l.ok(&command.Sweep{EpochMS: 100 * hourMS, Idle: []model.IdleJob{{JobRef: ref(hold), IdleMS: 100 * hourMS}}})
		return l.job(hold.Number)
	}
	l.advanceMS(10 * hourMS)
	if j := sweep(); j.Idle == nil || j.KillRequested {
		t.Errorf("%+v", j)
	}
	l.advanceMS(hourMS/2 - 1)
	if sweep().KillRequested {
		t.Error("ended before the announced time")
	}
	l.lead()
	l.advanceMS(29_999)
	if sweep().KillRequested {
		t.Error("ended within the holdoff")
	}
	l.advanceMS(1)
	if !sweep().KillRequested {
		t.Error("not ended after the holdoff")
	}
}

// TestAnExtensionRestartsTheIdleTime: with and without a new time limit.
func TestAnExtensionRestartsTheIdleTime(t *testing.T) {
	l := idling(t)
	hold := l.heldFor("a:g0")
	job := l.running(l.queued(pinned("a:g1"))) // without a limit
	l.queued(pinned("a:g0"))
	l.queued(pinned("a:g1"))
	l.notified(hold, job)
	l.ok(extend(hold, 8*24*3600))
	l.refused(command.NotExtendable, extend(job, 3600))
	l.ok(&command.LeaseExtend{Job: job.Number, By: "ann", KeepLimit: true})
	l.wantEnded(l.reportIdle(10*hourMS, hold, job))
	for _, j := range []*model.Job{hold, job} {
		if l.job(j.Number).Idle != nil {
			t.Errorf("job %d is still idle", j.Number)
		}
	}
	l.notified(hold, job)
	l.wantEnded(l.reportIdle(10*hourMS, hold, job), hold, job)

	inner := l.running(l.queued(inside(l.heldFor("a:g2"))))
	for _, j := range []*model.Job{hold, inner, l.queued(pinned("a:g2"))} {
		l.refused(command.NotExtendable, &command.LeaseExtend{Job: j.Number, By: "ann", KeepLimit: true})
	}
	l.ok(&command.ConfigSet{Settings: []command.Setting{{Name: "idle_after_ms", Value: 0}}})
	l.refused(command.NotExtendable, &command.LeaseExtend{Job: inner.Hold, By: "ann", KeepLimit: true})
}
