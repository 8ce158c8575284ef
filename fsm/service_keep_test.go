package fsm

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// llm returns the command for a service of ann that never yields.
func llm(s model.JobSpec) *command.ServiceSet {
	b := serviceOf("llm", s)
	b.Spec.Serves.YieldAfterMS = 0
	return b
}

// llmJob returns the newest job of that service.
func (l *log) llmJob(state model.JobState) *model.Job {
	l.tb.Helper()
	return l.wantJob(l.m.View().Service("llm").Job, state)
}

// crashAfter lets the assigned job of the service load and then serve for some time, and exit.
func (l *log) crashAfter(loadMS, readyMS int64) {
	l.tb.Helper()
	j := l.running(l.llmJob(model.JobAssigned))
	l.advanceMS(loadMS)
	l.ok(unused(0, j))
	l.advanceMS(readyMS)
	l.ok(exited(j, "i1", 1))
}

// failStart lets the assigned job of the service exit before it is ready.
func (l *log) failStart() {
	l.tb.Helper()
	l.ok(exited(l.running(l.llmJob(model.JobAssigned)), "i1", 2))
}

// endPause lets the pause of the service pass, and returns its length.
func (l *log) endPause() (ms int64) {
	l.tb.Helper()
	s := l.wantService("llm", model.ServiceRestarting)
	l.advanceMS(s.RestartAtMS - s.SinceMS)
	l.ok(&command.Sweep{})
	l.endKilled()
	return s.RestartAtMS - s.SinceMS
}

// endKilled reports the end of all jobs that are being killed.
func (l *log) endKilled() {
	l.tb.Helper()
	for _, j := range l.m.View().Active() {
		if j.KillRequested {
			l.ok(endedAs(j, model.EndKilled))
		}
	}
}

func (l *log) serviceHost(host string) {
	r := register(host, "i1", spec("gpu0", 0, "vram", "80G"), spec("gpu1", 0, "vram", "80G"))
	r.Protocol = model.ProtocolServices
	l.ok(r)
}

func TestACrashKeepsTheDevicesAndACrashLoopDoesNot(t *testing.T) {
	l := workHosts(t, "box")
	l.ok(llm(selecting("vram")))
	waiting := l.queued(ofBob(selecting("vram")))
	l.crashAfter(0, secondMS)
	l.crashAfter(0, steadyMS)
	l.crashAfter(0, secondMS)
	l.wantJob(waiting.Number, model.JobQueued)

	l.crashAfter(steadyMS, secondMS) // loading is no readiness
	l.wantJob(waiting.Number, model.JobAssigned)
	l.endPause()
	l.llmJob(model.JobQueued)
}

func TestARestartOfAServiceDelaysNoPromisedStart(t *testing.T) {
	l := twoGPUs(t)
	first := l.serving(llm(gpus(1, 0, 3600)))
	large := l.queued(ofBob(gpus(2, 0, 60)))
	promisedMS := l.expectedStart(large)
	inTime := func() {
		t.Helper()
		l.wantPromise(large)
		if gotMS := l.expectedStart(large); gotMS == 0 || gotMS > promisedMS {
			t.Fatalf("the start has moved from %d to %d", promisedMS, gotMS)
		}
	}
	l.advanceMS(20 * minuteMS)
	l.ok(exited(first, "i1", 1))
	inTime()
	l.running(l.llmJob(model.JobAssigned))
	l.advanceMS(20 * minuteMS)
	for range 2 { // the second one passes the claim on
		l.ok(llm(gpus(1, 0, 0)))
		inTime()
	}
	l.endKilled()
	last := l.running(l.llmJob(model.JobAssigned))
	inTime()
	if last.MaxRuntimeS != 1200 {
		t.Errorf("its limit is %d s, want the remaining 1200", last.MaxRuntimeS)
	}
	l.ok(unused(0, last))
	l.advanceMS(20 * minuteMS)
	l.ok(endedAs(last, model.EndTimedOut))
	l.wantJob(large.Number, model.JobAssigned)
	if next := l.llmJob(model.JobQueued); next.MaxRuntimeS != 0 {
		t.Errorf("the next job has the limit %d s", next.MaxRuntimeS)
	}
}

