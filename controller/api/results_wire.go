package api

import (
	"cmp"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

// addResults copies j's options for result files, and the state of those files, to its API
// representation out. For a multi-node job, it covers only j's own host. The paths in the options
// are hidden unless who is the job's owner.
func addResults(out *wire.Job, who auth.Identity, j *model.Job) {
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
	// A requeued job has no host, and still has none if it is killed while queued. Show the
	// directory of its last run.
	if out.Directory == "" && j.Host == "" {
		out.Directory = j.WorkState().Run.Directory
	}
}

// sourceIDs returns the IDs of the jobs and arrays whose results a job starts with. It keeps their
// order, because files from later ones overwrite files from earlier ones.
func sourceIDs(sources []model.Dependency) (ids []string) {
	for _, d := range sources {
		ids = append(ids, d.ID())
	}
	return ids
}

// wireWork returns the state of a job's result files for the API, combined over its ranks (one per
// host of a multi-node job). It returns nil if there is nothing to report.
func wireWork(who auth.Identity, ranks []*model.Job) *wire.Work {
	var out wire.Work
	for _, j := range ranks {
		w := j.WorkState()
		if !w.Run.IsZero() {
			out.Hosts = append(out.Hosts, w.Run.Host)
		}
		out.Uploading = out.Uploading || j.Uploading()
		if j.OwnedBy(who.Scope, "") {
			out.OutsideModel = cmp.Or(out.OutsideModel, j.OutsideModel)
		}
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

// addServed fills in the fields of out that say whether a job's hosts can send its results directly
// to other hosts, and whether the job is waiting for such a transfer. It also sets the upload state
// of the files outside the --results paths, and the total sizes.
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

// serves reports whether the host that last ran a job can send the job's results directly to other
// hosts, as far as the cluster state shows.
func serves(w *model.Work) bool {
	return w.Run.Served && !w.Unsaved.Final() && w.Unsaved != model.UnsavedUnreadable
}

// wireStored totals a job's latest stored results over all of its hosts, or returns nil if there
// are none.
func wireStored(ranks []*model.Job) *wire.StoredResults { return wireVersion(ranks, storedVersion) }

// A versionOf function picks one of the stored versions of a job's results, such as the latest
// upload or the one from rc save. version is nil if there is no such upload. current reports
// whether it holds the final files of the job's last run.
type versionOf func(*model.Work) (version *model.Version, current bool)

func storedVersion(w *model.Work) (*model.Version, bool) { return w.Stored, w.Current() }
func savedVersion(w *model.Work) (*model.Version, bool)  { return w.Saved, false }
func restVersion(w *model.Work) (*model.Version, bool)   { return w.Rest, w.RestCurrent() }

func savedRestVersion(w *model.Work) (*model.Version, bool) { return w.SavedRest(), false }

// wireVersion totals the files and bytes in one stored version of a job's results over all of the
// job's hosts (ranks). The versionOf argument selects the version. The result is nil if no host has
// stored that version.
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
	// Results do not expire while an unfinished job needs them.
	if !needed && !until.IsZero() {
		out.Until = &until
	}
	return &out
}

// notesOf returns the user-facing notes about what happened to a job's result files. It adds a note
// if the controllers deleted the files to free space, because that event is recorded only in
// w.EvictedAtMS. Private paths are included only if owner is true.
func notesOf(w *model.Work, owner bool) (notes []wire.WorkNote) {
	for _, n := range w.Notes {
		notes = append(notes, wire.WorkNote{Attempt: n.Attempt, At: wireTime(n.AtMS), Message: n.TextFor(owner)})
	}
	if w.EvictedAtMS != 0 {
		notes = append(notes, wire.WorkNote{Attempt: w.Run.Attempt, At: wireTime(w.EvictedAtMS), Message: fsm.EvictionText(w)})
	}
	return notes
}

// applyKeep adjusts the expiration times in w, which describes ranks, to the cluster's
// keep_results_ms setting. wireWork computes them from the default retention period.
func (v *view) applyKeep(w *wire.Work, ranks ...*model.Job) *wire.Work {
	if w == nil {
		return nil
	}
	for version, of := range map[*wire.StoredResults]versionOf{w.Stored: storedVersion, w.Rest: restVersion, w.Saved: savedVersion} {
		switch {
		case version == nil || version.Until == nil:
		case slices.ContainsFunc(ranks, func(j *model.Job) bool { return v.neverExpires(j, of) }):
			version.Until = nil
		default:
			since := version.Until.Add(-model.DefaultKeepResults)
			*version.Until = wireTime(v.TimeAfter(since.UnixMilli(), v.KeepResultsMS()))
		}
	}
	return w
}

// neverExpires reports whether a version of a job's results stays until it is fetched or purged.
func (v *view) neverExpires(j *model.Job, of versionOf) bool {
	w := j.WorkState()
	version, _ := of(&w)
	if version == nil || version.Bundle == nil {
		return false
	}
	return w.Retained && v.KeepsLastCopies() && v.IsLastCopy(j, version.Bundle.ID)
}
