package agent

import (
	"testing"

	"rcd/model"
	"rcd/wire"
)

func TestTheRecordOfAConnectionCountsAsATransfer(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	a.start1(t, holdOrder(1))
	for _, c := range []struct {
		job      uint64
		command  []string
		transfer bool
	}{{2, model.ForwardCommand, true}, {3, []string{"echo", "forward"}, false}} {
		a.Order(t.Context(), insideOrder(wire.OrderStart, c.job, c.command...))
		a.awaitOutcome(t, key{c.job, 1})
		if got := (retentionHost{a}).IsCopy(model.JobRef{Job: c.job, Lease: 1}); got != c.transfer {
			t.Errorf("%q counts as a transfer: %v, want %v", c.command, got, c.transfer)
		}
	}
}
