package agent

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/agent/devlock"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// wideHold starts hold 1 on both devices of a host.
func (a *agent) wideHold(t *testing.T) {
	t.Helper()
	hold := holdOrder(1)
	hold.Start.Devices = []string{"box:gpu0", "box:gpu1"}
	a.start1(t, hold)
}

// TestTheChecksAfterAHoldIncludeAllItsDevices: also if the last job inside has only some of them. The
// outcome of that job names the faulty device.
func TestTheChecksAfterAHoldIncludeAllItsDevices(t *testing.T) {
	b := newHooked(t, 0, "", "")
	verify, dir, notes := verifying(t)
	b.Verify = verify.Verify
	executableFile(t, filepath.Join(dir, "a"), "echo $RC_DEVICE >> "+notes+"/runs; [ $RC_DEVICE != box:gpu1 ]")
	a := newTestAgent(t, b.Config)
	a.wideHold(t)
	inside := insideOrder(wire.OrderStart, 2, sh("trap 'sleep 0.3; exit' TERM; echo $RC_DEVICE $CUDA_VISIBLE_DEVICES > "+notes+"/sees; while :; do sleep 0.01; done")...)
	a.start1(t, inside)
	await.True(t, "its trap", func() bool { return exists(notes, "sees") && read(t, notes, "sees") != "" })
	if got := read(t, notes, "sees"); got != "box:gpu0 0\n" {
		t.Errorf("a job on one device of the hold sees %q", got)
	}
	a.Order(context.Background(), order(wire.OrderKill, 1, 1))
	a.awaitOutcome(t, key{1, 1})
	a.Acked(wire.OutcomeAck{Job: 1, Lease: 1})
	if o := a.awaitOutcome(t, key{2, 1}); !slices.Equal(o.Faults, []model.Fault{{Device: "gpu1", Detail: "verify failed: a: exited 1", VerifyFailed: true}}) {
		t.Errorf("outcome %+v", o)
	}
	runs := strings.Fields(read(t, notes, "runs"))
	if slices.Sort(runs); !slices.Equal(runs, []string{"box:gpu0", "box:gpu1"}) {
		t.Errorf("checked %v", runs)
	}
	for _, device := range []string{"gpu0", "gpu1"} {
		await.True(t, "released", func() bool {
			return b.ran(device) == "acquire box:"+device+" j-1 ann\nrelease box:"+device+" j-1 ann\n"
		})
	}
}

// TestOnlyTheMissingGPUOfAJobLeavesThePool: the other device can run the next job.
func TestOnlyTheMissingGPUOfAJobLeavesThePool(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	lib := new(fakeLibrary).show(rack("ab"), nil)
	a := newGPUAgent(t, config, lib)
	a.lookAtGPUs(t)
	lib.show(rack("a"), nil)
	a.lookAtGPUs(t)
	ack(a)
	o := order(wire.OrderStart, 1, 1, "true")
	o.Start.Devices = []string{"box:gpu0", "box:gpu1"}
	a.Order(t.Context(), o)
	if o := a.awaitOutcome(t, key{1, 1}); o.End != model.EndStartFailed || len(o.Faults) != 1 || o.Faults[0].Device != "gpu1" || !strings.Contains(o.Faults[0].Detail, "GPU-b of gpu1 is gone") {
		t.Errorf("outcome %+v", o)
	}
}

// TestOnlyTheLockedDeviceOfAJobLeavesThePool: a process that the agent does not know uses it.
func TestOnlyTheLockedDeviceOfAJobLeavesThePool(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	for i := range config.Devices {
		config.Devices[i].Simulated = true
	}
	a := newTestAgent(t, config)
	lock, err := devlock.Devices{Dir: filepath.Join(config.DataDir, deviceLocks), Names: []string{"gpu1"}}.Take(1, "j-9")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	o := order(wire.OrderStart, 2, 2, "true")
	o.Start.Devices = []string{"box:gpu0", "box:gpu1"}
	a.Order(t.Context(), o)
	if o := a.awaitOutcome(t, key{2, 2}); o.End != model.EndStartFailed || len(o.Faults) != 1 || o.Faults[0].Device != "gpu1" || !strings.Contains(o.Faults[0].Detail, "in use by job j-9 under lease 1") {
		t.Errorf("outcome %+v", o)
	}
}
