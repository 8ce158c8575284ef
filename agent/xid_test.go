package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"rcd/agent/probe"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

func TestAGPUErrorIsInTheReasonOfItsJob(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	bad, good, neighbour := a.hold(t, 1, 3, "gpu0"), a.hold(t, 2, 0, "gpu1"), a.hold(t, 3, 4, "sim")
	gpus.report(t, "GPU-0", 31, 31, 45, 31)
	gpus.report(t, "GPU-1", 13)
	if o := bad.finish(t); *o.ExitCode != 3 || o.Origin != model.OriginJob || len(o.Faults) > 0 ||
		o.Reason != "gpu0 reported XID 31 (GPU memory page fault), 3 times; gpu0 reported XID 45 (cleanup of a channel after an earlier error)" {
		t.Errorf("failed job: %+v", o)
	}
	if o := good.finish(t); *o.ExitCode != 0 || !strings.HasPrefix(o.Reason, "gpu1 reported XID 13 ") {
		t.Errorf("job that succeeds all the same: %+v", o)
	}
	if o := neighbour.finish(t); *o.ExitCode != 4 || o.Reason != "" {
		t.Errorf("job on no GPU: %+v", o)
	}
	a.wantNoFaults(t)
	// Earlier errors do not belong to the next job.
	if o := a.hold(t, 4, 5, "gpu0").finish(t); o.Reason != "" {
		t.Errorf("next job: %+v", o)
	}
}

func TestAFatalGPUErrorIsAFaultAndTheCauseOfTheFailure(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	j := a.hold(t, 1, 1, "gpu0")
	gpus.report(t, "GPU-0", 79)
	a.wantFault(t, "gpu0", "XID 79 (the GPU has fallen off the bus)", "GPU-0", "j-1")
	o := j.finish(t)
	if *o.ExitCode != 1 || o.Origin != model.OriginDevice || !strings.Contains(o.Reason, "gpu0 reported XID 79") {
		t.Errorf("outcome %+v", o)
	}
	// No leader has the fault yet, so the outcome must keep the device out of the pool.
	if !strings.HasPrefix(model.Details(o.Faults), "XID 79") {
		t.Errorf("survivors %q", model.Details(o.Faults))
	}
	if b := newTestAgent(t, a.config); len(b.Faults()) != 1 {
		t.Errorf("after a restart: %v", b.Faults())
	}
	ok := a.hold(t, 2, 0, "gpu1")
	gpus.report(t, "GPU-1", 48)
	if o := ok.finish(t); o.Origin != model.OriginJob || *o.ExitCode != 0 {
		t.Errorf("a successful job has a cause of failure: %+v", o)
	}
	a.wantFault(t, "gpu1", "XID 48")
}

func TestOnlyTheBrokenDeviceOfAJobLeavesThePool(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	j := a.hold(t, 1, 1, "gpu0", "gpu1")
	gpus.report(t, "GPU-1", 79)
	a.wantFault(t, "gpu1", "XID 79")
	a.FaultAcked(wire.FaultAck{Fault: a.Faults()[0]})
	if o := j.finish(t); len(o.Faults) > 0 || o.Origin != model.OriginDevice {
		t.Errorf("outcome %+v", o)
	}
	// No leader has received the fault, so the outcome has it.
	j = a.hold(t, 2, 1, "gpu0", "gpu1")
	gpus.report(t, "GPU-1", 62)
	if o := j.finish(t); len(o.Faults) != 1 || o.Faults[0].Device != "gpu1" || !strings.HasPrefix(o.Faults[0].Detail, "XID 62") {
		t.Errorf("outcome %+v", o)
	}
}

func TestAnErrorWithoutAJobFaultsTheDeviceOrIsOnlyLogged(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	gpus.report(t, "GPU-0", 13, 31, 63, 4711)
	a.wantNoFaults(t)
	gpus.report(t, "GPU-0", 95)
	a.wantFault(t, "gpu0", "XID 95", "held by no job")
	o := a.hold(t, 1, 1, "gpu1").finish(t)
	if o.Reason != "" {
		t.Errorf("reason %q", o.Reason)
	}
	gpus.report(t, "GPU-1", 74)
	a.wantFault(t, "gpu1", "held by no job")
	if _, o := a.phase(key{1, 1}); o.Reason != "" {
		t.Errorf("a reported outcome has changed: %q", o.Reason)
	}
}

func TestTheConfigurationDefinesTheMeaningOfErrors(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	config := gpuConfig(t)
	config.XIDs = map[uint64]probe.Meaning{31: probe.MeansDevice, 79: probe.MeansJob, 13: probe.MeansIgnore}
	a := newHealthAgent(t, config, gpus)
	j, k := a.hold(t, 1, 1, "gpu0"), a.hold(t, 2, 1, "gpu1")
	gpus.report(t, "GPU-0", 79, 13)
	gpus.report(t, "GPU-1", 31)
	if o := j.finish(t); o.Reason != "gpu0 reported XID 79 (the GPU has fallen off the bus)" || o.Origin != model.OriginJob {
		t.Errorf("outcome %+v", o)
	}
	if o := k.finish(t); o.Origin != model.OriginDevice {
		t.Errorf("outcome %+v", o)
	}
	if f := a.Faults(); len(f) != 1 || f[0].Device != "gpu1" {
		t.Errorf("faults %v", f)
	}
}

