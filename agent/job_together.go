package agent

import (
	"time"

	"rcd/wire"
)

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

// backdate lets the time limit of a job count from the start of its earliest rank.
func (a *agent) backdate(j *job, start time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	j.firstStart = start
	if j.handle != nil {
		j.handle.Backdate(start)
	}
}

// reportRank adds what the leader needs to give the ranks of a job one deadline. The caller holds mu.
func (j *job) reportRank(r *wire.ReportedJob) {
	if j.handle == nil || j.handle.Spec().Hosts <= 1 {
		return
	}
	status := j.handle.Status()
	result, _ := j.handle.Result() // zero while it runs
	r.RanMS = status.Ran().Milliseconds()
	switch {
	case status.Warned, result.Warned, j.outcome != nil && j.outcome.Warned:
		r.Grace = wire.GraceSent
	case result.WarningDue && j.outcome != nil:
		r.Grace = wire.GraceMissed
	}
}
