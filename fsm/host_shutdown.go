package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// From feature level 5, a host shutdown acts like an expired drain deadline. The lease table stops
// jobs that have a grace period or can run again. The host kills the remaining jobs itself, or all
// jobs if it cannot reach a leader. In that case, model.Outcome.Shutdown in the exit report leads
// to the same decision.

// shutdownDecides reports whether the host shutdown rules apply to the end of j's attempt.
func (v *View) shutdownDecides(j *model.Job) bool {
	if v.meta.Feature < command.LevelServed || j.KillRequested {
		return false
	}
	return j.Kind == model.KindJob && j.Hold == 0 && j.Serves == nil
}

// shutdownStops returns the jobs to stop when a host announces its shutdown. Jobs on older agents
// are excluded, because those agents would kill them before the stop completes.
func (v *View) shutdownStops(host string) []*model.Job {
	return slices.DeleteFunc(v.LiveJobsOn(host), func(j *model.Job) bool {
		if !j.State.Active() || !v.shutdownDecides(j) || scheduler.ProtocolOf(v.devices.get(j.Devices[0])) < model.ProtocolServed {
			return true
		}
		return !repeatable(j) && j.StopGrace() == 0
	})
}

// stopForShutdown preempts or ends a job whose host is shutting down, as stopForDrain does for a
// drain. It returns the updated row.
func (t *txn) stopForShutdown(j *model.Job) *model.Job {
	if t.returnsFromDrain(j) {
		return t.killRanks(j, "preempted by the shutdown of host "+j.Host, model.KillPreempted)
	}
	t.endForDrain(j, "its host was shut down", "host "+j.Host+" was shut down")
	return t.mustJob(j.Number)
}
