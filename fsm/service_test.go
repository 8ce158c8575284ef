package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// serviceOf returns the command for a service of ann that sleeps after a minute.
func serviceOf(name string, s model.JobSpec) *command.ServiceSet {
	s.Serves = &model.Serves{Service: name, YieldAfterMS: minuteMS}
	return &command.ServiceSet{Spec: s}
}

func annsService(name string) command.ServiceRef { return command.ServiceRef{Name: name, By: "ann"} }

func reportOfService(j *model.Job, idleMS int64) model.ServiceReport {
	return model.ServiceReport{JobRef: ref(j), Listener: "127.0.0.1:20001", IdleMS: idleMS}
}

// unused is the sweep about jobs of services that have had no request for some time.
func unused(idleMS int64, jobs ...*model.Job) *command.Sweep {
	b := &command.Sweep{EpochMS: hourMS}
	for _, j := range jobs {
		b.Services = append(b.Services, reportOfService(j, idleMS))
	}
	return b
}

// serving sets a service and returns its job, which is ready.
func (l *log) serving(b *command.ServiceSet) *model.Job {
	l.tb.Helper()
	j := l.running(l.ok(b).Jobs[0])
	l.ok(unused(0, j))
	l.wantService(j.Serves.Service, model.ServiceReady)
	return j
}

func (l *log) wantService(name string, state model.ServiceState) *model.Service {
	l.tb.Helper()
	s := l.m.View().Service(name)
	if s == nil || s.State != state {
		l.tb.Fatalf("service %s is %+v, want %s", name, s, state)
	}
	return s
}

func ofBob(s model.JobSpec) model.JobSpec {
	s.Submitter = "bob"
	return s
}

// twoGPUs returns a cluster with one host that runs services.
func twoGPUs(t *testing.T) *log {
	l := began(t)
	r := register("box", "i1", spec("gpu0", 0, "vram", "80G"), spec("gpu1", 0, "vram", "80G"))
	r.Protocol = model.ProtocolServices
	l.ok(r)
	return l
}

func TestAWokenServiceLeavesItsDeviceToAJobThatNeedsSeveral(t *testing.T) {
	l := twoGPUs(t)
	urgent := selecting("vram")
	urgent.Priority = model.MaxPriority
	first, second := l.serving(serviceOf("first", urgent)), l.serving(serviceOf("second", urgent))
	l.advanceMS(hourMS)
	waiting := l.queued(ofBob(gpus(2, 0, 0)))
	l.ok(unused(hourMS, first))
	l.wantService("first", model.ServiceReady) // its device alone is of no use

	l.ok(unused(hourMS, first, second))
	l.many(endedAs(first, model.EndKilled), &command.ServiceWake{Name: "first"})
	l.wantService("first", model.ServiceRestarting)
	l.many(endedAs(second, model.EndKilled), &command.ServiceWake{Name: "second"})
	l.wantJob(waiting.Number, model.JobAssigned)
	l.wantJob(l.wantService("first", model.ServiceStarting).Job, model.JobQueued)
	l.wantJob(l.wantService("second", model.ServiceStarting).Job, model.JobQueued)
}

func TestIdleGPUsMakeAServiceSleepTogetherWithAnUnusedOne(t *testing.T) {
	l := twoGPUs(t)
	l.ok(configured("idle_after_ms", 10*minuteMS))
	never := serviceOf("idle", selecting("vram"))
	never.Spec.Serves.YieldAfterMS = 0
	idle, other := l.serving(never), l.serving(serviceOf("unused", selecting("vram")))
	l.queued(ofBob(gpus(2, 0, 0)))
	for range 2 { // the first one notifies
		l.advanceMS(hourMS)
		v, b := l.m.View(), unused(hourMS, idle, other)
		b.Idle, b.Services = v.IdleAndUnusedReports([]model.IdleJob{{JobRef: ref(idle), IdleMS: hourMS}}, b.Services, v.UptimeMS()+hourMS, true)
		l.ok(b)
	}
	l.wantService("idle", model.ServiceSleeping)
	l.wantService("unused", model.ServiceSleeping)
}

