package api

import (
	"cmp"
	"slices"
	"time"

	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

// addResults adds the options about results, and their state on the host of one rank.
func addResults(out *wire.Job, who Identity, j *model.Job) {
	out.Results, out.NoResults, out.From = j.Results, j.NoResults, sourceIDs(j.From)
	if len(j.Results) > 0 && !j.OwnedBy(who.Scope, "") {
		out.Results = []string{"."}
	}
	if j.OwnedBy(who.Scope, "") {
		out.Mirror = j.Mirror
		out.Volumes, out.VolumeSubdir = j.Volumes, j.VolumeSubdir
	}
	if len(j.FromPaths) > 0 && j.OwnedBy(who.Scope, "") {
		out.FromPaths = j.NamedSources()
	}
	out.ResumeSaved, out.Unfetched = j.ResumeSaved, int(j.Unfetched)
	if j.Resume != 0 {
		out.Resume = model.JobID(j.Resume)
	}
	if j.Work != nil || j.HasDirectory() {
		out.Work = wireWork(who, []*model.Job{j})
	}
	if out.Directory == "" && j.Host == "" { // it waits again, or has ended while it did
		out.Directory = j.WorkState().Run.Directory
	}
}

// sourceIDs keeps the order, because later sources replace the files of earlier ones.
func sourceIDs(sources []model.Dependency) (ids []string) {
	for _, d := range sources {
		ids = append(ids, d.ID())
	}
	return ids
}

// wireWork returns the state of the results of the ranks of a job, or nil if there is nothing to tell.
func wireWork(who Identity, ranks []*model.Job) *wire.Work {
	var out wire.Work
	for _, j := range ranks {
		w := j.WorkState()
		if !w.Run.IsZero() {
			out.Hosts = append(out.Hosts, w.Run.Host)
		}
		out.Uploading = out.Uploading || j.Uploading()
		if out.Unsaved == "" && !w.Current() {
			out.Unsaved, out.UnsavedText = w.Unsaved.String(), w.Unsaved.Text()
		}
		if w.BoundTo != "" {
			out.BoundTo, out.BoundSince = w.BoundTo, optionalTime(w.BoundAtMS)
		}
		for _, note := range notesOf(&w, j.OwnedBy(who.Scope, "")) {
			if !slices.Contains(out.Notes, note) {
				out.Notes = append(out.Notes, note)
			}
		}
	}
	addServed(&out, ranks)
	if len(out.Hosts) == 0 && out.BoundTo+out.FetchFrom == "" && out.AwaySince == nil {
		return nil
	}
	slices.SortStableFunc(out.Notes, func(a, b wire.WorkNote) int { return int(a.Attempt) - int(b.Attempt) })
	out.Stored = wireStored(ranks)
	out.Rest, out.Saved = wireVersion(ranks, restVersion), wireVersion(ranks, savedVersion)
	if rest := wireVersion(ranks, savedRestVersion); rest != nil && out.Saved != nil {
		out.Saved.Files += rest.Files
		out.Saved.Bytes += rest.Bytes
	}
	return &out
}

// addServed adds the state of what hosts serve.
func addServed(out *wire.Work, ranks []*model.Job) {
	out.Served = len(out.Hosts) > 0
	for _, j := range ranks {
		w := j.WorkState()
		if out.Served && !w.Run.IsZero() {
			out.Served = serves(&w) && !j.NoResults
		}
		out.FetchFrom = cmp.Or(out.FetchFrom, w.FetchFrom)
		out.AwaySince = cmp.Or(out.AwaySince, optionalTime(w.AwaySinceMS))
		restPending := j.WantsRest() && w.RestUnsaved == 0
		out.RestUploading = out.RestUploading || restPending
		if !w.RestCurrent() {
			out.RestUnsaved = cmp.Or(out.RestUnsaved, w.RestUnsaved.String())
		}
		if w.Sizes != nil {
			out.Sizes = cmp.Or(out.Sizes, &model.ResultSizes{})
			out.Sizes.Files += w.Sizes.Files
			out.Sizes.Bytes += w.Sizes.Bytes
			out.Sizes.RestFiles += w.Sizes.RestFiles
			out.Sizes.RestBytes += w.Sizes.RestBytes
		}
	}
}

// serves reports whether nothing is known that keeps the host of an attempt from serving its results.
func serves(w *model.Work) bool {
	return w.Run.Served && !w.Unsaved.Final() && w.Unsaved != model.UnsavedUnreadable
}

// wireStored returns the sum of what the cluster has of the ranks of a job, or nil if none has stored a version.
func wireStored(ranks []*model.Job) *wire.StoredResults { return wireVersion(ranks, storedVersion) }

// A versionOf selects a version, which can be nil, and reports whether it has all that the job has written there.
type versionOf func(*model.Work) (version *model.Version, current bool)

func storedVersion(w *model.Work) (*model.Version, bool) { return w.Stored, w.Current() }
func savedVersion(w *model.Work) (*model.Version, bool)  { return w.Saved, false }
func restVersion(w *model.Work) (*model.Version, bool)   { return w.Rest, w.RestCurrent() }

func savedRestVersion(w *model.Work) (*model.Version, bool) { return w.SavedRest(), false }

// wireVersion is wireStored for any version.
func wireVersion(ranks []*model.Job, of versionOf) *wire.StoredResults {
	out, needed := wire.StoredResults{Complete: true}, false
	var until time.Time
	for _, j := range ranks {
		w := j.WorkState()
		version, current := of(&w)
		out.Complete = out.Complete && (w.Run.IsZero() || current)
		needed = needed || w.Read || !j.State.Terminal()
		if version == nil {
			continue
		}
		out.Attempt = max(out.Attempt, version.Attempt)
		if at := wireTime(version.AtMS); at.After(out.At) {
			out.At = at
		}
		if b := version.Bundle; b != nil {
			out.Files, out.Bytes = out.Files+b.Files, out.Bytes+b.Bytes
			if expiry := wireTime(max(version.AtMS, j.FinishedAtMS)).Add(model.DefaultKeepResults); expiry.After(until) {
				until = expiry
			}
		}
	}
	if out.Attempt == 0 {
		return nil
	}
	if !needed && !until.IsZero() {
		out.Until = &until
	}
	return &out
}

// notesOf returns the notes of a rank. The one about an eviction is derived from the row.
func notesOf(w *model.Work, owner bool) (notes []wire.WorkNote) {
	for _, n := range w.Notes {
		notes = append(notes, wire.WorkNote{Attempt: n.Attempt, At: wireTime(n.AtMS), Message: n.TextFor(owner)})
	}
	if w.EvictedAtMS != 0 {
		notes = append(notes, wire.WorkNote{Attempt: w.Run.Attempt, At: wireTime(w.EvictedAtMS), Message: fsm.EvictionText(w)})
	}
	return notes
}

// applyKeep corrects the times in a result of wireWork, which knows only the default of keep_results_ms.
func (v *view) applyKeep(w *wire.Work) *wire.Work {
	if w == nil {
		return nil
	}
	for _, version := range []*wire.StoredResults{w.Stored, w.Rest, w.Saved} {
		if version != nil && version.Until != nil {
			since := version.Until.Add(-model.DefaultKeepResults)
			*version.Until = wireTime(v.TimeAfter(since.UnixMilli(), v.KeepResultsMS()))
		}
	}
	return w
}
