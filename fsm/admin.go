package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
)

// deviceClear returns a device from quarantine, or ends that it is suspect, because an operator has
// checked it. A device with a live lease stays in quarantine, and that of a silent host becomes
// unknown. The ID of a divided GPU clears all its parts, or none.
func (t *txn) deviceClear(b *command.DeviceClear) outcome {
	devices := t.DevicesOfGPU(b.Device)
	affected := slices.DeleteFunc(slices.Clone(devices), func(d *model.Device) bool { return d.State != model.DeviceUnhealthy && d.Suspect == "" })
	inUse := slices.IndexFunc(affected, func(d *model.Device) bool { return d.State == model.DeviceUnhealthy && d.Lease != 0 })
	switch {
	case len(devices) == 0:
		return reject(command.DeviceNotCleared, "no such device %q", short(b.Device)).with(steps.ListDevices)
	case len(affected) == 0 && devices[0].ID != b.Device:
		return reject(command.DeviceNotCleared, "no part of %s is out of service; there is nothing to clear", b.Device)
	case len(affected) == 0:
		return reject(command.DeviceNotCleared, "%s is %s, not out of service; there is nothing to clear", b.Device, devices[0].State)
	case inUse >= 0:
		return reject(command.DeviceNotCleared, "%s", t.inUseMessage(affected[inUse]))
	}
	for _, d := range affected {
		row := *d
		clearSuspect(&row)
		t.release(&row)
	}
	return outcome{device: affected[0].ID}
}

// maxPruneRows limits the work of one prune.
const maxPruneRows = 10_000

// jobPrune deletes the oldest finished jobs beyond the limits, the oldest request IDs if their table
// is nearly full, and expired tokens and audit records.
func (t *txn) jobPrune(b *command.JobPrune) outcome {
	t.dropExpiredTokens()
	t.pruneAudit()
	if t.uploadStale() {
		t.dropParts()
	}
	limit := min(int(b.Limit), maxPruneRows)
	t.reviewRetained(t.expiredLastCopies(limit))
	t.pruneJobs(limit - t.pruneTransfers(limit))
	for range limit {
		if !t.requestsNearlyFull() || !t.dropOldestRequest() {
			break
		}
	}
	return outcome{}
}

// requestsNearlyFull reports whether more than seven eighths of the table are in use. Pruning
// starts there, so that submits rarely meet the limit.
func (v *View) requestsNearlyFull() bool {
	return int64(v.requests.len()) > v.settings.MaxRequests-(v.settings.MaxRequests+7)/8
}

// configSet changes all of the settings, or none.
func (t *txn) configSet(b *command.ConfigSet) outcome {
	if len(b.Settings) == 0 {
		return reject(command.BadRequest, "the request contains no setting; name at least one")
	}
	next := t.settings
	for _, s := range b.Settings {
		rule := settingNamed(s.Name)
		if rule == nil || t.meta.Feature < rule.level() {
			return reject(command.UnknownSetting, "no such setting %q", short(s.Name)).with(steps.ListSettings)
		}
		if rule.name == "keep_results_ms" && !t.isValidRetention(s.Value) {
			return reject(command.SettingRefused, "keep_results_ms cannot be %d; use at least %d, or 0 once the cluster has feature level %d", s.Value, minuteMS, levelRetained)
		}
		if s.Value < rule.min || s.Value > rule.max {
			return reject(command.SettingRefused, "%s cannot be %[4]d; use a value from %[2]d to %[3]d", s.Name, rule.min, rule.max, s.Value)
		}
		rule.set(&next, s.Value)
	}
	if next.WriteOffAfterMS <= max(next.UnknownAfterMS, next.UnknownSilenceMS) {
		return reject(command.SettingRefused, "write_off_after_ms must be above unknown_after_ms and unknown_silence_ms; change those first, or all in one request")
	}
	if next.IdleAfterMS != 0 && next.IdleAfterMS < minIdleMS {
		return reject(command.SettingRefused, "idle_after_ms must be at least %d, because hosts measure every %s; 0 disables it", minIdleMS, model.Seconds(minIdleMS/secondMS))
	}
	if next.PriorityLimit() < model.MaxPriority && !next.FairTurns {
		return reject(command.SettingRefused, "a max_priority below %d needs fair_turns, which separates the jobs of users; set both", model.MaxPriority)
	}
	t.setSettings(next)
	return outcome{}
}

// isValidRetention reports whether ms is large enough for keep_results_ms, or restores its default.
func (v *View) isValidRetention(ms int64) bool {
	return ms >= minuteMS || (ms == 0 && v.AllowsUnlimitedRetention())
}

func (t *txn) setSettings(next model.Settings) {
	was := t.settings
	t.settings = next
	t.adjustTurns(&was)
	if was.SkipFullGPUs != next.SkipFullGPUs || was.SmallestFirst != next.SmallestFirst {
		t.sched = newScheduler(t.View)
		t.noteAllCards()
	}
	if was.AgingMS != next.AgingMS {
		t.rekeyQueue()
	}
	if was.KeepResultsMS != next.KeepResultsMS {
		t.reviewAllRetained()
	}
	if next.IdleAfterMS == 0 {
		t.forgetIdle()
	}
	t.reviewWithholding()
	t.emit(command.Event{Kind: command.EventSettings})
}

// rekeyQueue computes the place of every queued job for the new aging, including those that wait for
// their other hosts.
func (t *txn) rekeyQueue() {
	for _, j := range t.jobsAt(&t.byState, int64(model.JobQueued)) {
		row := *j
		row.QueueAtMS = t.queueKey(row.QueuedUptimeMS, row.Priority)
		t.putJob(row)
	}
}