func TestAWaitingJobLearnsOfTheServiceThatYields(t *testing.T) {
	l := twoGPUs(t)
	never := serviceOf("stays", pinned("box:gpu0"))
	never.Spec.Serves.YieldAfterMS = 0
	l.serving(never)
	l.serving(serviceOf("llm", pinned("box:gpu1")))
	waiting := l.queued(ofBob(selecting("vram")))
	reasons := l.m.View().WaitingAt(waiting.Number, 0)
	if len(reasons) != 1 || !strings.Contains(reasons[0].Message, "box:gpu1") || !strings.Contains(reasons[0].Message, "service llm") {
		t.Errorf("reasons %+v, want one that names box:gpu1 and its service", reasons)
	}
}

func TestNoServiceSleepsInTheHoldoff(t *testing.T) {
	l := workHosts(t, "box")
	j := l.serving(serviceOf("llm", selecting("vram")))
	l.advanceMS(hourMS)
	l.queued(ofBob(selecting("vram")))
	l.lead()
	l.ok(unused(hourMS, j))
	l.wantService("llm", model.ServiceReady)
	l.advanceMS(minuteMS)
	l.ok(unused(hourMS, j))
	l.wantService("llm", model.ServiceSleeping)

	l.ok(&command.JobKill{Job: j.Number, By: "ann"}) // although it is already ending
	l.ok(&command.ServiceWake{Name: "llm"})
	l.wantService("llm", model.ServiceStopped)
}

func TestAServiceIsNotReplacedWhileManyHostsAreSilent(t *testing.T) {
	hosts := []string{"a", "b", "c", "d", "e"}
	l := workHosts(t, hosts...)
	j := l.serving(serviceOf("llm", pinned("a:gpu0")))
	l.advanceMS(2 * minuteMS)
	b := &command.Sweep{EpochMS: hourMS}
	for _, host := range hosts[:4] {
		b.Silent = append(b.Silent, command.AgentSilence{Host: host, Instance: "i1", SilenceMS: 2 * minuteMS, DetachedMS: 2 * minuteMS})
	}
	l.ok(b)
	if l.job(j.Number).KillRequested || l.m.View().ReplaceDue("a", hourMS, 2*minuteMS) {
		t.Fatal("the job is replaced")
	}
	b.Silent, b.Contacts = b.Silent[:1], []command.AgentContact{{Host: "b", Instance: "i1"}}
	l.ok(b)
	if s := l.wantService("llm", model.ServiceStarting); s.Job == j.Number || l.m.View().ReplaceDue("a", hourMS, 2*minuteMS) {
		t.Errorf("it is not replaced exactly once: %+v", s)
	}
}

func TestARestartIsNotLostToAFullQueue(t *testing.T) {
	l := workHosts(t, "box")
	j := l.serving(serviceOf("llm", selecting("vram")))
	l.ok(configured("max_queued", 1))
	for l.one(submit(selecting("vram"))).Code == command.OK {
	}
	l.refused(command.QueueFull, serviceOf("other", selecting("vram")))
	l.ok(configured("max_queued", 1))
	l.ok(exited(j, "i1", 1))
	l.failStart()
	for l.one(submit(selecting("vram"))).Code == command.OK {
	}
	atMS, _ := l.m.View().SweepAtMS()
	l.advanceMS(atMS - l.m.View().UptimeMS())
	l.ok(&command.Sweep{})
	l.wantJob(l.wantService("llm", model.ServiceStarting).Job, model.JobQueued)
}

