package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestAFaultWithoutACheckIsKeptWhenTheListIsFull(t *testing.T) {
	l := sets(t)
	l.ok(&command.DeviceFault{Device: "a:g0", Detail: strings.Repeat("x", maxNote), Check: model.CheckLeftovers})
	l.ok(&command.DeviceFault{Device: "a:g0", Detail: "XID 79"})
	l.ok(&command.Recover{
		Host: "a", Instance: "i1", Proof: model.Proof{SurvivorsChecked: true}, Passed: []model.PassedCheck{{Device: "g0", Check: model.CheckLeftovers}},
	})
	l.wantDevice("a:g0", model.DeviceUnhealthy, model.ReasonFault)
}

func TestARepeatedFaultChangesNothingUntilItIsCleared(t *testing.T) {
	l := sets(t)
	b := &command.DeviceFault{Device: "a:g0", Detail: strings.Repeat("x", 2*maxNote), Check: model.CheckDriver}
	for _, step := range []struct {
		body    any
		changes bool
	}{{b, false}, {&command.DeviceClear{Device: "a:g0"}, true}} {
		l.ok(step.body)
		if l.m.View().FaultChanges(b) != step.changes {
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
		l := sets(t)
		j := l.running(l.queued(pinned("a:g0")))
		for _, step := range tt.steps {
			l.ok(step)
		}
		if tt.returns {
			l.ok(exited(j, "i1", 0))
		}
		proof := &command.Recover{Host: "a", Instance: l.m.View().Agent("a").Instance}
		proof.Proof.SurvivorsChecked = true
		if l.m.View().ProofHelps(proof) {
			t.Errorf("%s: a proof without the check helps", name)
		}
		proof.Proof.SurvivorsChecked, proof.Passed = false, []model.PassedCheck{{Device: "g0", Check: model.CheckDriver}}
		helps := l.m.View().ProofHelps(proof)
		l.ok(proof)
		if helps != tt.returns || l.device("a:g0").Free() != tt.returns {
			t.Errorf("%s: helps %v, %+v", name, helps, l.device("a:g0"))
		}
		proof.Proof.SurvivorsChecked = true
		l.ok(proof)
		if l.wantDevice("a:g0", model.DeviceReady, model.ReasonNone).NeedsProof {
			t.Errorf("%s: it still needs a proof", name)
		}
	}
}

func TestAJobThatWaitsForACheckNeedsNoAdministrator(t *testing.T) {
	l := sets(t)
	l.ok(&command.DeviceFault{Device: "a:g0", Detail: "no fabric", Check: model.CheckDriver})
	d := l.m.View().waitDevice(candidate{device: l.device("a:g0")}, 0)
	if text := outMessage(&d); !strings.Contains(text, "no fabric") || strings.Contains(text, "administrator") {
		t.Error(text)
	}
}
