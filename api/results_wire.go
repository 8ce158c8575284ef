package api

import (
	"slices"
	"time"

	"rcd/internal/bundle"
	"rcd/model"
	"rcd/wire"
)

// addResults adds the options about results, and their state on the host of one rank.
func addResults(out *wire.Job, who Identity, j *model.Job) {
	out.Results, out.NoResults, out.From = j.Results, j.NoResults, sourceIDs(j.From)
	if len(j.Results) > 0 && !j.OwnedBy(who.Scope, "") {
		out.Results = []string{"."}
	}
	if j.Resume != 0 {
		out.Resume = model.JobID(j.Resume)
	}
	out.Work = wireWork([]*model.Job{j})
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
func wireWork(ranks []*model.Job) *wire.Work {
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
		for _, n := range w.Notes {
			note := wire.WorkNote{Attempt: n.Attempt, At: wireTime(n.AtMS), Message: n.Text()}
			if !slices.Contains(out.Notes, note) {
				out.Notes = append(out.Notes, note)
			}
		}
	}
	if len(out.Hosts) == 0 && out.BoundTo == "" {
		return nil
	}
	slices.SortStableFunc(out.Notes, func(a, b wire.WorkNote) int { return int(a.Attempt) - int(b.Attempt) })
	out.Stored = wireStored(ranks)
	return &out
}

// wireStored returns the sum of what the cluster has of the ranks of a job, or nil if none has stored a version.
func wireStored(ranks []*model.Job) *wire.StoredResults {
	out, needed := wire.StoredResults{Complete: true}, false
	var until time.Time
	for _, j := range ranks {
		w := j.WorkState()
		out.Complete = out.Complete && (w.Run.IsZero() || w.Current())
		needed = needed || w.Read || !j.State.Terminal()
		if w.Stored == nil {
			continue
		}
		out.Attempt = max(out.Attempt, w.Stored.Attempt)
		if at := wireTime(w.Stored.AtMS); at.After(out.At) {
			out.At = at
		}
		if b := w.Stored.Bundle; b != nil {
			out.Files, out.Bytes = out.Files+b.Files, out.Bytes+b.Bytes
			if kept := wireTime(max(w.Stored.AtMS, j.FinishedAtMS)).Add(bundle.Kept); kept.After(until) {
				until = kept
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
