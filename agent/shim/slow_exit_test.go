package shim

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	poll "rcd/internal/testing/await"
	"rcd/jepsen/slowexit"
	"rcd/model"
)

func TestAProcessThatStaysInTheKernelCausesAFaultWithACheck(t *testing.T) {
	defer func(old time.Duration) { exitWait = old }(exitWait)
	h := start(t, job(t, "echo ready; exec sleep 600"))
	awaitOutput(t, h, 6)
	tree := h.Tree()
	release := slowexit.Hold(t, tree.Root.PID)
	if err := proc.Signal(tree.Root, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if h.stuck(t.Context(), time.Now().Add(-sweepTries*(h.Spec().Grace+sweepTimeout))) {
		t.Error("the agent would kill a shim that waits for the kernel")
	}
	exitWait = 0
	if faults := sweepTree(t.Context(), tree, 0).faults(); len(faults) != 1 || faults[0].Check != model.CheckProcesses {
		t.Errorf("faults %+v, want one with CheckProcesses", faults)
	}
	proven := func() bool {
		check, err := proc.Survivors(nil, "", func(id string) bool { return id == proc.MarkID(h.Mark()) })
		return err == nil && len(check.Found) == 0
	}
	if proven() {
		t.Error("the search for survivors misses the process")
	}
	release()
	poll.True(t, "no survivor", proven)
}