func TestAGPUErrorAtTheEndOfAJobBelongsToIt(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	j := a.hold(t, 1, 1, "gpu0")
	// The check for remaining processes runs after the job's processes have ended.
	gpus.set("GPU-0", func(context.Context) (probe.Use, error) {
		gpus.report(t, "GPU-0", 43)
		return probe.Use{Exact: true}, nil
	}, nil)
	if o := j.finish(t); !strings.Contains(o.Reason, "XID 43") {
		t.Errorf("outcome %+v", o)
	}
}

func TestErrorsWithoutAnEventAreFoundByCounters(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	var state atomic.Pointer[probe.State]
	state.Store(&probe.State{Uncorrected: 7})
	gpus.set("GPU-0", nil, func(context.Context) (probe.State, error) { return *state.Load(), nil })
	gpus.events["GPU-0"] = func(context.Context, func(probe.Event)) error { return probe.ErrNoEvents }
	a := newHealthAgent(t, gpuConfig(t), gpus)
	if o := a.hold(t, 1, 1, "gpu0").finish(t); o.Reason != "" {
		t.Errorf("errors from before the agent: %+v", o)
	}
	state.Store(&probe.State{Uncorrected: 7, RemapPending: true})
	if o := a.hold(t, 2, 1, "gpu0").finish(t); o.Reason != "" {
		t.Errorf("a row that was remapped: %+v", o)
	}
	if all, err := a.health.Labels(t.Context()); all["gpu0"]["remap_pending"] != "true" || len(all["gpu0"]) != 1 || err != nil {
		t.Errorf("labels %v, %v", all, err)
	}
	a.wantNoFaults(t)
	state.Store(&probe.State{Uncorrected: 9, RemapPending: true})
	o := a.hold(t, 3, 1, "gpu0").finish(t)
	if !strings.Contains(o.Reason, "XID 48 (uncorrectable memory error): 2 more in the counter of the GPU") || o.Origin != model.OriginDevice {
		t.Errorf("outcome %+v", o)
	}
	a.wantFault(t, "gpu0", "XID 48")
	for _, f := range a.Faults() {
		a.FaultAcked(wire.FaultAck{Fault: f})
	}
	a.Acked(wire.OutcomeAck{Job: 3, Lease: 3})
	state.Store(&probe.State{Uncorrected: 1, Recovery: "a reset of the GPU"}) // the counter began anew
	a.hold(t, 4, 0, "gpu0").finish(t)
	a.wantFault(t, "gpu0", "XID 154 (the driver requests a reset): a reset of the GPU")
}

func TestALostGPUIsAFaultOfOneDevice(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	lost := func(context.Context) (probe.Use, error) { return probe.Use{}, probe.ErrLost }
	for n := uint64(1); n <= 2; n++ { // also when it is returned without being mended
		j := a.hold(t, n, 1, "gpu0", "gpu1")
		gpus.set("GPU-1", lost, func(context.Context) (probe.State, error) { return probe.State{}, probe.ErrLost })
		var wait sync.WaitGroup
		wait.Go(func() {
			await.True(t, "a fault", func() bool { return len(a.Faults()) > 0 })
			a.wantFault(t, "gpu1", "XID 79", "the GPU is lost")
			for _, f := range a.Faults() {
				a.FaultAcked(wire.FaultAck{Fault: f})
			}
		})
		o := j.finish(t)
		if o.Origin != model.OriginDevice || slices.ContainsFunc(o.Faults, func(f model.Fault) bool { return f.Device != "gpu1" }) {
			t.Errorf("outcome %+v", o)
		}
		wait.Wait()
		a.Acked(wire.OutcomeAck{Job: n, Lease: n})
	}
}

func TestAWatchThatEndsIsRestarted(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	var begun atomic.Int32
	gpus.events["GPU-0"] = func(ctx context.Context, _ func(probe.Event)) error {
		if begun.Add(1) == 1 {
			return errors.New("the driver is being reloaded")
		}
		<-ctx.Done()
		return nil
	}
	newHealthAgent(t, gpuConfig(t), gpus)
	await.True(t, "a second watch", func() bool { return begun.Load() == 2 })
}

func TestOfTwoJobsOnADeviceTheEarlierHasTheError(t *testing.T) {
	t.Parallel()
	a := newTestAgent(t, gpuConfig(t))
	a.mu.Lock()
	for _, n := range []uint64{12, 11, 13} {
		a.jobs[key{n, n}] = a.newJob(key{n, n}, []string{"gpu0"})
	}
	a.jobs[key{11, 11}].setOutcome(model.Outcome{})
	a.mu.Unlock()
	if all := a.holders("gpu0"); len(all) != 1 || all[0].Job != 12 {
		t.Errorf("holders %v", all)
	}
	if all := a.holders("gpu1"); all != nil {
		t.Errorf("holders of an idle device: %v", all)
	}
}
