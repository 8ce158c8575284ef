package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// jobEnqueue queues all jobs of the command, or none.
func (t *txn) jobEnqueue(b *command.JobEnqueue, identity string) outcome {
	t.evicted = slices.Sorted(slices.Values(b.Evicted))
	if slices.ContainsFunc(b.Jobs, func(s model.JobSpec) bool { return s.Serves != nil }) {
		return reject(command.BadRequest, "only a service submits its jobs; use: rc service set")
	}
	if b.FromJob != nil {
		return t.commandEnqueue(b)
	}
	if a := checkKeepInArray(b); a.Code != command.OK {
		return a
	}
	if b.HasTemplate() {
		return t.arrayEnqueue(b, identity)
	}
	if len(b.Jobs) == 0 {
		return reject(command.BadRequest, "the request contains no job; name at least one")
	}
	if int64(len(b.Jobs)) > t.settings.MaxArray {
		return reject(command.ArrayTooLarge, "an array can have at most %d jobs and this one has %d; split it", t.settings.MaxArray, len(b.Jobs))
	}
	rows := slices.Grow(make([]model.Job, 0, 1), len(b.Jobs)) // on the stack, while the scheduler gets only copies
	for i := range b.Jobs {
		s := &b.Jobs[i] // its fields can be replaced, but the journal shares what they refer to
		if s.Kind == model.KindJob && s.Hold == 0 {
			s.Hold = s.Of
		}
		s.SelectHosts()
		if a := t.checkSpec(s, identity); a.Code != command.OK {
			if len(b.Jobs) > 1 {
				a.Message = fmt.Sprintf("job %d of the array: %s", i+1, a.Message)
			}
			return a
		}
		if s.Hosts > 1 && len(b.Jobs) > 1 {
			return reject(command.BadRequest, "job %d of the array: a job on several hosts cannot be in an array; submit it separately", i+1)
		}
		for rank := range max(s.Hosts, 1) {
			rows = append(rows, t.newJob(s, identity))
			row := &rows[len(rows)-1]
			row.Rank, row.Repeats = rank, b.Again
			row.Large = len(b.Jobs) == 1 && t.isLarge(row, t.UptimeMS(), 0)
		}
	}
	if a := t.checkRoomInside(rows); a.Code != command.OK {
		return a
	}
	if a := t.checkCopies(rows); a.Code != command.OK {
		return a
	}
	var hold *model.Job
	var kept []string
	if b.Repeats != 0 {
		hold, kept = t.keptDevices(b, new(rows[0]))
	}
	if a := t.checkQueue(rows); a.Code != command.OK && hold == nil {
		return a
	}
	for i := range b.Jobs {
		t.readSources(&b.Jobs[i])
	}
	var a outcome
	first := t.meta.LastJob + 1
	for _, row := range rows {
		t.meta.LastJob++
		row.Number = t.meta.LastJob
		if len(rows) > 1 {
			row.Array = first
		}
		row.VolumeSubdir = t.volumeSubdir(&row)
		a.jobs = append(a.jobs, row.Number)
		t.emit(command.Event{Kind: command.EventJobQueued, Job: row.Number})
		switch { // these are never queued
		case row.Hold != 0:
			t.placeInside(row)
			continue
		case row.Kind == model.KindCopy:
			t.placeCopy(row)
			continue
		case hold != nil:
			t.takeOver(row, hold, kept)
			continue
		}
		t.putJob(row)
		if row.NoWait && row.Rank == 0 {
			t.noWait = append(t.noWait, row.Number)
		}
	}
	return a
}

// Limits of texts and durations in all commands, in bytes and seconds.
const (
	maxNote     = model.MaxNoteBytes
	maxRuntimeS = model.MaxDurationS
	maxNamed    = 128 // of a name in a rejection or a stored reason
)