func TestASetKeepsOnlyDevicesThatFit(t *testing.T) {
	background := gpus(1, 0, 0)
	background.Preemptible = true
	drained := func(l *log) {
		l.queued(ofBob(pinned("box:gpu1")))
		l.ok(&command.HostDrain{Host: "box"})
	}
	silenced := func(l *log) {
		l.advanceMS(40 * secondMS)
		l.ok(silent("box", "i1", 40*secondMS))
	}
	for name, tt := range map[string]struct {
		old, next model.JobSpec
		before    func(*log)
		claim     string
	}{
		"another selector": {old: gpus(1, 0, 0), next: selecting("vram>=40G"), claim: "box:gpu0"},
		"fewer devices":    {old: gpus(2, 0, 0), next: pinned("box:gpu1"), claim: "box:gpu1"},
		"more devices":     {old: gpus(1, 0, 0), next: gpus(2, 0, 0)},
		"another device":   {old: gpus(1, 0, 0), next: pinned("box:gpu1")},
		"was preemptible":  {old: background, next: gpus(1, 0, 0)},
		"is preemptible":   {old: gpus(1, 0, 0), next: background},
		"drained":          {old: gpus(1, 0, 0), next: gpus(1, 0, 0), before: drained},
		"silent":           {old: gpus(1, 0, 0), next: gpus(1, 0, 0), before: silenced},
	} {
		t.Run(name, func(t *testing.T) {
			l := twoGPUs(t)
			l.serving(llm(tt.old))
			if tt.before != nil {
				tt.before(l)
			}
			j := l.ok(llm(tt.next)).Jobs[0]
			if kept := j.Takeover != nil; kept != (tt.claim != "") || (kept && strings.Join(j.Claim, ",") != tt.claim) {
				t.Errorf("it takes over %v (%t), want %q", j.Claim, kept, tt.claim)
			}
		})
	}
}

// mistyped returns a cluster whose ready service was replaced by one that has failed, and a job that waits.
func mistyped(t *testing.T) (*log, *model.Job) {
	l := workHosts(t, "box")
	l.serving(llm(selecting("vram")))
	waiting := l.queued(ofBob(selecting("vram")))
	l.ok(llm(selecting("vram")))
	l.endKilled()
	l.failStart()
	for range model.MaxFailedStarts - 1 {
		l.endPause()
		l.failStart()
	}
	hold := l.m.View().HoldOf(l.wantService("llm", model.ServiceFailed))
	if hold == nil || hold.MaxRuntimeS != 300-15 {
		t.Fatalf("the hold is %+v, want one for the rest of five minutes", hold)
	}
	return l, l.wantJob(waiting.Number, model.JobQueued)
}

func TestAMistypedSetKeepsTheDevicesForFiveMinutes(t *testing.T) {
	t.Run("corrected", func(t *testing.T) {
		l, waiting := mistyped(t)
		l.ok(llm(selecting("vram")))
		l.endKilled()
		l.crashAfter(0, secondMS)
		l.failStart() // of a specification that was ready
		l.wantJob(waiting.Number, model.JobAssigned)
	})
	t.Run("mistyped again", func(t *testing.T) {
		l, waiting := mistyped(t)
		l.advanceMS(4 * minuteMS)
		l.ok(llm(selecting("vram")))
		l.endKilled()
		l.failStart()
		l.endPause()
		l.advanceMS(minuteMS)
		l.failStart()
		l.wantJob(waiting.Number, model.JobAssigned)
	})
	t.Run("extended", func(t *testing.T) {
		l, _ := mistyped(t)
		hold := l.running(l.m.View().HoldOf(l.m.View().Service("llm")))
		l.refused(command.NotExtendable, extend(hold, 600))
	})
	t.Run("drained", func(t *testing.T) {
		l, _ := mistyped(t)
		l.ok(&command.HostDrain{Host: "box"})
		if hold := l.m.View().HoldOf(l.m.View().Service("llm")); hold != nil {
			t.Errorf("%s keeps the devices of a drained host", hold.ID())
		}
	})
	t.Run("removed", func(t *testing.T) {
		l, waiting := mistyped(t)
		l.ok(&command.ServiceRemove{ServiceRef: annsService("llm")})
		l.endKilled()
		l.wantJob(waiting.Number, model.JobAssigned)
	})
}

