package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// From feature level 5 on, the shutdown of a host is the deadline of a drain for its jobs. The lease table
// orders the stops that have a grace time or a next attempt. The host kills everything else itself, and all
// jobs if it reaches no leader. Then the same decision follows from model.Outcome.Shutdown.

// shutdownDecides reports whether a shutdown of its host decides how an attempt ends.
func (v *View) shutdownDecides(j *model.Job) bool {
	if v.meta.Feature < command.LevelServed || j.KillRequested {
		return false
	}
	return j.Kind == model.KindJob && j.Hold == 0 && j.Serves == nil
}

// shutdownStops returns the jobs that are still to be stopped when a host announces its shutdown. An older
// agent would cut such a stop short with its own kill.
func (v *View) shutdownStops(host string) []*model.Job {
	return slices.DeleteFunc(v.LiveJobsOn(host), func(j *model.Job) bool {
		if !j.State.Active() || !v.shutdownDecides(j) || scheduler.ProtocolOf(v.devices.get(j.Devices[0])) < model.ProtocolServed {
			return true
		}
		return !repeatable(j) && j.StopGrace() == 0
	})
}

// stopForShutdown is stopForDrain for a shutdown. It returns the new row.
func (t *txn) stopForShutdown(j *model.Job) *model.Job {
	if t.returnsFromDrain(j) {
		return t.killRanks(j, "preempted by the shutdown of host "+j.Host, model.KillPreempted)
	}
	t.endForDrain(j, "its host was shut down", "host "+j.Host+" was shut down")
	return t.mustJob(j.Number)
}