func TestThePauseOfAServiceIsShortAgainAfterItHasServed(t *testing.T) {
	l := workHosts(t, "box")
	l.ok(serviceOf("llm", selecting("vram")))
	pauseAfter := func(servedMS int64) int64 {
		j := l.running(l.job(l.wantService("llm", model.ServiceStarting).Job))
		l.ok(unused(0, j))
		l.advanceMS(servedMS)
		l.ok(exited(j, "i1", 1))
		if l.m.View().Service("llm").State == model.ServiceStarting {
			return 0
		}
		s := l.wantService("llm", model.ServiceRestarting)
		l.advanceMS(s.RestartAtMS - s.SinceMS)
		l.ok(&command.Sweep{})
		return (s.RestartAtMS - s.SinceMS) / secondMS
	}
	var got []int64
	for range 11 {
		got = append(got, pauseAfter(secondMS))
	}
	got = append(got, pauseAfter(steadyMS))
	if want := []int64{0, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 0}; !slices.Equal(got, want) {
		t.Errorf("the pauses are %v, want %v", got, want)
	}
}

func TestAPreemptedServiceGetsANewJob(t *testing.T) {
	l := workHosts(t, "box")
	l.ok(configured("preempt_after_ms", 0))
	b := serviceOf("llm", selecting("vram"))
	b.Spec.Preemptible = true
	l.refused(command.BadRequest, b)
	b.Spec.Serves.YieldAfterMS = 0
	j := l.serving(b)
	waiting := l.queued(ofBob(selecting("vram")))
	next := l.wantService("llm", model.ServiceStarting).Job
	l.ok(afterSignal(j, 0))
	l.wantEnd(j, model.JobKilled, model.EndPreempted, "preempted for "+waiting.ID())
	l.wantJob(waiting.Number, model.JobAssigned)
	l.wantJob(next, model.JobQueued)
}

func TestFilesSecretsAndSourcesStayAsLongAsTheService(t *testing.T) {
	l := workHosts(t, "box")
	source := l.run(l.queued(synced()))
	b := serviceOf("llm", withBundle(selecting("vram"), "2"))
	b.Spec.From = []model.Dependency{{Job: source.Number}}
	b.Spec.Env, b.Spec.Secrets = map[string]string{"KEY": "a long value"}, []string{"KEY"}
	l.ok(b)
	l.ok(exited(source, "i1", 0))
	l.ok(stored(l.job(source.Number), "1"))
	first := l.run(l.job(l.wantService("llm", model.ServiceStarting).Job))
	l.ok(&command.ServiceStop{ServiceRef: annsService("llm")})
	l.ok(endedAs(first, model.EndKilled))
	l.ok(configured("max_finished", 0))
	needed := func() (digits string) {
		l.ok(&command.JobPrune{Limit: 10})
		for _, b := range l.m.View().NeededBundles() {
			digits += b.ID[:1]
		}
		return digits
	}
	if got := needed(); got != "21" || l.job(first.Number) != nil {
		t.Fatalf("the bundles %q are needed, and the first job is %+v", got, l.job(first.Number))
	}

	next := l.ok(&command.ServiceStart{ServiceRef: annsService("llm")}).Jobs[0]
	layers := l.m.View().Layers(next)
	if next.Env["KEY"] == "" || !next.NoResults || len(layers) != 1 || layers[0].Source != source.ID() || needed() != "21" {
		t.Errorf("the next job is %+v with %+v", next, layers)
	}
	l.ok(&command.ServiceRemove{ServiceRef: annsService("llm")})
	l.ok(endedAs(next, model.EndKilled))
	if got := needed(); got != "" || l.job(source.Number) != nil || strings.Contains(string(contents(t, l.m)), "a long value") {
		t.Errorf("the bundles %q are needed, or the source or the secret is left", got)
	}
}

func TestAServiceFailsIfItCanNeverStart(t *testing.T) {
	l := workHosts(t, "box", "far")
	source := l.run(l.queued(withBundle(pinned("box:gpu0"), "0")))
	b := serviceOf("reads", selecting("vram"))
	b.Spec.From = []model.Dependency{{Job: source.Number}}
	l.ok(b)
	l.ok(exited(source, "i1", 1))
	l.wantService("reads", model.ServiceFailed)

	j := l.serving(serviceOf("pinned", pinned("far:gpu0")))
	l.ok(exited(j, "i1", 1))
	l.ok(exited(l.job(j.Number+1), "i1", 1))
	l.ok(&command.DeviceRetire{Device: "far:gpu0"})
	l.advanceMS(minuteMS)
	l.ok(&command.Sweep{})
	l.wantService("pinned", model.ServiceFailed)
	l.refused(command.UnknownDevice, &command.ServiceStart{ServiceRef: annsService("pinned")})
}

