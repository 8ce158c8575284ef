package slurm

import (
	"errors"
	"testing"
)

func TestSlurmDoesNotStartInTheNetworkOfTheMachine(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // so that no daemon can start if the check is broken
	if _, err := Start(t.Context(), Config{GPUs: 1}); !errors.Is(err, ErrNotIsolated) || !errors.Is(err, ErrNotInstalled) {
		t.Errorf("got %v, want both reasons", err)
	}
}