// checkSpec rejects invalid jobs, and those that this cluster cannot run.
func (t *txn) checkSpec(s *model.JobSpec, identity string) outcome {
	switch err := s.ValidateOptions(); {
	case errors.Is(err, model.ErrPriority):
		return reject(command.PriorityOutOfRange, "%s", err)
	case err != nil:
		return reject(command.BadRequest, "%s", err)
	}
	if a := t.checkDefaultCommand(s); a.Code != command.OK {
		return a
	}
	if n := model.EnvBytes(s.Env); n > t.settings.MaxEnvBytes {
		return reject(command.EnvTooLarge, "the environment has %d bytes and the limit is %d; pass large values in a file", n, t.settings.MaxEnvBytes)
	}
	if a := t.checkKeep(s); a.Code != command.OK {
		return a
	}
	if a := t.acceptSources(s, identity); a.Code != command.OK {
		return a
	}
	if a := t.acceptAfter(s); a.Code != command.OK {
		return a
	}
	switch {
	case len(s.Notify) > 0 && !t.meta.Webhooks:
		return reject(command.BadRequest, "this cluster sends no notifications; submit the job without notify, or ask an operator to set --webhook-url")
	case s.Kind == model.KindCopy:
		return t.checkCopy(s, identity)
	case s.Hold != 0:
		return t.checkInside(s, identity)
	}
	if a := t.checkDevices(s); a.Code != command.OK {
		return t.blameVolumes(s, a)
	}
	return t.checkAccess(s, identity)
}

// checkDevices rejects a job for the queue that the registered devices cannot run.
func (t *txn) checkDevices(s *model.JobSpec) outcome {
	if s.Pinned != "" {
		return t.checkPinned(s)
	}
	if t.meta.Feature >= command.LevelParts && !s.MayShareGPU() && strings.Contains(s.Selector, model.PartLabel) {
		return reject(command.BadSelector, "a selector cannot ask for parts of GPUs; use --vram, with one device").with(steps.ListDevices)
	}
	if a := t.checkSelector(s.Selector, s.MaxRuntimeS); a.Code != command.OK {
		return t.blameDisplay(s, t.blameVRAM(s, t.blameRequirements(s, a)))
	}
	if a := t.checkSet(s); a.Code != command.OK {
		return t.blameDisplay(s, t.blameRequirements(s, a))
	}
	return t.checkBundleHosts(s)
}

const submitterTooLong = "the submitter is longer than 256 bytes or contains a control character"

// badName reports whether a text is not a valid submitter. The empty text is valid, because
// administrators can omit their name.
func badName(text string) bool { return model.CheckSubmitter(text) != nil }

// clip shortens a text to the maximum length of a note in a row.
func clip(text string) string { return textfmt.Ellipsis(text, maxNote) }

// short shortens a name for a message.
func short(text string) string { return textfmt.Ellipsis(text, maxNamed) }

func (t *txn) checkPinned(s *model.JobSpec) outcome {
	ids := s.PinnedDevices()
	if !slices.IsSorted(ids) || len(slices.Compact(slices.Clone(ids))) != len(ids) || s.Count != 0 && int(s.Count) != len(ids) {
		return reject(command.BadRequest, "the devices %q are not sorted, contain one twice, or are not %d; name each once", short(s.Pinned), s.Count)
	}
	for i, id := range ids {
		d := t.devices.get(id)
		switch {
		case (d == nil || d.Absent) && t.dividedText(id) != "":
			return reject(command.UnknownDevice, "%s", t.dividedText(id)).with(steps.ListDevices)
		case d == nil:
			return reject(command.UnknownDevice, "no such device %q", short(id)).with(steps.ListDevices)
		case d.Absent:
			return reject(command.UnknownDevice, "%s is no longer declared by its host; choose another device", d.ID).with(steps.ListDevices)
		case i > 0 && d.Host != t.mustDevice(ids[0]).Host:
			return reject(command.BadRequest, "%s and %s are on different hosts; name devices of one host, or use a selector and several hosts", ids[0], d.ID)
		case !scheduler.Tolerates(d.MaxRuntimeS, s.MaxRuntimeS):
			return reject(command.RuntimeAboveLimit, "%s is more than %s allows (%s); request less or use another device", model.Seconds(s.MaxRuntimeS), d.ID, model.Seconds(d.MaxRuntimeS)).
				with(steps.ListDevices)
		}
	}
	if a := t.checkVRAM(ids, s); a.Code != command.OK {
		return a
	}
	if a := t.checkHostSize(ids[0], s); a.Code != command.OK {
		return a
	}
	if a := checkVolumeHost(t.mustDevice(ids[0]).Host, s); a.Code != command.OK {
		return a
	}
	return t.checkProtocol(ids, s)
}

