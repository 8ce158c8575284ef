package agent

import (
	"context"
	"path/filepath"
	"testing"

	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// endsUnseen runs a job on gpu0 that ends while no agent is running, and then calls then. The next
// agent has verify scripts that find a fault.
func endsUnseen(t *testing.T, then func(a *agent)) (next *agent) {
	t.Helper()
	config, dir, notes := verifying(t)
	a := newTestAgent(t, config)
	a.Order(context.Background(), order(wire.OrderStart, 1, 10, sh("until [ -e "+filepath.Join(notes, "go")+" ]; do sleep 0.01; done")...))
	await.True(t, "running", func() bool { p, _ := a.phase(key{1, 10}); return p == wire.PhaseRunning })
	then(a)
	a.close(a.stop)
	executableFile(t, filepath.Join(notes, "go"), "")
	await.True(t, "ended", func() bool {
		all, err := shims(a.config.DataDir)
		_, there := all[a.dirOf(key{1, 10})]
		return err == nil && !there
	})
	executableFile(t, filepath.Join(dir, "10-memory"), "exit 1")
	return newTestAgent(t, config)
}

func TestVerifyScriptsRunDespiteALeaseThatNeverArrived(t *testing.T) {
	next := endsUnseen(t, func(a *agent) {
		a.Order(context.Background(), order(wire.OrderKill, 2, 15, "true"))
		a.awaitOutcome(t, key{2, 15})
	})
	if o := next.awaitOutcome(t, key{1, 10}); model.Details(o.Faults) != "verify failed: 10-memory: exited 1" || *o.ExitCode != 0 {
		t.Errorf("outcome %+v", o)
	}
}
