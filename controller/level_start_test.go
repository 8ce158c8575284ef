package controller_test

import (
	"testing"

	"rcd/fsm"
)

// Even if a script starts all controllers and agents at once, the cluster must enable all of this
// build's features (reach its feature level) before the first job runs.
func TestANewClusterReachesItsFeatureLevelBeforeTheFirstHostRegisters(t *testing.T) {
	t.Parallel()
	c := start(t)
	if got, want := c.leader().Controller.FeatureLevel(), fsm.New(fsm.Options{}).Knows(); got != want {
		t.Errorf("the host is registered at level %d, want %d", got, want)
	}
}
