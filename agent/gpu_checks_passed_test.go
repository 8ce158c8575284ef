package agent

import (
	"fmt"
	"slices"
	"testing"

	"rcd/internal/testing/await"
	"rcd/model"
)

func TestACheckDoesNotPassBeforeItsFaultIsAcked(t *testing.T) {
	a := newGPUAgent(t, testConfig(dataDir(t), newControl(t)), new(fakeLibrary).show(rack("ab"), nil))
	a.lookAtGPUs(t)
	fault := model.Fault{Device: "gpu0", Detail: "no fabric", Check: model.CheckDriver}
	if err := a.fault(fault); err != nil {
		t.Fatal(err)
	}
	gpu0, gpu1 := model.PassedCheck{Device: "gpu0", Check: model.CheckDriver}, model.PassedCheck{Device: "gpu1", Check: model.CheckDriver}
	if h := a.Hello(); !slices.Equal(h.Faults, []model.Fault{fault}) || slices.Contains(h.Passed, gpu0) || !slices.Contains(h.Passed, gpu1) {
		t.Errorf("before the ack: faults %v, passed %v", h.Faults, h.Passed)
	}
	ack(a)
	if h := a.Hello(); len(h.Faults) != 0 || !slices.Contains(h.Passed, gpu0) {
		t.Errorf("after the ack: faults %v, passed %v", h.Faults, h.Passed)
	}
}

func TestTheLeaderAcksAFaultWithACheck(t *testing.T) {
	c := newControl(t)
	var a *agent
	startAgentWith(t, testConfig(dataDir(t), c), func(d *Deps) { d.shaped = func(made *agent) { a = made } })
	if err := a.fault(model.Fault{Device: "gpu0", Detail: "no fabric", Check: model.CheckDriver}); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the ack", func() bool { return len(a.Faults()) == 0 })
}

// Otherwise the device would return by itself.
func TestFaultsWithACheckLeaveRoomForOneThatNeedsAnOperator(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	var all []model.Fault
	for i := range 20 {
		all = append(all, model.Fault{Device: "gpu0", Detail: fmt.Sprint("driver ", i), Check: model.CheckDriver})
	}
	lost := model.Fault{Device: "gpu0", Detail: "XID 79"}
	if err := a.fault(append(all, lost)...); err != nil {
		t.Fatal(err)
	}
	if got := a.Faults(); !slices.Contains(got, lost) || len(got) > len(all) {
		t.Errorf("faults %v", got)
	}
}