func TestAUserHasALimitedNumberOfServices(t *testing.T) {
	l := workHosts(t, "box")
	for i := range model.MaxServicesOfUser {
		l.ok(serviceOf(fmt.Sprint("s", i), selecting("vram")))
	}
	l.refused(command.LimitExceeded, serviceOf("more", selecting("vram")))
	l.ok(serviceOf("s0", selecting("vram")))
	l.ok(serviceOf("more", ofBob(selecting("vram"))))

	otherToken := serviceOf("s0", selecting("vram"))
	otherToken.Identity = "another"
	l.refused(command.NotJobOwner, otherToken)
	l.refused(command.BadRequest, submit(serviceOf("s0", selecting("vram")).Spec))
}

func TestARepeatedRequestSetsAServiceOnce(t *testing.T) {
	l := workHosts(t, "box")
	raw := encode(t, command.Request{Scope: "ann", ID: "r1"}, serviceOf("llm", selecting("vram")))
	first, second := l.apply(raw)[0], l.apply(raw)[0]
	if !second.Repeat || second.Service == nil || second.Service.Job != first.Jobs[0].Number {
		t.Errorf("the second result is %+v", second)
	}
}

func TestAfterARestoreOnlyServicesWithARunningJobContinue(t *testing.T) {
	l := workHosts(t, "a", "b", "c")
	runs, ended := l.serving(serviceOf("runs", pinned("a:gpu0"))), l.serving(serviceOf("ended", pinned("b:gpu0")))
	l.ok(serviceOf("queued", pinned("a:gpu0")))
	l.ok(exited(l.ok(serviceOf("restarts", pinned("c:gpu0"))).Jobs[0], "i1", 1))
	backup := l.backup()
	later := l.serving(serviceOf("later", pinned("c:gpu0")))

	for _, queue := range []bool{false, true} {
		next := l.elsewhere(backup, queue)
		next.wantService("queued", model.ServiceStopped)
		next.wantService("restarts", model.ServiceStopped)
		for _, j := range []*model.Job{runs, ended, later} {
			r := register(j.Host, "i1", model.DeviceSpec{Name: "gpu0", Begun: j.Lease})
			r.Protocol, r.Jobs = model.ProtocolServices, []model.JobRef{ref(j)}
			next.ok(r)
		}
		next.ok(exited(ended, "i1", 143))
		next.wantService("ended", model.ServiceStopped)

		next.advanceMS(minuteMS)
		b := unused(0, runs, later)
		b.Services = next.m.View().ReadyReports(b.Services, true)
		next.ok(b)
		if !next.job(later.Number).KillRequested {
			t.Error("the job of a service that the table does not have keeps its device")
		}
		next.ok(exited(runs, "i1", 1))
		next.wantJob(next.wantService("runs", model.ServiceStarting).Job, model.JobAssigned)
	}
}

func TestTheRoleCallerNeedsItsFeatureLevel(t *testing.T) {
	l, b := beganAt(t, command.LevelServices-1), &command.TokenCreate{Hash: secretHash("s"), Name: "app", Role: model.RoleCaller}
	l.refused(command.FeatureRefused, b)
	l.raiseTo(featureLevel)
	l.ok(b)
}

// The reason is part of the digest, so it keeps the wording with which older logs were applied.
func TestAServiceWithoutItsSourceStoresAnUnchangedReason(t *testing.T) {
	l := twoGPUs(t)
	l.serving(serviceOf("chat", gpus(1, 0, 0)))
	tx := &txn{View: l.m.View()}
	for parent, want := range map[model.Dependency]string{
		{Job: 99}:             "cannot wait for j-99: no such job or array; see: rc jobs",
		{Job: 1, Array: true}: "cannot wait for a-1: no such array; for the job, use j-1",
	} {
		if got := tx.acceptAfter(&model.JobSpec{After: []model.Dependency{parent}}).storedReason(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
