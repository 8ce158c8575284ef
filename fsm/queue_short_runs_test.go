package fsm

import (
	"slices"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

const halfHourS = 30 * 60

// shortLog returns a log with the short GPU a:short and the unlimited GPU b:long.
func shortLog(tb testing.TB, level uint32) *log {
	l := beganAt(tb, level)
	l.ok(register("a", "i1", spec("short", halfHourS, "pool", "a", "kind", "short")))
	l.ok(register("b", "i1", spec("long", 0, "pool", "a")))
	return l
}

func TestAShortGPUWaitsForAJobWithATimeLimit(t *testing.T) {
	l := shortLog(t, featureLevel)
	l.wantOn(l.queued(limitedTo(1, 0)), "b:long")
	j := l.queued(limitedTo(1, 0))
	l.wantWaitReason(j, WaitShortJobsOnly, "a:short is only for jobs with --max-runtime 30m or less")

	e, err := l.m.View().Explain(limitedTo(1, 0), l.nowMS())
	if err != nil || len(e.Free) != 0 || e.Start.AtMS != 0 || len(e.Devices) != 2 || !e.Devices[1].ShortJobsOnly {
		t.Errorf("the explanation is %+v, %v", e, err)
	}
	noWait := limitedTo(1, 0)
	noWait.NoWait = true
	r := l.many(submit(noWait))[0]
	if r.Code != command.NotPlaced || !r.ShortJobsOnly {
		t.Errorf("a no-wait job has the result %+v", r)
	}
	wantWords(t, r.Message, "a:short", "--max-runtime 30m")

	advice := l.m.View().AdviseJob(j, AdviceLimits{}, l.nowMS())
	if want := []Advice{{MaxRuntimeS: halfHourS, InPlace: true}}; !slices.Equal(advice, want) {
		t.Fatalf("the advice is %+v, want %+v", advice, want)
	}
	l.wantOn(l.follow(advice[0], j.JobSpec, j.Number), "a:short")
}

func TestAJobWithoutALimitGetsAShortGPUOnlyIfItCouldNeverRunElsewhere(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*log, *model.JobSpec)
		starts  bool
	}{
		"drained":    {func(l *log, _ *model.JobSpec) { l.ok(&command.HostDrain{Host: "b"}) }, false},
		"faulty":     {func(l *log, _ *model.JobSpec) { l.ok(&command.DeviceFault{Device: "b:long", Detail: "broken"}) }, false},
		"named":      {func(_ *log, s *model.JobSpec) { s.Selector, s.Pinned = "", "a:short" }, true},
		"selected":   {func(_ *log, s *model.JobSpec) { s.Selector = "kind=short" }, true},
		"both hosts": {func(_ *log, s *model.JobSpec) { s.Hosts = 2 }, true},
		"closed": {func(l *log, _ *model.JobSpec) {
			l.ok(&command.GroupSet{Name: "vision", SetMembers: true, Members: []string{"bob"}, SetHosts: true, Hosts: []string{"b"}})
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			l, s := shortLog(t, featureLevel), limitedTo(1, 0)
			c.prepare(l, &s)
			j := l.queued(s)
			if c.starts {
				l.wantOn(j, "a:short")
			} else {
				l.wantWaitReason(j, WaitShortJobsOnly, "a:short")
			}
		})
	}
}

func TestAWaitingJobGetsAShortGPUWhenItsLastAlternativeGoes(t *testing.T) {
	for name, now := range map[string]model.DeviceSpec{
		"undeclared": spec("other", 0, "pool", "b"),
		"relabeled":  spec("long", 0, "pool", "b"),
		"short too":  spec("long", hourS, "pool", "a"),
	} {
		t.Run(name, func(t *testing.T) {
			l := shortLog(t, featureLevel)
			l.ok(&command.HostDrain{Host: "b"})
			j := l.wantJob(l.queued(limitedTo(1, 0)).Number, model.JobQueued)
			l.ok(register("b", "i2", now))
			l.wantOn(j, "a:short")
		})
	}
}

func TestAJobGivesUpShortGPUsWhenItGetsAnAlternative(t *testing.T) {
	pair := func(host string, ceilingS int64, pool string) *command.AgentRegister {
		b := register(host, "i1", spec("gpu0", ceilingS, "pool", pool), spec("gpu1", ceilingS, "pool", pool))
		b.Protocol = model.ProtocolParts
		return b
	}
	// Host b is busy, and does not match yet.
	prepare := func() *log {
		l := began(t)
		l.ok(pair("a", halfHourS, "a"))
		l.ok(pair("b", 0, "b"))
		l.running(l.queued(pinned("b:gpu0,b:gpu1")))
		return l
	}

	l := prepare()
	l.running(l.queued(limitedTo(1, 60)))
	l.queued(limitedTo(2, 0))
	behind := l.wantJob(l.queued(limitedTo(1, halfHourS)).Number, model.JobQueued) // the free GPU is reserved
	l.ok(pair("b", 0, "a"))
	l.wantOn(behind, "a:gpu1")

	l = prepare()
	background := limitedTo(2, halfHourS)
	background.Preemptible = true
	l.running(l.queued(background))
	j := l.queued(limitedTo(2, 0))
	l.wantClaim(j, "a:gpu0", "a:gpu1")
	l.ok(pair("b", 0, "a"))
	l.stopVictims()
	l.wantClaim(j)
}

func TestAJobGetsAShortGPUWhenTheOtherHostsRefuseIt(t *testing.T) {
	l := shortLog(t, featureLevel)
	l.wantOn(l.refuse(l.wantOn(l.queued(limitedTo(1, 0)), "b:long")), "a:short")
}

func TestAJobWithoutALimitDoesNotSkipAShortSlot(t *testing.T) {
	l := began(t)
	short := withSlots("a", 1)
	short.Slots[0].MaxRuntimeS = halfHourS
	l.ok(short)
	l.addSlots("b", 1)
	l.wantHost(l.queued(inSlot("ann", 0)), "b")
	l.wantHost(l.queued(inSlot("ann", 0)), "a")
}

func TestTheRulesForTimeLimitsBeginWithTheirLevelAndStopNoJob(t *testing.T) {
	l := shortLog(t, levelTimeLimits-1)
	l.ok(&command.HostDrain{Host: "b"})
	running := l.wantOn(l.queued(limitedTo(1, 0)), "a:short")
	next := l.queued(limitedTo(1, 0))
	l.raiseTo(levelTimeLimits)
	l.finish(l.wantOn(running, "a:short"))
	l.wantWaitReason(next, WaitShortJobsOnly, "a:short")
}

func TestAnInheritedLimitIsNotStatedAfterARequeue(t *testing.T) {
	l := adviceLog(t, 1, 1, func(int) int64 { return halfHourS })
	j := l.wantOn(l.queued(limitedTo(1, 0)), "h0:gpu0")
	l.ok(register("b", "i1", spec("long", 0, "pool", "a")))
	l.ok(&command.HostDrain{Host: "b"})
	l.ok(requeueOf(j))
	l.ok(endedAs(j, model.EndRequeued))
	l.wantWaitReason(j, WaitShortJobsOnly, "h0:gpu0")
}
