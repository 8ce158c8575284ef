package agent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"rcd/agent/gpu"
	"rcd/agent/workdir"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// setupPoll is the interval at which watchUnopened checks whether a job's setup has completed.
const setupPoll = 2 * time.Second

// watchUnopened keeps job.unopened current, until the job opens a GPU or ctx ends. It ignores
// terminal sessions, in which an unused GPU is normal.
func (a *agent) watchUnopened(ctx context.Context, j *job) {
	spec := j.handle.Spec()
	if j.kind != model.KindJob || spec.Stdio == model.StdioTTY {
		return
	}
	for spec.Setup != "" {
		if clock.Sleep(ctx, setupPoll) != nil {
			return
		}
		if workdir.UseOf(spec.Directory).Ready == j.lease {
			break
		}
	}
	const visible = "CUDA_VISIBLE_DEVICES"
	given := ""
	if slices.Contains(spec.Derived, visible) {
		given = spec.Env[visible]
	}
	for clock.Sleep(ctx, wire.UnopenedAfter) == nil && a.health.Unopened(j.onGPUs()) {
		hidden := gpu.HidesGPUs(j.handle.Tree(), given, len(j.devices))
		a.mu.Lock()
		j.unopened = &wire.UnopenedJob{JobRef: model.JobRef{Job: j.job, Lease: j.lease}, Hidden: hidden}
		a.mu.Unlock()
	}
}

// Unopened implements session.Handler.
func (a *agent) Unopened() (all []wire.UnopenedJob) {
	a.mu.Lock()
	for _, j := range a.jobs {
		if j.unopened != nil && j.outcome == nil {
			all = append(all, *j.unopened)
		}
	}
	a.mu.Unlock()
	slices.SortFunc(all, func(x, y wire.UnopenedJob) int { return cmp.Compare(x.Job, y.Job) })
	return slices.DeleteFunc(all, func(r wire.UnopenedJob) bool { return !a.health.Unopened(gpu.Job{Job: r.Job, Lease: r.Lease}) })
}
