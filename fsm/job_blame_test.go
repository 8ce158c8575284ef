package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// stoppedBy is the end of a job that its host has stopped, and that has exited with 0.
func stoppedBy(j *model.Job, origin model.Origin) *command.JobFinish {
	b := exited(j, "i1", 0)
	b.End, b.Origin, b.Reason = model.EndKilled, origin, "stopped"
	return b
}

func TestAJobThatItsHostStopsIsRetried(t *testing.T) {
	for origin, attempt := range map[model.Origin]uint32{model.OriginHost: 1, model.OriginDevice: 1, model.OriginAgent: 0, model.OriginUser: 0} {
		l := latest(sets(t))
		j := l.running(l.queued(retried(gpus(1, 0, 60), 1)))
		l.ok(stoppedBy(j, origin))
		if j = l.job(j.Number); j.Attempt != attempt || j.State == model.JobSucceeded {
			t.Errorf("origin %v: attempt %d, %v", origin, j.Attempt, j.State)
		}
	}
}

func TestAJobThatItsUserKillsDuringAShutdownIsNotRetried(t *testing.T) {
	l := latest(sets(t))
	j := l.running(l.queued(retried(gpus(1, 0, 60), 1)))
	l.ok(&command.JobKill{Job: j.Number, Admin: true, By: "root"})
	l.ok(stoppedBy(j, model.OriginHost))
	l.wantJob(j.Number, model.JobKilled)
}

func TestAllRanksReturnWhenOneHostStopsItsJob(t *testing.T) {
	l := latest(fourHosts(t))
	first, second := onTwoHosts(l)
	l.ok(stoppedBy(second, model.OriginHost))
	l.ok(stoppedBy(first, model.OriginUser))
	for _, j := range []*model.Job{first, second} {
		if j = l.wantJob(j.Number, model.JobAssigned); j.Attempt != 1 {
			t.Errorf("%+v", j)
		}
	}
}

func TestAnErrorOfTheHostMakesNoDeviceSuspect(t *testing.T) {
	for origin, suspect := range map[model.Origin]bool{model.OriginHost: false, model.OriginJob: true} {
		l := latest(sets(t))
		for range suspectAfter {
			b := exited(l.running(l.queued(pinned("a:g0"))), "i1", 1)
			b.Origin = origin
			l.ok(b)
		}
		if got := l.device("a:g0").Suspect; (got != "") != suspect {
			t.Errorf("origin %v: suspect %q", origin, got)
		}
	}
}

func TestAFaultWithoutACheckIsKeptWhenTheListIsFull(t *testing.T) {
	l := latest(sets(t))
	l.ok(&command.DeviceFault{Device: "a:g0", Detail: strings.Repeat("x", maxNote), Check: model.CheckLeftovers})
	l.ok(&command.DeviceFault{Device: "a:g0", Detail: "XID 79"})
	l.ok(&command.Recover{
		Host: "a", Instance: "i1", Proof: model.Proof{SurvivorsChecked: true}, Passed: []model.PassedCheck{{Device: "g0", Check: model.CheckLeftovers}},
	})
	l.wantDevice("a:g0", model.DeviceUnhealthy, model.ReasonFault)
}

func TestAJobKeepsWhatItHasUsed(t *testing.T) {
	l := latest(sets(t))
	j := l.running(l.queued(pinned("a:g0")))
	b := exited(j, "i1", 0)
	b.Used = &model.Resources{GPUSamples: 2, GPUPercentSum: 151, PeakGPUBytes: 3 << 30, PeakHostBytes: 1 << 30}
	l.ok(b)
	got := l.job(j.Number).Used
	if got == nil || *got != *b.Used {
		t.Fatalf("used %+v", got)
	}
	if mean, measured := got.MeanGPUPercent(); mean != 76 || !measured {
		t.Errorf("mean %d, measured %v", mean, measured)
	}
}

func TestARetriedJobKeepsTheEndsOfItsLastAttempts(t *testing.T) {
	l := latest(sets(t))
	j := l.queued(retried(gpus(1, 0, 60), model.MaxAttempts+1))
	for range model.MaxAttempts + 1 {
		l.ok(stoppedBy(l.running(l.job(j.Number)), model.OriginDevice))
	}
	earlier := l.job(j.Number).Earlier
	if len(earlier) != model.MaxAttempts {
		t.Fatalf("%+v", earlier)
	}
	if a := earlier[0]; a.Number != 2 || a.Origin != model.OriginDevice || a.EndReason != "stopped" || len(a.Devices) != 1 {
		t.Errorf("the oldest is %+v", a)
	}
}

func TestARepeatedFaultChangesNothingUntilItIsCleared(t *testing.T) {
	l := latest(sets(t))
	b := &command.DeviceFault{Device: "a:g0", Detail: strings.Repeat("x", 2*maxNote), Check: model.CheckDriver}
	for _, step := range []struct {
		body    any
		changes bool
	}{{b, false}, {&command.DeviceClear{Device: "a:g0"}, true}} {
		if l.ok(step.body); l.m.View().FaultChanges(b) != step.changes {
			t.Errorf("after %T: want %v", step.body, step.changes)
		}
	}
}

// An agent that is not root cannot search for processes.
func TestACheckAloneAnswersNoOtherReason(t *testing.T) {
	fault := &command.DeviceFault{Device: "a:g0", Detail: "no driver", Check: model.CheckDriver}
	for name, tt := range map[string]struct {
		steps   []any
		returns bool
	}{
		"only the fault":    {[]any{fault}, true},
		"a lost job first":  {[]any{register("a", "i2", spec("g0", 0)), fault}, false},
		"a lost job second": {[]any{fault, register("a", "i2", spec("g0", 0))}, false},
	} {
		l := latest(sets(t))
		j := l.running(l.queued(pinned("a:g0")))
		for _, step := range tt.steps {
			l.ok(step)
		}
		if tt.returns {
			l.ok(exited(j, "i1", 0))
		}
		proof := &command.Recover{Host: "a", Instance: l.m.View().Agent("a").Instance}
		if proof.Proof.SurvivorsChecked = true; l.m.View().ProofHelps(proof) {
			t.Errorf("%s: a proof without the check helps", name)
		}
		proof.Proof.SurvivorsChecked, proof.Passed = false, []model.PassedCheck{{Device: "g0", Check: model.CheckDriver}}
		helps := l.m.View().ProofHelps(proof)
		if l.ok(proof); helps != tt.returns || l.device("a:g0").Free() != tt.returns {
			t.Errorf("%s: helps %v, %+v", name, helps, l.device("a:g0"))
		}
		proof.Proof.SurvivorsChecked = true
		if l.ok(proof); l.wantDevice("a:g0", model.DeviceReady, model.ReasonNone).NeedsProof {
			t.Errorf("%s: it still needs a proof", name)
		}
	}
}

func TestAJobThatWaitsForACheckNeedsNoAdministrator(t *testing.T) {
	l := latest(sets(t))
	l.ok(&command.DeviceFault{Device: "a:g0", Detail: "no fabric", Check: model.CheckDriver})
	d := l.m.View().waitDevice(candidate{device: l.device("a:g0")}, 0)
	if text := outMessage(&d); !strings.Contains(text, "no fabric") || strings.Contains(text, "administrator") {
		t.Error(text)
	}
}
