package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

// This file decides when a drain stops each job, and what then becomes of the job. drain.go acts on
// these decisions, and DrainEffect reports them, so a preview cannot differ from the drain.

// DrainEffect returns what the drain of its host does to an active job. If the host is not being
// drained, it returns what a new drain would do.
func (v *View) DrainEffect(j *model.Job) model.DrainEffect {
	host := v.agents.get(j.Host)
	when, cause := v.drainStop(j, host), v.drainCause(j)
	outer := v.jobs.get(j.Hold)
	switch {
	case j.KillRequested:
		when, cause = model.StopsAlready, j.KillCause
	case shuttingDown(host): // its agent stops the job
		when = model.StopsNow
	case outer != nil && outer.State.Active(): // it ends with the job or hold that contains it
		when = v.DrainEffect(outer).When
	case when == model.StopsToMove && !slices.ContainsFunc(v.LiveJobsOn(j.Host), v.isOtherWork):
		when = model.StopsNow
	}
	switch {
	case cause.Returns():
		return model.DrainEffect{When: when, Then: model.DrainRequeues}
	case cause == model.KillReplaced && j.Serves != nil && !v.canRestartElsewhere(j):
		return model.DrainEffect{When: when, Then: model.DrainStaysDown}
	case cause == model.KillReplaced:
		return model.DrainEffect{When: when, Then: model.DrainRestarts}
	}
	return model.DrainEffect{When: when, Then: model.DrainEnds}
}

// canRestartElsewhere reports whether another host in service could run the next job of j's service,
// once its devices are free.
func (v *View) canRestartElsewhere(j *model.Job) bool {
	next := *j
	if s := v.services.get(j.Serves.Service); s != nil {
		next = model.Job{JobSpec: s.Spec, Identity: s.Identity}
	}
	elsewhere := func(d *model.Device) bool {
		return d.Host != j.Host && !d.Absent && d.State != model.DeviceUnhealthy && !v.agents.get(d.Host).Silent
	}
	return len(v.findHosts(&next, elsewhere).able) > 0
}

// drainStop returns when the drain of the host a stops a job.
func (v *View) drainStop(j *model.Job, a *model.Agent) model.DrainStop {
	endless := j.Serves != nil && a.DrainEndUptimeMS == 0
	switch {
	case v.meta.Feature < command.LevelResults:
		return model.StopsAtDeadline
	case j.Serves != nil && !j.Preemptible && v.meta.Feature >= command.LevelServed:
		return model.StopsToMove
	case j.Preemptible, endless, v.keptService(j) != "":
		return model.StopsNow
	}
	return model.StopsAtDeadline
}

// drainCause returns the cause with which a drain stops a job.
func (v *View) drainCause(j *model.Job) model.KillCause {
	switch {
	case v.meta.Feature < command.LevelResults || j.Kind != model.KindJob || j.Hold != 0:
		return model.KillByAgent
	case j.Serves != nil:
		return model.KillReplaced
	case v.returnsFromDrain(j):
		return model.KillPreempted
	}
	return model.KillDrained
}

func (v *View) returnsFromDrain(j *model.Job) bool {
	if j.Preemptible {
		return true
	}
	// checkRequeueOf also rejects a job with an ended rank, unless that rank was pruned.
	pruned := len(v.Ranks(j)) < int(j.Hosts)
	return repeatable(j) && v.checkRequeueOf(j, pruned).Code == command.OK
}

// DrainedRank returns the rank of an active job whose drain stops the job first, or nil if none of
// the job's hosts is being drained. Stopping one rank stops all of them.
func (v *View) DrainedRank(j *model.Job) (first *model.Job) {
	var deadlineMS int64
	for _, rank := range v.Ranks(j) {
		a := v.agents.get(rank.Host)
		if !rank.State.Active() || a == nil || a.Drain == nil {
			continue
		}
		sooner := a.Drain.DeadlineMS != 0 && (deadlineMS == 0 || a.Drain.DeadlineMS < deadlineMS)
		if first == nil || sooner {
			first, deadlineMS = rank, a.Drain.DeadlineMS
		}
	}
	return first
}
