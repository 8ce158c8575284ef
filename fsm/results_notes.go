package fsm

import (
	"cmp"
	"slices"

	"rcd/model"
)

// This file builds the notes that warn an owner when an attempt starts with missing or outdated
// files.

// startNotes returns the notes for a starting attempt. j must still contain the previous attempt's
// Work.
func (t *txn) startNotes(j *model.Job, prepared *model.Prepared) (notes []model.WorkNote) {
	add := func(n model.WorkNote) {
		n.Attempt, n.AtMS = j.Attempt+1, t.NowMS()
		notes = append(notes, n)
	}
	w := j.Work
	reused := w.Reuses // an older host does not report it
	if prepared != nil {
		reused = prepared.Reused
	}
	// Only the last run's directory counts as reused. Any other directory belongs to an older
	// attempt, or to one whose start was never reported and so produced no notes.
	reused = reused && w.Run.Host == j.Host
	if w.Restored && !j.NoResults {
		add(model.WorkNote{Kind: model.NoteRestored, WrittenAtMS: max(j.QueuedAtMS, w.Run.EndedAtMS)})
	}
	if note, ok := t.missingOwn(j, reused); ok {
		add(note)
	}
	if note, ok := t.missingUnreported(j, prepared); ok {
		add(note)
	}
	// The remaining notes concern only a newly built directory.
	if reused {
		return notes
	}
	if prepared == nil { // its agent may have been downgraded since the job got the host
		if storedMS := max(t.storedAtMS(j), t.sourcesStoredAtMS(j)); storedMS != 0 {
			add(model.WorkNote{Kind: model.NoteOldHost, Host: j.Host, WrittenAtMS: storedMS})
		}
	} else if prepared.Lost {
		add(model.WorkNote{Kind: model.NoteLost, WrittenAtMS: t.storedAtMS(j)})
	}
	if j.Rank != 0 && (!j.KeepsAll || t.notesSource(j)) {
		return notes
	}
	incomplete := t.missingOfSources(j)
	if note := cmp.Or(incomplete, w.Lacks); note != nil {
		add(*note)
	}
	if prepared == nil || !w.Run.IsZero() || j.Rank != 0 {
		return notes
	}
	if prepared.Replaced > 0 {
		add(model.WorkNote{Kind: model.NoteReplaced, Count: prepared.Replaced})
	}
	for _, note := range missingPathNotes(j, prepared.Missing) {
		if incomplete == nil || note.Missing.Path != "." { // that note explains a source without files
			add(note)
		}
	}
	return notes
}

// missingPathNotes returns notes for the requested paths that a host did not find, ignoring invalid
// entries. missing can be nil.
func missingPathNotes(j *model.Job, missing *model.MissingPaths) (notes []model.WorkNote) {
	if missing == nil {
		return nil
	}
	wanted := j.WantedPaths()
	for _, m := range missing.First[:min(len(missing.First), model.MaxMissingPaths)] {
		if uint64(m.Index) < uint64(len(wanted)) && model.ValidNearest(m.Nearest) {
			notes = append(notes, model.WorkNote{Kind: model.NoteMissing, Missing: new(wanted[m.Index]), Nearest: m.Nearest})
		}
	}
	if len(notes) > 0 {
		notes[len(notes)-1].Count = missing.More
	}
	return notes
}

// notesSource reports whether any rank already has a note about a source for this attempt. Checking
// only rank 0 would miss problems: it may run on the source's host, and each rank resumes different
// files outside --results.
func (v *View) notesSource(j *model.Job) bool {
	return slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool {
		return slices.ContainsFunc(rank.WorkState().Notes, func(n model.WorkNote) bool { return n.Attempt == j.Attempt+1 && n.Source != 0 })
	})
}

