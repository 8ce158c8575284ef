package agent

import (
	"context"
	"strings"
	"testing"

	"rcd/agent/state"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// onBoth makes a job use both devices.
func (a *agent) occupy(k key, devices ...string) *job {
	j := a.newJob(k, devices)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.jobs[k] = j
	return j
}

func onBoth(o wire.Order) wire.Order {
	o.Start.Devices = []string{"box:gpu0", "box:gpu1"}
	return o
}

// Remaining processes of both jobs count, in whatever order the jobs end.
func TestFaultsOfAllEarlierJobsPreventTheNext(t *testing.T) {
	const left = "processes of the job are left: pid 7 (x)"
	for _, dirty := range []int{0, 1} {
		a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
		before := []*job{a.occupy(key{1, 10}, "gpu0"), a.occupy(key{2, 11}, "gpu1")}
		a.Order(context.Background(), onBoth(order(wire.OrderStart, 3, 12, "true")))
		await.True(t, "it waits", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return before[0].killing.Reason != "" && before[1].killing.Reason != ""
		})
		a.record(before[dirty], model.Outcome{End: model.EndKilled, Faults: []model.Fault{{Detail: left}}}, true)
		a.record(before[1-dirty], model.Outcome{End: model.EndKilled}, true)
		o := a.awaitOutcome(t, key{3, 12})
		ending{model.EndStartFailed, model.OriginDevice, []string{"pid 7 (x)", "rc clear"}}.check(t, o)
		if model.Details(o.Faults) != left {
			t.Errorf("the devices stay in the pool: %q", model.Details(o.Faults))
		}
	}
}

// The leader may have sent the order before it received the outcome.
func TestFaultsOfAnEndedJobCountUntilItsOutcomeIsAcked(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	left := "verify failed: 10-memory: exited 1: 3 GiB"
	a.record(a.occupy(key{1, 10}, "gpu0"), model.Outcome{End: model.EndExited, Faults: []model.Fault{{Detail: left}}}, false)
	a.Order(context.Background(), order(wire.OrderStart, 2, 11, "true"))
	o := a.awaitOutcome(t, key{2, 11})
	ending{model.EndStartFailed, model.OriginDevice, []string{"start: the device is not free: " + left, "rc clear"}}.check(t, o)
	if strings.Contains(o.Reason, "end them") {
		t.Errorf("nothing is there to be ended: %q", o.Reason)
	}
	// The lease table must have room for the advice after a long text.
	a.record(a.occupy(key{3, 12}, "gpu1"), model.Outcome{End: model.EndExited, Faults: []model.Fault{{Detail: strings.Repeat("pid 7 (x), ", 200)}}}, false)
	a.Order(context.Background(), onBoth(order(wire.OrderStart, 4, 13, "true")))
	if o := a.awaitOutcome(t, key{4, 13}); len(o.Reason) > 1024 || !strings.HasSuffix(o.Reason, "rc clear") {
		t.Errorf("%d bytes: %q", len(o.Reason), o.Reason)
	}
	for n := range uint64(2) {
		a.Acked(wire.OutcomeAck{Job: n + 3, Lease: n + 12})
	}
	// After the leader has both, it removes the device from the pool itself.
	a.Acked(wire.OutcomeAck{Job: 1, Lease: 10})
	a.Acked(wire.OutcomeAck{Job: 2, Lease: 11})
	if o := a.runJob(t, 20, "true"); o.End != model.EndExited || len(o.Faults) > 0 {
		t.Errorf("after an operator has returned the device: %+v", o)
	}
}

// A kill of a job that never arrived raises the fence. A job with an earlier lease that waits for
// the device is dropped, and no other job must wait for it.
func TestADroppedJobDelaysNoOther(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	at, goOn := make(chan struct{}), make(chan struct{})
	a.deps.reached = func(p point) {
		select {
		case <-goOn: // other points continue
		default:
			if p == atDirMade {
				at <- struct{}{}
				<-goOn
			}
		}
	}
	a.Order(context.Background(), order(wire.OrderStart, 1, 10, "true"))
	<-at
	if v, err := a.state.Begin([]string{"gpu0"}, state.Claim{Lease: 11}); v != state.FenceOpen || err != nil { // as the kill of lease 11 does
		t.Fatal(v, err)
	}
	a.Order(context.Background(), order(wire.OrderStart, 3, 12, "true"))
	await.True(t, "the third waits for the first", func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.jobs[key{1, 10}].killing.Reason != ""
	})
	close(goOn)
	if o := a.awaitOutcome(t, key{3, 12}); o.End != model.EndExited {
		t.Errorf("outcome %+v", o)
	}
	if _, o := a.phase(key{1, 10}); o != nil {
		t.Error("the dropped job is still known")
	}
}
