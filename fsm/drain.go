package fsm

import (
	"cmp"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// hostDrain stops or resumes new jobs on a host, whatever the state of its devices. Preemptible jobs
// return to the queue. The others continue until the deadline, and jobs can still start inside holds there.
func (t *txn) hostDrain(b *command.HostDrain) outcome {
	if b.Rack != "" {
		return t.rackDrain(b)
	}
	a := t.agents.get(b.Host)
	switch {
	case a == nil && t.devices.get(b.Host) != nil:
		host, _ := model.SplitDeviceID(b.Host)
		return reject(command.NotFound, "%q is a device; only whole hosts can be drained: use %q", short(b.Host), host).with(steps.ListHosts)
	case a == nil:
		return reject(command.NotFound, "no such host %q", short(b.Host)).with(steps.ListHosts)
	case b.DeadlineMS != nil && (*b.DeadlineMS < 0 || *b.DeadlineMS > maxRuntimeS*secondMS):
		return reject(command.BadRequest, "the deadline must be from 0s to 3650d from now")
	case badName(b.By):
		return reject(command.BadRequest, submitterTooLong)
	case b.Off && a.Drain == nil:
		return outcome{}
	case b.Off:
		row := *a
		row.Drain, row.DrainEndUptimeMS = nil, 0
		t.putDrain(row)
		t.emit(command.Event{Kind: command.EventHostUndrained, Host: b.Host})
		return outcome{}
	}
	if row := t.drained(a, b); !row.Drain.Equal(a.Drain) {
		t.putDrain(row)
		t.emit(command.Event{Kind: command.EventHostDrained, Host: b.Host, Reason: row.Drain.Reason})
		t.preemptDrained(&row)
		t.endDrained()
	}
	if b.Shutdown {
		for _, j := range t.shutdownStops(b.Host) {
			t.stopForShutdown(j)
		}
	}
	return outcome{}
}

// preemptDrained preempts the background work on a drained host. The jobs of services would never end: see
// service_drain.go; below feature level 5, a drain without a deadline replaces them at once.
// For a host that goes down, see host_shutdown.go.
func (t *txn) preemptDrained(a *model.Agent) {
	if shuttingDown(a) {
		return
	}
	for _, j := range t.LiveJobsOn(a.Host) {
		j = t.mustJob(j.Number)
		switch when := t.drainStop(j, a); {
		case when == model.StopsToMove:
			t.beginLeaving(j)
		case when == model.StopsAtDeadline, j.KillRequested:
		case t.keptService(j) != "":
			t.killJob(j, "host "+a.Host+" is drained", model.KillRelease, false)
		default:
			t.stopForDrain(j)
		}
	}
}

// stopForDrain stops a job because its host is drained. A job that can return is preempted: it
// keeps its place, uses no retry, and does not run again if it finishes before the signal.
func (t *txn) stopForDrain(j *model.Job) {
	switch t.drainCause(j) {
	case model.KillByAgent:
		t.flagKill(j, model.HostDrained, model.KillByAgent)
	case model.KillReplaced:
		t.flagKill(j, "replaced because of the drain of host "+j.Host, model.KillReplaced)
	case model.KillPreempted:
		t.killRanks(j, "preempted by the drain of host "+j.Host, model.KillPreempted)
	default:
		t.endForDrain(j, model.HostDrained, "host "+j.Host+" drained")
	}
}

// endForDrain kills a job that cannot return to the queue. With a grace signal, all its ranks save their work together.
func (t *txn) endForDrain(j *model.Job, reason, reasonOfRanks string) {
	if j = t.flagKill(j, reason, model.KillDrained); !j.SavesForDrain() {
		return
	}
	for _, other := range t.Ranks(j) {
		if other.State.Active() && !other.KillRequested {
			t.flagKill(other, reasonOfRanks, model.KillDrained)
		}
	}
}

// repeatable reports whether the owner of a job has allowed another attempt.
func repeatable(j *model.Job) bool { return j.Preemptible || j.Requeue || j.RetriesUsed() < j.Retries }

// drained returns the row of a host after the command.
func (v *View) drained(a *model.Agent, b *command.HostDrain) model.Agent {
	row, drain := *a, model.Drain{SinceMS: v.NowMS(), By: b.By, Shutdown: b.Shutdown}
	switch {
	case a.Drain != nil && b.Shutdown:
		return row
	case a.Drain != nil && !a.Drain.Shutdown: // else the drain of an operator replaces it, and stays
		drain = *a.Drain
	}
	drain.Reason = cmp.Or(clip(b.Reason), drain.Reason)
	if ended := drain.DeadlineMS != 0 && a.DrainEndUptimeMS == 0; b.DeadlineMS != nil && !ended {
		drain.DeadlineMS = v.NowMS() + *b.DeadlineMS
		row.DrainEndUptimeMS = max(v.UptimeMS()+*b.DeadlineMS, 1)
	}
	row.Drain = &drain
	return row
}

// shuttingDown reports whether a host has announced that it is going down.
func shuttingDown(a *model.Agent) bool { return a.Drain != nil && a.Drain.Shutdown }

// DrainChanges reports whether a command would change anything, or be rejected.
func (v *View) DrainChanges(b *command.HostDrain) bool {
	a := v.agents.get(b.Host)
	if a == nil || b.Off {
		return a == nil || a.Drain != nil
	}
	row := v.drained(a, b)
	return !row.Drain.Equal(a.Drain) || b.Shutdown && len(v.shutdownStops(b.Host)) > 0
}

// putDrain stores a host whose drain has changed, and copies the drain to its devices.
func (t *txn) putDrain(row model.Agent) {
	t.agents.put(row)
	for _, d := range t.DevicesOn(row.Host) {
		device := *d
		device.Drain = row.Drain
		t.putDevice(device)
	}
}

// endDrained stops the jobs on drained hosts whose deadline has passed.
func (t *txn) endDrained() {
	for _, a := range t.Agents() {
		if a.DrainEndUptimeMS == 0 || a.DrainEndUptimeMS > max(t.UptimeMS(), 1) {
			continue
		}
		row := *a
		row.DrainEndUptimeMS = 0
		t.agents.put(row)
		for _, j := range t.LiveJobsOn(row.Host) {
			if j = t.mustJob(j.Number); !j.KillRequested {
				t.stopForDrain(j)
			}
		}
	}
}
