package slurm

import (
	"testing"

	"rcd/wire"
)

func TestAJobThatWasCutShortIsCompletedWithAReason(t *testing.T) {
	if state, reason := stateOf(&wire.Job{State: "succeeded", CutShort: true}); state != stateCompleted || reason != "TimeLimit" {
		t.Errorf("the state is %s (%s)", state, reason)
	}
}
