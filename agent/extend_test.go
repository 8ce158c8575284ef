package agent

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// extend raises a job's limit in the lease table.
func (c *control) extend(job uint64, limitS int64) {
	c.mu.Lock()
	d := c.desired[job]
	d.Start.MaxRuntimeS = limitS
	c.desired[job] = d
	c.mu.Unlock()
	c.hub.Nudge("box")
}

// limitOf returns the last limit that the leader received.
func (c *control) limitOf(job uint64) int64 {
	for _, contact := range c.hub.Contacts() {
		for _, j := range contact.Reported {
			if j.Job == job {
				return j.MaxRuntimeS
			}
		}
	}
	return 0
}

func TestAnExtensionHoldsAlsoAfterARestartOfTheAgent(t *testing.T) {
	t.Parallel()
	c := newControlOf(t, rand.Text())
	config := testConfig(dataDir(t), c)
	first := startAgent(t, config)
	c.want(1, func(s *wire.StartJob) { s.MaxRuntimeS = 20 }, "sleep", "60")
	c.want(2, func(s *wire.StartJob) {
		s.MaxRuntimeS, s.Kind, s.Devices = 20, model.KindHold, []string{"box:gpu1"}
	}, "hold")
	await.True(t, "limits reported", func() bool { return c.limitOf(1) == 20 && c.limitOf(2) == 20 })
	c.extend(1, 22)
	c.extend(2, 22)
	await.True(t, "longer limits reported", func() bool { return c.limitOf(1) == 22 && c.limitOf(2) == 22 })
	first.stop()
	c.lead(2)
	second := startAgent(t, config)
	await.True(t, "reported by the next agent", func() bool { return c.limitOf(1) == 22 && c.limitOf(2) == 22 })
	second.stop()
	c.extend(1, 23) // while no agent is running
	startAgent(t, config)
	if o := c.outcome(t, 2); o.Reason != "max_runtime exceeded (22s)" {
		t.Errorf("hold: %+v", o)
	}
	if o := c.outcome(t, 1); o.Reason != "max_runtime exceeded (23s)" || o.Origin != model.OriginJob {
		t.Errorf("job: %+v", o)
	}
}

func TestAnExtensionAtAnyTimeOfTheStartIsApplied(t *testing.T) {
	c := newControl(t)
	a := newTestAgent(t, testConfig(dataDir(t), c))
	for n := range uint64(10) {
		k := key{n + 1, n + 1}
		start := order(wire.OrderStart, k.job, k.lease, "sleep", "60")
		start.Start.MaxRuntimeS = 100
		a.Order(context.Background(), start)
		time.Sleep(time.Duration(n) * 2 * time.Millisecond)
		extend := order(wire.OrderExtend, k.job, k.lease)
		extend.MaxRuntimeS = 200
		a.Order(context.Background(), extend)
		await.True(t, "running under the longer limit", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			j := a.jobs[k]
			return j.phase() == wire.PhaseRunning && j.report().MaxRuntimeS == 200
		})
		a.Order(context.Background(), order(wire.OrderKill, k.job, k.lease))
		a.awaitOutcome(t, k)
	}
}

func TestAnExtensionMayBeRepeatedLateOrForAnUnknownJob(t *testing.T) {
	c := newControl(t)
	a := newTestAgent(t, testConfig(dataDir(t), c))
	extend := func(job uint64, limitS int64) wire.OrderAck {
		o := order(wire.OrderExtend, job, job)
		o.MaxRuntimeS = limitS
		return a.Order(context.Background(), o)
	}
	if ack := extend(1, 60); ack.Code != wire.OrderUnknownJob {
		t.Errorf("for an unknown job: %+v", ack)
	}
	start := order(wire.OrderStart, 1, 1, "sleep", "60")
	start.Start.MaxRuntimeS = 100
	a.Order(context.Background(), start)
	// The shim is not running yet: it either starts with the limit or receives it immediately.
	for _, limitS := range []int64{300, 200, 300, 0, -5} {
		if ack := extend(1, limitS); ack.Code != "" || ack.Job == nil {
			t.Errorf("%d: %+v", limitS, ack)
		}
	}
	limit := func() int64 {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.jobs[key{1, 1}].report().MaxRuntimeS
	}
	running := func() bool { p, _ := a.phase(key{1, 1}); return p == wire.PhaseRunning }
	await.True(t, "running under the longest", func() bool { return running() && limit() == 300 })
	extend(1, 500)
	extend(1, 400)
	await.True(t, "the longer one taken", func() bool { return limit() == 500 })
	a.Order(context.Background(), order(wire.OrderKill, 1, 1))
	a.awaitOutcome(t, key{1, 1})
	if ack := extend(1, 900); ack.Code != "" || ack.Job.Phase != wire.PhaseEnded || ack.Job.MaxRuntimeS != 0 {
		t.Errorf("after its end: %+v", ack)
	}
	unlimited := order(wire.OrderStart, 2, 2, "sleep", "60")
	a.Order(context.Background(), unlimited)
	await.True(t, "second runs", func() bool { p, _ := a.phase(key{2, 2}); return p == wire.PhaseRunning })
	extend(2, 1)
	time.Sleep(10 * time.Millisecond)
	a.mu.Lock()
	if r := a.jobs[key{2, 2}].report(); r.MaxRuntimeS != 0 {
		t.Errorf("a job without a limit was given one: %+v", r)
	}
	a.mu.Unlock()
}
