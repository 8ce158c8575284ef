package shim

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/devlock"
	"rcd/agent/proc"
	"rcd/agent/witness"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// onDevice makes a job use gpu0 under a lease.
func onDevice(cfg Config, dir string, lease uint64) Config {
	cfg.Spec.Lease, cfg.Spec.Simulated = lease, &devlock.Devices{Dir: dir, Names: []string{"gpu0"}}
	return cfg
}

func TestAJobDoesNotStartOnADeviceThatAnotherLeaseUses(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "devices")
	wantEnd(t, await(t, start(t, onDevice(job(t, "exit 3"), dir, 1))), model.EndExited, 3, "")
	missing := onDevice(config(t, []string{"no-such-program"}), dir, 2)
	if r := await(t, start(t, missing)); r.End != model.EndStartFailed || !strings.Contains(r.Reason, "command not found") || len(r.Faults) > 0 {
		t.Errorf("a missing program: %+v", r)
	}
	hold := onDevice(config(t, nil), dir, 3)
	hold.Spec.Kind = model.KindHold
	h := start(t, hold)
	poll.True(t, "the hold has begun", func() bool { return h.Status().Phase == Running })
	second := await(t, start(t, onDevice(job(t, "exit 0"), dir, 4)))
	if second.End != model.EndStartFailed || len(second.Faults) != 1 || second.Faults[0].Device != "gpu0" || !strings.Contains(second.Reason, "gpu0: the device is in use by job j-7 under lease 3") {
		t.Errorf("beside a hold: %+v", second)
	}
	if second.Origin != model.OriginHost {
		t.Errorf("a device that is in use is blamed on %q", second.Origin)
	}
	h.Kill(model.Kill{})
	wantEnd(t, await(t, h), model.EndKilled, 143, "cancelled")
	wantEnd(t, await(t, start(t, onDevice(job(t, "exit 0"), dir, 5))), model.EndExited, 0, "")
	logs, err := witness.In(filepath.Dir(dir)).Read()
	if err != nil || len(logs) != 1 || logs[0].Leases != 4 || logs[0].Held || len(logs[0].Breaches) != 1 || !strings.Contains(logs[0].Breaches[0], "DOUBLE lease=4 ") {
		t.Errorf("the witness has %+v, %v", logs, err)
	}
}

// After the death of the shim the process cannot be identified as part of the job. The device seems
// free, and only the lock shows that it is in use.
func TestAnUnidentifiedProcessKeepsTheDeviceLocked(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "devices")
	h := start(t, onDevice(acting(t, "wait,naked leave,wait"), dir, 1))
	escapee := last(t, h)
	t.Cleanup(func() { _ = proc.Signal(escapee, unix.SIGKILL) })
	poll.True(t, "the process between the job and the escapee has ended", func() bool { return child(t, escapee, shimOf(h)) })
	if err := proc.Signal(shimOf(h), unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if r := await(t, h); r.End != model.EndSupervisorDied || len(r.Faults) > 0 {
		t.Fatalf("result %+v", r)
	}
	if !proc.Alive(escapee) {
		t.Skip("the host has other means to find it")
	}
	if r := await(t, start(t, onDevice(job(t, "exit 0"), dir, 2))); r.End != model.EndStartFailed || len(r.Faults) == 0 {
		t.Errorf("a second lease beside it: %+v", r)
	}
}

func child(t *testing.T, id, parent proc.ID) bool {
	list, err := proc.List()
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(list, func(p proc.Process) bool { return p.ID == id && p.Parent == parent.PID })
}
