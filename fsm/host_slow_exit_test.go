package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestADeviceReturnsWhenTheProcessesOfItsJobAreGone(t *testing.T) {
	slow := model.Fault{Detail: "pid 77", Check: model.CheckProcesses}
	gone := model.Proof{SurvivorsChecked: true}
	for name, c := range map[string]struct {
		faults         []model.Fault
		proof          model.Proof
		listed, manual bool
		returns        bool
	}{
		"gone":                 {faults: []model.Fault{slow}, proof: gone, returns: true},
		"found":                {faults: []model.Fault{slow}, proof: model.Proof{SurvivorsChecked: true, SurvivorsFound: true}},
		"not searched":         {faults: []model.Fault{slow}},
		"the job was skipped":  {faults: []model.Fault{slow}, proof: gone, listed: true},
		"require_manual_clear": {faults: []model.Fault{slow}, proof: gone, manual: true},
		"memory on the GPU":    {faults: []model.Fault{slow, {Detail: "900 MiB", Check: model.CheckLeftovers}}, proof: gone},
	} {
		t.Run(name, func(t *testing.T) {
			l := box(t)
			j := l.queued(pinned("box:gpu1"))
			end := exited(j, "i1", 0)
			end.Faults = c.faults
			l.ok(end)
			proof := &command.Recover{Host: "box", Instance: "i1", Proof: c.proof, RequireManualClear: c.manual}
			if c.listed {
				proof.Jobs = []model.JobRef{ref(j)}
			}
			if v := l.m.View(); !v.ProofWanted("box") || (c.returns && !v.ProofHelps(proof)) {
				t.Error("the leader would not request the proof, or not propose it")
			}
			l.ok(proof)
			if d := l.m.View().Device("box:gpu1"); (d.State == model.DeviceReady) != c.returns {
				t.Errorf("the device is %s", d.State)
			}
		})
	}
}
