package main

import (
	"fmt"
	"testing"
)

func TestDrillsBreakNoLaw(t *testing.T) {
	t.Parallel()
	bin := build(t, "-tags", "defect")
	for seed, do := range []drill{missAttempt, restoreAttempts, restoreAttempts, restoreAttempts, restoreAttempts} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			h := runIn(t, bin, options{Seed: uint64(seed), Scenario: &scenario{drill: do}})
			if found := h.Check(); len(found) > 0 || len(h.Attempts)+len(h.Restored) == 0 {
				t.Errorf("%d outputs and %d restored jobs, violations: %+v", len(h.Attempts), len(h.Restored), found)
			}
		})
	}
}