func TestAServiceThatWasReadyFailsOnlyAfterADay(t *testing.T) {
	l := workHosts(t, "box")
	l.ok(llm(selecting("vram")))
	l.crashAfter(0, hourMS)
	var longestMS, totalMS int64
	for l.failStart(); l.m.View().Service("llm").State != model.ServiceFailed && totalMS < 2*dayMS; l.failStart() {
		pauseMS := l.endPause()
		longestMS, totalMS = max(longestMS, pauseMS), totalMS+pauseMS
	}
	if longestMS != hourMS || totalMS < dayMS || totalMS > dayMS+hourMS {
		t.Errorf("it has failed after %d ms, with pauses of up to %d ms", totalMS, longestMS)
	}
}

func TestNoReservationCountsOnAPermanentService(t *testing.T) {
	l := beganAt(t, command.LevelServices)
	l.serviceHost("box")
	l.serviceHost("far")
	j := l.serving(llm(pinned("box:gpu0")))
	l.queued(pinned("far:gpu0"))
	l.queued(pinned("far:gpu1"))
	large := l.queued(ofBob(gpus(2, 0, 0)))
	wantReserved := func(host string) {
		t.Helper()
		if r := l.m.View().reservation; r == nil || !slices.Contains(r.Devices, host+":gpu0") {
			t.Fatalf("the reservation is %+v, want %s", r, host)
		}
	}
	wantReserved("box")
	l.raiseTo(featureLevel)
	wantReserved("far")
	l.ok(exited(j, "i1", 1))
	wantReserved("far")
	l.ok(llm(pinned("box:gpu0")))
	wantReserved("far")
	if why := l.m.View().WaitingAt(large.Number, 0); !strings.Contains(why[0].Message, "service llm") {
		t.Errorf("the reasons %+v do not name the service", why)
	}
	l.ok(serviceOf("llm", pinned("box:gpu0"))) // it yields
	wantReserved("box")
}

func TestAWokenServiceIsFirstAmongTheJobsOfItsOwner(t *testing.T) {
	for _, agingMS := range []int64{0, hourMS} {
		for _, priority := range []int8{0, 3} {
			l := workHosts(t, "box")
			l.ok(configured("aging_ms", agingMS))
			j := l.serving(serviceOf("llm", selecting("vram")))
			member := selecting("vram")
			member.Priority = priority
			first := l.queued(member)
			l.queued(member)
			l.advanceMS(hourMS)
			l.ok(unused(hourMS, j))
			l.ok(&command.ServiceWake{Name: "llm"})
			l.endKilled()
			l.ok(exited(l.wantJob(first.Number, model.JobAssigned), "i1", 0))
			l.llmJob(model.JobAssigned)
		}
	}
}

func TestAServiceServesOnADrainedHostUntilItCanOrMustLeave(t *testing.T) {
	// j-1 serves on box, beside j-2. far runs j-3 and j-4.
	finish := func(l *log, number uint64) { l.ok(exited(l.job(number), "i1", 0)) }
	for name, tt := range map[string]struct {
		waiting model.JobSpec
		then    func(*log)
		want    model.JobState // of the newest job
	}{
		"a device is free":       {gpus(1, 0, 0), func(l *log) { finish(l, 3) }, model.JobAssigned},
		"it is reserved":         {gpus(2, 0, 0), func(l *log) { finish(l, 3); finish(l, 4) }, model.JobRunning},
		"only services are left": {gpus(1, 0, 0), func(l *log) { finish(l, 2) }, model.JobQueued},
		"the deadline": {gpus(1, 0, 0), func(l *log) {
			l.advanceMS(hourMS)
			l.ok(&command.Sweep{})
		}, model.JobQueued},
		"the drain has ended": {gpus(1, 0, 0), func(l *log) {
			l.ok(&command.HostDrain{Host: "box", Off: true})
			finish(l, 3)
		}, model.JobRunning},
	} {
		t.Run(name, func(t *testing.T) {
			l := twoGPUs(t)
			l.serving(llm(selecting("vram")))
			l.queued(ofBob(selecting("vram")))
			l.serviceHost("far")
			l.queued(ofBob(selecting("vram")))
			l.queued(ofBob(selecting("vram")))
			l.queued(ofBob(tt.waiting))
			l.ok(&command.HostDrain{Host: "box"})
			l.ok(&command.HostDrain{Host: "box", DeadlineMS: new(int64(hourMS))})
			l.wantService("llm", model.ServiceReady)
			tt.then(l)
			l.llmJob(tt.want)
		})
	}
}
