package controller_test

import (
	"testing"

	"rcd/fsm"
)

// Even if a script starts all controllers and agents at once, the first job must already run at
// this build's feature level.
func TestANewClusterReachesItsFeatureLevelBeforeTheFirstHostRegisters(t *testing.T) {
	t.Parallel()
	c := start(t)
	if got, want := c.leader().Controller.FeatureLevel(), fsm.New(fsm.Options{}).Knows(); got != want {
		t.Errorf("the host is registered at level %d, want %d", got, want)
	}
}
