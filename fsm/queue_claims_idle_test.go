package fsm

import (
	"fmt"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// wantUndisturbed checks that jobs have neither a signal nor a claim on their devices.
func (l *log) wantUndisturbed(jobs ...*model.Job) {
	l.tb.Helper()
	for _, j := range jobs {
		if is := l.job(j.Number); is.KillRequested || l.m.View().PreemptedFor(is) != nil {
			l.tb.Errorf("job %d is preempted", j.Number)
		}
	}
}

func TestNoJobIsPreemptedBesideIdleDevices(t *testing.T) {
	hold := gpus(1, 0, hourS)
	hold.Kind, hold.Command = model.KindHold, nil
	for name, tt := range map[string]struct {
		spec model.JobSpec
		want string // the devices of its first rank
	}{
		"job":           {gpus(1, 0, 0), "b:g0"},
		"hold":          {hold, "b:g0"},
		"several GPUs":  {gpus(2, 0, 0), "b:g0,b:g1"},
		"several hosts": {gpus(2, 2, 0), "b:g0,b:g1"},
	} {
		t.Run(name, func(t *testing.T) {
			l := began(t)
			l.addCards("a", "80G", "80G")
			l.addCards("b", "80G", "80G", "80G")
			l.addCards("c", "80G", "80G", "80G")
			background := l.occupy("a:g0", "a:g1")
			v := l.m.View()
			if e, _ := v.Explain(tt.spec, v.NowMS()); e.Start.AtMS != v.NowMS() || len(e.Reasons) > 0 {
				t.Errorf("it is expected at %+v because of %+v, want now", e.Start, e.Reasons)
			}
			l.wantOn(l.queued(tt.spec), tt.want)
			l.wantUndisturbed(background...)
		})
	}
}

func TestAJobPreemptsRatherThanTakeADeviceThatComesLast(t *testing.T) {
	for name, spoil := range map[string]func(*log){
		"small": func(l *log) { l.addCards("b", "4G") },
		"used outside": func(l *log) {
			l.addCards("b", "80G")
			l.ok(&command.LabelsReplace{Host: "b", Instance: "i1", Source: model.Detected, Sets: []model.DeviceLabels{{Name: "g0", Labels: kvs(model.UsedOutsideLabel, "python")}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := began(t)
			l.addCards("a", "80G")
			spoil(l)
			l.occupy("a:g0")
			l.wantClaim(l.queued(gpus(1, 0, 0)), "a:g0")
		})
	}
}

func TestADeviceThatComesLastIsAsGoodAsAnotherOne(t *testing.T) {
	l := began(t)
	l.addCards("a", "4G")
	l.addCards("b", "4G", "4G")
	background := l.occupy("a:g0")
	l.wantOn(l.queued(gpus(1, 0, 0)), "b:g0")
	l.wantUndisturbed(background...)
}

func TestAClaimantTakesADeviceThatBecomesFreeLater(t *testing.T) {
	for _, protectedMS := range []int64{0, hourMS} {
		l := began(t)
		l.ok(configured("preempt_after_ms", protectedMS))
		l.addCards("a", "24G")
		l.addCards("b", "80G")
		background := l.occupy("a:g0")[0]
		short := l.running(l.queued(forS(pinned("b:g0"), 10)))
		j := l.queued(gpus(1, 0, 0))
		l.wantClaim(j, "a:g0")
		if want := l.m.View().NowMS() + occupationMS(short); l.expectedStart(j) != want {
			t.Errorf("it is expected at %d, want %d, when the short job has ended", l.expectedStart(j), want)
		}
		l.ok(exited(short, "i1", 0))
		l.wantOn(j, "b:g0")
		if signalled := l.job(background.Number).KillRequested; signalled != (protectedMS == 0) {
			t.Errorf("with %d protected ms, the victim is signalled: %v", protectedMS, signalled)
		}
	}
}

func TestQueuedBackgroundWorkGetsIdleDevicesBeforeAClaimant(t *testing.T) {
	l := began(t)
	l.addCards("a", "24G")
	l.addCards("b", "80G")
	l.occupy("a:g0")
	jobs := l.ok(submit(gpus(1, 0, 0), inBackground(gpus(1, 0, 0)))).Jobs
	l.wantClaim(jobs[0], "a:g0")
	l.wantOn(jobs[1], "b:g0")
}

func TestAClaimantLeavesReservedDevicesAlone(t *testing.T) {
	l := began(t)
	l.addCards("a", "80G")
	l.addCards("b", "80G", "80G")
	l.occupy("a:g0")
	l.running(l.queued(forS(pinned("b:g0"), hourS)))
	l.wantPromise(l.queued(gpus(2, 0, 0)))
	l.wantClaim(l.queued(gpus(1, 0, 0)), "a:g0")
}

func TestBelowItsLevelAJobPreemptsBesideIdleDevices(t *testing.T) {
	l := beganAt(t, levelTakeIdle-1)
	l.addCards("a", "80G")
	l.addCards("b", "80G", "80G")
	background := l.occupy("a:g0")
	j := l.queued(gpus(1, 0, 0))
	l.wantClaim(j, "a:g0")
	l.raiseTo(levelTakeIdle)
	l.wantOn(j, "b:g0")
	l.wantUndisturbed(background...)
}

func TestOnlyANewClusterHasNoProtectedMinutes(t *testing.T) {
	fresh := began(t)
	fresh.addCards("a", "80G")
	victim := fresh.occupy("a:g0")[0]
	fresh.queued(gpus(1, 0, 0))
	if !fresh.job(victim.Number).KillRequested || SettingDefault("preempt_after_ms") != 0 {
		t.Errorf("a new cluster protects a job for %d ms", fresh.m.View().Settings().PreemptAfter())
	}

	upgraded := beganAt(t, levelUnprotected-1)
	upgraded.raiseTo(levelUnprotected)
	if got := upgraded.m.View().Settings().PreemptAfter(); got != 10*minuteMS {
		t.Errorf("an upgraded cluster protects a job for %d ms, want 10 minutes", got)
	}
}

func TestAMemberTakesAnIdleCommonDeviceWithinTheLimit(t *testing.T) {
	prepare := func(limit int64) (*log, []*model.Job) {
		l := withLimit(t, limit, "common", "own")
		l.ok(vision("own"))
		guests := l.running(l.queued(inBackground(firstGPUsOf("own", 4))))
		return l, []*model.Job{guests}
	}
	l, guests := prepare(1)
	l.wantOn(l.submitted(gpus(1, 0, 0)), "common:g0")
	l.wantUndisturbed(guests...)
	l.wantClaim(l.submitted(gpus(1, 0, 0)), "own:g0")

	// The room under the limit is for an earlier job that waits for more of it.
	l, _ = prepare(2)
	l.wantOn(l.submitted(firstGPUsOf("common", 1)), "common:g0")
	earlier := l.submitted(firstGPUsOf("common", 2))
	later := l.submitted(gpus(1, 0, 0))
	l.wantClaim(later, "own:g0")
	l.ok(&command.JobKill{Job: earlier.Number, By: "root", Admin: true})
	l.wantOn(later, "common:g1")
}

// firstGPUsOf returns a job that names the first GPUs of a host.
func firstGPUsOf(host string, n uint32) model.JobSpec {
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprint(host, ":g", i))
	}
	s := pinned(strings.Join(ids, ","))
	s.Count = n
	return s
}

func TestAWokenServiceTakesAnIdleDevice(t *testing.T) {
	l := withLimit(t, 8, "a", "b")
	served := l.serving(serviceOf("llm", gpus(4, 0, 0)))
	background := l.occupy("b:g0")
	l.advanceMS(hourMS)
	waiting := l.queued(ofBob(firstGPUsOf("a", 4)))
	l.ok(unused(hourMS, served))
	l.ok(endedAs(served, model.EndKilled))
	l.finish(waiting)
	larger := withGPUs("c", 8)
	larger.Protocol = model.ProtocolServices
	l.ok(larger)
	l.ok(&command.HostDrain{Host: "a"})
	l.ok(&command.ServiceWake{Name: "llm"})
	l.wantOn(l.job(l.wantService("llm", model.ServiceStarting).Job), "c:g0,c:g1,c:g2,c:g3")
	l.wantUndisturbed(background...)
}
