package seed

import "testing"

func TestOnlyTheVariableAndTheStreamChangeTheNumbers(t *testing.T) {
	first := func(variable string, stream uint64) uint64 {
		t.Setenv("RC_SEED", variable)
		return Rand(t, stream).Uint64()
	}
	fixed := first("", 1)
	if again := first("", 1); again != fixed {
		t.Errorf("two runs begin with %d and %d", fixed, again)
	}
	if first("", 2) == fixed {
		t.Error("two streams have the same numbers")
	}
	if first("77", 1) == fixed || Of(t) != 77 {
		t.Error("RC_SEED has no effect")
	}
}
