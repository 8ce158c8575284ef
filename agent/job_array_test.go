package agent

import (
	"fmt"
	"testing"

	"rcd/agent/shim"
	"rcd/wire"
)

func TestAJobInsideAMemberOfAnArrayHasItsValues(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	member := order(wire.OrderStart, 1, 1, "sleep", "600")
	member.Start.Env = map[string]string{"RC_EACH_LR": "1e-4", "RC_ARRAY_INDEX": "7", "RC_ARRAY_ID": "a-1"}
	a.start1(t, member)
	a.start1(t, insideOrder(wire.OrderStart, 2, "sleep", "600"))
	for job, want := range map[uint64]string{1: "1e-4 7 a-1", 2: "1e-4 7 j-2"} {
		spec, err := shim.Load(a.dirOf(key{job, 1}))
		if got := fmt.Sprint(spec.Env["RC_EACH_LR"], " ", spec.Env["RC_ARRAY_INDEX"], " ", spec.Env["RC_ARRAY_ID"]); err != nil || got != want {
			t.Errorf("job %d: %q, %v, want %q", job, got, err, want)
		}
	}
}
