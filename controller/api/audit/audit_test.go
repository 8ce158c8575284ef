package audit

import (
	"testing"

	"rcd/fsm/command"
	"rcd/wire"
)

// TestOldDecisionsBecomeUnknown checks that the number of stored decisions is bounded, and that an
// evicted rejection is never reported as accepted.
func TestOldDecisionsBecomeUnknown(t *testing.T) {
	var d Decisions
	const entries = maxDecisions + 10
	for i := range uint64(entries) {
		d.Applied(i+1, []command.Result{{}, {Code: command.NotFound}})
	}
	unknown := uint64(0)
	for i := range uint64(entries) {
		first, second := About(&d, i+1, 0), About(&d, i+1, 1)
		switch {
		case first == "" && second == "" && unknown == i:
			unknown++
		case first != wire.DecisionAccepted || second != string(command.NotFound):
			t.Fatalf("entry %d: %q and %q", i+1, first, second)
		}
	}
	if unknown == 0 || unknown > entries/4 || len(d.other) > maxDecisions {
		t.Errorf("%d entries have no decision, %d are stored", unknown, len(d.other))
	}
}