// missingOwn returns a note if this attempt lacks files that the previous attempt wrote. Rank 0
// starts first and carries the note for all ranks.
func (v *View) missingOwn(j *model.Job, reused bool) (model.WorkNote, bool) {
	if j.Rank != 0 {
		return model.WorkNote{}, false
	}
	if j.NoResults && !j.Work.Released {
		return model.WorkNote{}, false
	}
	if reused && j.Hosts <= 1 {
		return model.WorkNote{}, false
	}
	ranks := v.Ranks(j)
	ranks[0] = j
	deleted := j.Hosts <= 1 && j.Work.Reuses && (!j.Work.Run.Served || j.Work.Run.Host == j.Host)
	for _, in := range ownInputs(ranks) {
		l := v.obtained(j, in)
		if j.Hosts > 1 && l.unsaved == model.UnsavedUnreadable { // the other ranks lack it
			l = storedLocation(in.of, in.of.Work, in.part)
		}
		if deleted {
			l.unsaved = model.UnsavedDeleted
		}
		if l.outdated {
			return v.withLoss(unsavedNote(in, l), j, in), true
		}
	}
	return model.WorkNote{}, false
}

// missingUnreported returns a note if an attempt after Work.Run was lost before reporting its
// start, because it may have written files. No note is needed if the job reuses that attempt's
// directory. Rank 0 carries the note for all ranks.
func (v *View) missingUnreported(j *model.Job, prepared *model.Prepared) (model.WorkNote, bool) {
	if j.Rank != 0 || j.NoResults {
		return model.WorkNote{}, false
	}
	ranks := v.Ranks(j)
	ranks[0] = j
	for _, rank := range ranks {
		for _, a := range slices.Backward(rank.Earlier) {
			if a.Number <= rank.WorkState().Run.Attempt {
				break
			}
			lost := a.End == model.EndHostLost || a.End == model.EndSupervisorDied
			host, _ := model.SplitDeviceID(firstOf(a.Devices))
			reused := rank == j && host == j.Host && prepared != nil && prepared.Reused
			if lost && host != "" && !reused {
				return model.WorkNote{Kind: model.NoteUnreported, Host: host, WrittenAtMS: a.FinishedAtMS}, true
			}
		}
	}
	return model.WorkNote{}, false
}

// missingOfSources returns a note about sources whose latest results j does not receive, or nil.
func (v *View) missingOfSources(j *model.Job) (note *model.WorkNote) {
	for _, in := range v.sourceInputs(j) {
		l := v.obtained(j, in)
		if !l.outdated || readsLocally(j, in) {
			continue
		}
		if note != nil && in.part == model.PartRest {
			continue
		}
		if note == nil {
			note = new(unsavedNote(in, l))
			note.Source = in.of.Number
		}
		note.Count++
	}
	return note
}

// unsavedNote returns the note for an input whose available copy is outdated or missing.
func unsavedNote(in input, got location) model.WorkNote {
	run := in.of.WorkState().Run
	note := model.WorkNote{Kind: model.NoteUnsaved, Host: run.Host, WrittenAtMS: run.EndedAtMS, Cause: got.unsaved}
	if in.part == model.PartRest {
		note.Kind = model.NoteRest
	}
	if got.run != nil {
		note.VersionAtMS = got.run.EndedAtMS
	} else if got.version != nil && got.version.Bundle != nil {
		note.VersionAtMS = got.version.AtMS
	}
	return note
}

// storedAtMS returns when any of a job's ranks last stored results, or 0.
func (v *View) storedAtMS(j *model.Job) (atMS int64) {
	for _, each := range v.Ranks(j) {
		if storedBundle(each) != nil {
			atMS = max(atMS, each.Work.Stored.AtMS)
		}
	}
	return atMS
}

// sourcesStoredAtMS returns when any of a job's sources last stored results, or 0.
func (v *View) sourcesStoredAtMS(j *model.Job) (atMS int64) {
	for _, in := range v.sourceInputs(j) {
		if in.part == model.PartPaths {
			atMS = max(atMS, v.storedAtMS(in.of))
		}
	}
	return atMS
}
