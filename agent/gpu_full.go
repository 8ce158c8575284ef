package agent

import (
	"context"
	"sync"
	"time"

	"rcd/agent/gpu"
	"rcd/model"
)

// The entry that ends a job or registers the agent also places the next job. So the label of a full GPU is
// published before an outcome and before the first hello, and package session sends it first.

// fullGPUs is the state of the reports of model.FullLabel.
type fullGPUs struct {
	publishing sync.Mutex    // keeps an older result from replacing a newer one
	firstRead  chan struct{} // closed after the first read of all GPUs; nil: the host has no driver
}

// publishFull passes the labels of full GPUs to the facts, and reports whether there are any. A device with
// on_acquire has none, because that script may stop the process.
func (a *agent) publishFull() bool {
	a.full.publishing.Lock()
	defer a.full.publishing.Unlock()
	labels := a.health.Full()
	for _, d := range a.config.Devices {
		if d.Hooks.OnAcquire != "" {
			delete(labels, d.Name)
		}
	}
	a.facts.PinByDevice(model.FullLabel, labels)
	return len(labels) > 0
}

// awaitFull returns when Facts and Hello have the labels of all full GPUs. After the start of the agent, a slow
// probe can delay all labels.
func (a *agent) awaitFull(ctx context.Context) {
	if a.publishFull() {
		a.facts.AwaitLabels(ctx)
	}
}

// awaitFirstRead is awaitFull after the first read of the GPUs, unless the driver hangs.
func (a *agent) awaitFirstRead() {
	if a.full.firstRead == nil {
		return
	}
	select {
	case <-a.full.firstRead:
	case <-time.After(gpu.OutsideEvery):
	case <-a.ctx.Done():
	}
	a.awaitFull(a.ctx)
}

// fullCheck returns the check that reports a GPU which was filled during a lease. It follows the check for
// leftovers, and uses its read.
func (a *agent) fullCheck(applies func() bool) check {
	return check{
		name: "memory of processes outside rc", lease: true, applies: applies,
		inspect: func(ctx context.Context, j *job, _ model.Outcome) finding {
			if a.settings().NoVerifyGPU {
				a.health.Read(ctx, a.leased(j))
			}
			a.awaitFull(ctx)
			return finding{}
		},
	}
}
