package fsm

import (
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// jobChange changes the options of all ranks of a queued job. The submission time is preserved, so
// the job is positioned as if it had been submitted with the new options.
func (t *txn) jobChange(b *command.JobChange) outcome {
	if b.Typed && !b.Array {
		return t.jobTyped(b)
	}
	if a := checkChange(b); a.Code != command.OK {
		return a
	}
	if b.Array {
		return t.arrayChange(b)
	}
	j, a := t.owned(b.Job, b.By, b.Identity, b.Admin)
	if j == nil {
		return a
	}
	if b.SetAtOnce {
		return refuseAtOnce(j)
	}
	ranks := t.Ranks(j)
	if t.anyRetryWaits(ranks) {
		if !onlyStopsWaiting(b) {
			return reject(command.NotChangeable, "job %s waits for a host that is not in contact, and only a queued job can be changed", j.ID()).
				with(suggest.RC("End the wait", "change", j.ID(), "--stop-waiting"))
		}
		t.stopRetryWaits(ranks)
		return outcome{jobs: []uint64{j.Number}}
	}
	for _, each := range ranks {
		if a := t.checkStillQueued(each); a.Code != command.OK {
			return a
		}
	}
	if j.Template != nil && (b.Priority != nil || b.Name != nil) {
		return reject(command.NotChangeable, "job %s has the priority and the name of its array; use rc change %s to change them for all of its jobs", j.ID(), model.ArrayID(j.Array)).
			with(steps.ListMembers(model.ArrayID(j.Array)))
	}
	if (b.NoResults || b.StopWaiting) && !j.HasDirectory() {
		return refuseNoResults(j.ID())
	}
	if a := t.checkNewLimit(ranks[0], b.MaxRuntimeS); a.Code != command.OK {
		return a
	}
	what := changeText(b)
	for _, each := range ranks {
		t.putChanged(*each, b, what)
	}
	return outcome{jobs: []uint64{j.Number}}
}

// jobTyped makes a job's logs private because its owner has typed into its terminal.
func (t *txn) jobTyped(b *command.JobChange) outcome {
	j, a := t.owned(b.Job, b.By, b.Identity, false)
	switch {
	case j == nil:
		return a
	case j.Screen == "" || j.State.Terminal():
		return reject(command.NotChangeable, "job %s has no keyboard", j.ID()).with(steps.ShowJob(j.ID()))
	case !j.Typed:
		row := *j
		row.Typed = true
		t.putJob(row)
		t.emit(command.Event{Kind: command.EventJobChanged, Job: j.Number, Reason: "private output, because its owner has typed"})
	}
	return outcome{jobs: []uint64{j.Number}}
}

// arrayChange atomically changes all queued members of an array.
func (t *txn) arrayChange(b *command.JobChange) outcome {
	s, members, a := t.ownedArray(b.Job, b.By, b.Identity, b.Admin)
	switch {
	case s == nil:
		return a
	case s.Ended():
		return reject(command.NotChangeable, "array %s has already ended (%s)", s.ID(), resultText(s)).
			with(t.againArrayStep("Submit it with other options", s, members))
	case (b.NoResults || b.StopWaiting) && !s.First.HasDirectory():
		return refuseNoResults(s.ID())
	case b.SetAtOnce && s.Template == nil:
		return reject(command.NotChangeable, "array %s is a batch of separate jobs, without limits; omit --at-once", s.ID()).
			with(steps.ListMembers(s.ID()))
	case s.Queued == 0 && onlyStopsWaiting(b) && t.anyRetryWaits(members):
	case s.Queued == 0 && changesJobs(b):
		return reject(command.NotChangeable, "no job of array %s is queued", s.ID()).with(showExtend)
	}
	// Validate every member before changing any, so that a rejection has no effect.
	checked := false // the members of a template need the same devices
	for _, j := range members {
		alreadyChecked := checked && j.Claim == nil
		if j.State != model.JobQueued || alreadyChecked {
			continue
		}
		if a := t.checkNewLimit(j, b.MaxRuntimeS); a.Code != command.OK {
			return a
		}
		checked = j.Template != nil
	}
	if b.SetAtOnce {
		s.AtOnce, s.AtOnceChanged = int(min(b.AtOnce, model.MaxMembers)), true
	}
	array, what := t.changeTemplate(s, b), changeText(b)
	t.events = slices.Grow(t.events, s.Queued)
	for _, j := range members {
		row := *j
		link(&row, array)
		if row.State == model.JobQueued {
			t.putChanged(row, b, what)
		} else if row.Template != nil {
			t.notePriority(&row, b)
			t.putJob(row) // it keeps its time limit
		}
	}
	if b.StopWaiting {
		t.stopRetryWaits(members)
	}
	if b.SetAtOnce {
		t.applyAtOnce(t.Array(s.Number))
	}
	return outcome{array: s.Number}
}

// changesJobs reports whether a command changes any option other than an array's concurrency limit.
func changesJobs(b *command.JobChange) bool {
	return b.MaxRuntimeS != nil || b.Priority != nil || b.Name != nil || b.NoResults || b.StopWaiting
}

func refuseAtOnce(j *model.Job) outcome {
	if j.Template == nil {
		return reject(command.NotChangeable, "%s is no job of an array with --each; omit --at-once", j.ID()).with(steps.ShowJob(j.ID()))
	}
	return reject(command.NotChangeable, "--at-once is a limit of the array of job %s; use rc change %s to change it", j.ID(), model.ArrayID(j.Array)).
		with(steps.ListMembers(model.ArrayID(j.Array)))
}

func refuseNoResults(id string) outcome {
	return reject(command.NotChangeable, "%s has no directory of its own, so it has no results; omit no_results and stop_waiting", id).
		with(suggest.RC("Show the options", "change", "--help"))
}

// changeTemplate replaces the template of an array and returns its row, to which the caller links all
// members. It returns nil for a batch.
func (t *txn) changeTemplate(s *model.ArraySummary, b *command.JobChange) *model.Array {
	if s.Template == nil {
		return nil
	}
	template := *s.Template
	applyChange(&template.Spec, b)
	return t.replaceTemplate(s, &template)
}

// replaceTemplate stores an array with another template, and returns its row. The caller links all members to it.
func (t *txn) replaceTemplate(s *model.ArraySummary, template *model.Template) *model.Array {
	s.Template = template
	array, _ := t.arrays.put(s.Array)
	own, _ := t.tallies.all.Get(s.Number)
	first := *s.First
	// Remove the old template's index entries, then add the new template's.
	t.indexTemplate(&first, own, tally{})
	link(&first, array)
	t.indexTemplate(&first, tally{}, own)
	return array
}

// checkChange rejects a change that is empty or has values that are invalid for any job.
func checkChange(b *command.JobChange) outcome {
	var s model.JobSpec
	applyChange(&s, b)
	if err := model.CheckPriority(int(s.Priority)); err != nil {
		return reject(command.PriorityOutOfRange, "%s", err)
	}
	switch err := model.CheckJobName(s.Name); {
	case err != nil:
		return reject(command.BadRequest, "%s", err)
	case s.MaxRuntimeS < 0 || s.MaxRuntimeS > maxRuntimeS:
		return reject(command.BadRequest, "the maximum runtime must be from 0s to 3650d")
	case !changesJobs(b) && !b.SetAtOnce:
		return reject(command.BadRequest, "the request changes nothing; give a time limit, a priority or a name")
	}
	return outcome{}
}

// checkStillQueued rejects a job that has left the queue.
func (t *txn) checkStillQueued(j *model.Job) outcome {
	switch {
	case j.State == model.JobQueued:
		return outcome{}
	case j.State.Active():
		return reject(command.NotChangeable, "job %s is %s, and only a queued job can be changed; use rc extend %[1]s TIME to give it more time", j.ID(), j.State).
			with(showExtend)
	case j.Kind != model.KindJob:
		return reject(command.NotChangeable, "%s %s has already ended (%s); request a new one", j.Kind, j.ID(), j.State).with(steps.ShowQueue)
	}
	return reject(command.NotChangeable, "job %s has already ended (%s)", j.ID(), j.State).with(t.againStep("Submit it with other options", j))
}

// showExtend is the step for a job that needs more time but is not queued.
var showExtend = suggest.RC("Show how to give a running job more time", "extend", "--help")

// checkNewLimit validates a queued job's new time limit. A nil limitS means no change.
func (t *txn) checkNewLimit(j *model.Job, limitS *int64) outcome {
	if limitS == nil {
		return outcome{}
	}
	removesLimit := *limitS == 0 && j.RuntimeRequested
	longer := j.MaxRuntimeS != 0 && (*limitS > j.MaxRuntimeS || removesLimit)
	switch {
	case *limitS == 0 && j.Kind == model.KindHold:
		return reject(command.BadRequest, "a hold requires a duration")
	case longer && (j.Claim != nil || j.EndByMS != 0): // a longer limit could delay a reservation
		return reject(command.NotChangeable, "devices are being freed for job %s with its time limit of %s; request less, or use rc extend after its start", j.ID(), model.Seconds(j.MaxRuntimeS)).
			with(showExtend)
	case j.Claim != nil:
		return t.checkRuntime(j.Claim, *limitS)
	}
	return t.tolerated(j, *limitS)
}

func applyChange(s *model.JobSpec, b *command.JobChange) {
	if b.MaxRuntimeS != nil {
		s.MaxRuntimeS = *b.MaxRuntimeS
	}
	if b.Priority != nil {
		s.Priority = *b.Priority
	}
	if b.Name != nil {
		s.Name = *b.Name
	}
	if b.NoResults {
		s.NoResults = true
	}
}

// putChanged applies a change to a queued job and stores it. what describes the change for the
// event.
func (t *txn) putChanged(row model.Job, b *command.JobChange, what string) {
	applyChange(&row.JobSpec, b)
	if b.MaxRuntimeS != nil {
		row.RuntimeRequested = row.MaxRuntimeS > 0
		setCeiling(t.View, &row, row.PinnedDevices())
	}
	t.notePriority(&row, b)
	if b.NoResults || b.StopWaiting {
		t.releaseWork(&row)
	}
	row.QueueAtMS = t.queueKey(row.QueuedUptimeMS, row.Priority)
	t.putJob(row)
	t.emit(command.Event{Kind: command.EventJobChanged, Job: row.Number, Reason: what})
}

// notePriority records whether an administrator set a job's new priority.
func (t *txn) notePriority(row *model.Job, b *command.JobChange) {
	if b.Priority != nil && t.meta.Feature >= levelQueue {
		row.AdminPriority, row.AddedPriority = b.Admin, 0
	}
}

// changeText returns the new values, such as "time limit 2h, priority 3".
func changeText(b *command.JobChange) string {
	var parts []string
	switch {
	case b.MaxRuntimeS == nil:
	case *b.MaxRuntimeS == 0:
		parts = append(parts, "no time limit of its own")
	default:
		parts = append(parts, "time limit "+model.Seconds(*b.MaxRuntimeS))
	}
	if b.Priority != nil {
		parts = append(parts, fmt.Sprint("priority ", *b.Priority))
	}
	switch {
	case b.Name == nil:
	case *b.Name == "":
		parts = append(parts, "no name")
	default:
		parts = append(parts, `name "`+*b.Name+`"`) // %q depends on the version of Unicode
	}
	if b.NoResults {
		parts = append(parts, "no results")
	}
	if b.StopWaiting {
		parts = append(parts, "no wait for files")
	}
	switch {
	case !b.SetAtOnce:
	case b.AtOnce == 0:
		parts = append(parts, "any number at once")
	default:
		parts = append(parts, fmt.Sprint("at most ", b.AtOnce, " at once"))
	}
	return strings.Join(parts, ", ")
}