// checkProtocol rejects a job with an option that the agent of its host does not support.
func (t *txn) checkProtocol(devices []string, s *model.JobSpec) outcome {
	d := t.devices.get(devices[0])
	switch {
	case d == nil || s.HostProtocol() == 0 || scheduler.Supports(d, s):
		return outcome{}
	case len(s.Volumes) > 0:
		return reject(command.NoMatchingDevice, "host %s has an older version of rcd, which cannot mount volumes; upgrade it", d.Host).
			with(steps.ListDevices)
	case s.Setup != "":
		return reject(command.NoMatchingDevice, "host %s has an older version of rcd, which cannot run a set-up; upgrade it, or use another host", d.Host).
			with(steps.ListDevices)
	case len(s.Secrets) > 0:
		return reject(command.NoMatchingDevice, "host %s has an older version of rcd, which does not mask secrets; upgrade it, or use another host", d.Host).
			with(steps.ListDevices)
	case s.Bundle != nil && !s.UsesResults() && s.Serves == nil:
		return reject(command.BundleUnsupported, "host %s has an older version of rcd, which cannot fetch the files of this job; upgrade it, or use another host", d.Host).
			with(steps.ShowVersions)
	}
	return reject(command.NoMatchingDevice, "host %s has an older version of rcd, which does not support an option of this job; upgrade it, or use another host", d.Host).
		with(steps.ListDevices)
}

// checkRuntime rejects a runtime that one of the devices does not allow.
func (t *txn) checkRuntime(devices []string, runtimeS int64) outcome {
	for _, id := range devices {
		if d := t.devices.get(id); d != nil && !scheduler.Tolerates(d.MaxRuntimeS, runtimeS) {
			return reject(command.RuntimeAboveLimit, "%s is more than %s allows (%s); request less", model.Seconds(runtimeS), d.ID, model.Seconds(d.MaxRuntimeS)).
				with(steps.ListDevices)
		}
	}
	return outcome{}
}

// checkSelector rejects a selector that no registered device matches, and a runtime that none of the
// matching devices allows.
func (t *txn) checkSelector(text string, runtimeS int64) outcome {
	parsed, err := t.lastSelector.parse(t.View, text)
	if err != nil {
		return reject(command.BadSelector, "%s.", err).with(steps.ListDevices)
	}
	matched, tolerated := t.sched.Serves(text, parsed, runtimeS)
	onlyVRAM := strings.HasPrefix(text, "!"+model.SlotLabel) // the submitter gave no selector
	switch {
	case !matched && onlyVRAM:
		return reject(command.NoMatchingDevice, "no registered GPU meets the requirements of the job").with(steps.ListDevices)
	case !tolerated && onlyVRAM:
		return reject(command.RuntimeAboveLimit, "%s is more than any device with enough GPU memory allows; request less", model.Seconds(runtimeS)).
			with(steps.ListDevices)
	case !matched:
		return reject(command.NoMatchingDevice, "no registered device matches %q", short(model.WithoutProtocol(text))).with(steps.ListDevices)
	case !tolerated && model.WithoutProtocol(text) == "": // a job without a GPU needs no selector either
		return reject(command.RuntimeAboveLimit, "%s is more than any slot allows (cpu_slot_max_runtime); request less", model.Seconds(runtimeS)).
			with(steps.ListDevices)
	case !tolerated:
		return reject(command.RuntimeAboveLimit, "%s is more than any device that matches %q allows; request less", model.Seconds(runtimeS), short(model.WithoutProtocol(text))).
			with(steps.ListDevices)
	}
	return outcome{}
}

