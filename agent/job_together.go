package agent

import "rcd/wire"

// awaitStart reports that a job with wire.StartJob.PrepareOnly has its files, and returns the order that lets
// it start.
func (a *agent) awaitStart(j *job) (wire.StartJob, error) {
	order := make(chan wire.StartJob, 1)
	a.mu.Lock()
	j.awaitedStart = order
	a.notify()
	a.mu.Unlock()
	select {
	case start := <-order:
		return start, nil
	case <-j.cancel:
		return wire.StartJob{}, errKilled
	case <-a.ctx.Done():
		return wire.StartJob{}, errStopping
	}
}

// passStart passes an order to awaitStart, if the job waits for it.
func (a *agent) passStart(j *job, o wire.Order) {
	if o.Kind != wire.OrderStart || o.Start.PrepareOnly {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if j.awaitedStart != nil {
		j.awaitedStart <- *o.Start
		j.awaitedStart = nil
	}
}
