package gpu

import (
	"testing"

	"rcd/agent/probe"
	"rcd/model"
)

func TestARequestForAResetIsReportedRightAfterATransientOne(t *testing.T) {
	onBench(t, "escalation", func(t *testing.T, b *bench) {
		var checked []model.Fault
		b.devices.CheckedFault = func(f model.Fault) error { checked = append(checked, f); return nil }
		b.compare("gpu0", probe.State{Recovery: "a drain", Transient: true})
		if len(checked) != 1 || len(b.faults) != 0 || len(b.Recovered()) != 0 {
			t.Errorf("after a transient request: %v, %v, passed %v", checked, b.faults, b.Recovered())
		}
		b.compare("gpu0", probe.State{Recovery: "a reset"})
		b.compare("gpu0", probe.State{})
		if len(checked) != 1 || len(b.faults) != 1 || len(b.Recovered()) != 1 {
			t.Errorf("after a request for a reset and its end: %v, %v, passed %v", checked, b.faults, b.Recovered())
		}
	})
}