// newJob returns the row of a checked job, without a number.
func (t *txn) newJob(s *model.JobSpec, identity string) model.Job {
	j := model.Job{
		JobSpec: *s, State: model.JobQueued, Identity: identity, RuntimeRequested: s.MaxRuntimeS > 0,
		SubmittedAtMS: t.NowMS(), QueuedAtMS: t.NowMS(), QueuedUptimeMS: t.UptimeMS(), Gates: t.afterGate(s.After),
	}
	j.MaxRuntimeS, j.IdleTimeoutS, j.StartWithinMS = max(s.MaxRuntimeS, 0), max(s.IdleTimeoutS, 0), 0
	j.KeepsAll = t.meta.Feature >= command.LevelServed && t.followsWork(&j)
	if j.Kind == model.KindHold {
		j.Command = []string{"hold"}
	}
	if n := len(j.PinnedDevices()); n > 1 {
		j.Count = uint32(n)
	}
	if s.StartWithinMS != 0 {
		j.StartByMS = max(j.QueuedUptimeMS+s.StartWithinMS, 1)
	}
	if j.Kind != model.KindCopy {
		setCeiling(t.View, &j, j.PinnedDevices()) // a job with a selector gets its ceiling when it is placed
	}
	j.QueueAtMS = t.queueKey(j.QueuedUptimeMS, j.Priority)
	j.AdminPriority = t.caller == model.RoleAdmin && j.Priority > 0 && t.meta.Feature >= levelQueue
	return j
}

// checkQueue rejects jobs that would exceed the limits of the queue. Jobs inside holds and copies are
// never queued. A single job that a free device can run is accepted, so that a queue full of jobs for
// other devices does not block it. Several such jobs in one entry may need the same device, so the
// limit can be exceeded by less than one entry.
func (t *txn) checkQueue(all []model.Job) outcome {
	neverQueued := func(j model.Job) bool { return j.Hold != 0 || j.Rank != 0 || j.Kind == model.KindCopy }
	rows := all
	if slices.ContainsFunc(all, neverQueued) {
		rows = slices.DeleteFunc(slices.Clone(all), neverQueued)
	}
	if len(rows) == 0 {
		return outcome{}
	}
	if t.meta.Feature >= levelFair {
		return t.admitToQueue(rows, int64(len(rows)), bytesOfAllRanks(rows))
	}
	full := int64(t.queueLen()+len(rows)) > t.settings.MaxQueued
	if full && !(len(rows) == 1 && t.sched.Placeable(new(rows[0]), t.UptimeMS())) {
		return reject(command.QueueFull, "the queue is full (max_queued is %d); try again when some jobs have started", t.settings.MaxQueued).
			with(steps.ShowQueue)
	}
	if t.queuedBytes+bytesOfAllRanks(rows) > t.settings.MaxQueuedBytes {
		return reject(command.QueueFull, "the queue is full (max_queued_bytes is %d); try again when some jobs have started, or shorten environments and commands", t.settings.MaxQueuedBytes).
			with(steps.ShowQueue)
	}
	if fresh := t.newSelectors(rows); fresh > 0 && int64(t.sched.Selectors()+fresh) > t.settings.MaxSelectors {
		return reject(command.TooManySelectors, "the queued jobs already use %d different selectors and lists of devices, which is the limit; use one of them, or try again later", t.settings.MaxSelectors)
	}
	return outcome{}
}

// bytesOfAllRanks returns the memory that jobs of rank 0 need in the queue.
func bytesOfAllRanks(rows []model.Job) (bytes int64) {
	for i := range rows {
		bytes += jobBytes(&rows[i]) * int64(max(rows[i].Hosts, 1))
	}
	return bytes
}

// newSelectors returns the number of selectors and lists of devices that jobs add to the queue.
func (t *txn) newSelectors(rows []model.Job) int {
	var fresh []string
	for i := range rows {
		if text := t.sched.NewSelector(&rows[i]); text != "" {
			if _, known := t.held.gated.Get(targetKey(&rows[i])); !known {
				fresh = append(fresh, text)
			}
		}
	}
	slices.Sort(fresh)
	return len(slices.Compact(fresh))
}
