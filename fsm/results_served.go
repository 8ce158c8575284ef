package fsm

import (
	"cmp"
	"slices"

	"rcd/model"
	"rcd/scheduler"
)

// The files of an attempt with model.Run.Served are either stored on the controllers or served by
// its host. They have two parts: the paths selected by --results, and the rest. This file locates
// the newest copy of each part, and decides how a queued job waits for it. See results_fallback.go
// for the directories of earlier attempts.

var bothParts = [...]model.Part{model.PartPaths, model.PartRest}

// servesResults reports whether a host's agent supports model.ProtocolServed.
func (v *View) servesResults(host string) bool {
	// Test with a dummy job that requires this protocol.
	needs := &model.JobSpec{FromPaths: []model.SourcePath{{}}}
	return slices.ContainsFunc(v.DevicesOn(host), func(d *model.Device) bool { return !d.Absent && scheduler.Supports(d, needs) })
}

// isDowngraded reports whether a host is known to lack model.ProtocolServed. A host whose devices
// are all absent, for example after a failed driver update, still serves its files.
func (v *View) isDowngraded(host string) bool {
	return !v.servesResults(host) && slices.ContainsFunc(v.DevicesOn(host), func(d *model.Device) bool { return !d.Absent })
}

// location identifies the newest copy of one part of a job's files. If version and run are both
// nil, no copy exists.
type location struct {
	version *model.Version // on the controllers
	run     *model.Run     // or in the directory of this attempt
	// outdated is set if the job may have written newer files than this copy.
	outdated bool
	// unsaved is why the last attempt has not stored the part.
	unsaved model.Unsaved
}

func (l location) exists() bool { return l.version != nil || l.run != nil }

func (l location) attempt() uint32 {
	switch {
	case l.run != nil:
		return l.run.Attempt
	case l.version != nil:
		return l.version.Attempt
	}
	return 0
}

// storedLocation returns the controllers' copy of one part of a job's files.
func storedLocation(j *model.Job, w *model.Work, part model.Part) location {
	if part == model.PartPaths {
		return location{version: w.Stored, unsaved: w.Unsaved, outdated: !w.Run.IsZero() && !w.Current()}
	}
	if !j.HasRest() {
		return location{}
	}
	if !w.Run.Served && w.Rest == nil {
		return location{}
	}
	l := location{version: w.Rest, unsaved: w.RestUnsaved, outdated: !w.RestCurrent()}
	if !w.Run.Served {
		l.unsaved = model.UnsavedOldHost
	}
	return l
}

// locate returns the newest copy of one part of a job's files. w is the job's Work. The copy may be
// on an unreachable host.
func (v *View) locate(j *model.Job, w *model.Work, part model.Part) location {
	l := storedLocation(j, w, part)
	if !l.outdated || !w.Run.Served || j.NoResults {
		return l
	}
	// The stored copy is outdated. Prefer the last run's directory, then a newer fallback.
	if w.Run.EndedAtMS != 0 && !l.unsaved.Final() && v.agents.get(w.Run.Host) != nil {
		return location{run: &w.Run, unsaved: l.unsaved}
	}
	if f := w.Fallback; f != nil && isOlder(l.version, f) && v.agents.get(f.Host) != nil {
		l.version, l.run = nil, f
	}
	return l
}

// isOlder reports whether a stored version is nil or predates the final files of the attempt run.
func isOlder(version *model.Version, run *model.Run) bool {
	if version == nil || version.Attempt < run.Attempt {
		return true
	}
	return version.Attempt == run.Attempt && !version.Final
}

// obstacle returns why a job on host cannot currently obtain the copy l, or 0 if it can.
func (v *View) obstacle(l location, host string) model.Unsaved {
	switch {
	case l.run == nil || l.run.Host == host:
		return 0
	case v.agents.get(l.run.Host).Silent:
		return model.UnsavedHostAway
	case l.unsaved == model.UnsavedUnreadable:
		return l.unsaved
	}
	return 0
}

// input identifies one part of a job's files that a starting job needs.
type input struct {
	of   *model.Job
	part model.Part
	// saved selects the last rc save.
	saved bool
}

func (v *View) locateInput(in input, w *model.Work) location {
	switch {
	case in.saved && in.part == model.PartPaths:
		return location{version: w.Saved}
	case in.saved:
		return location{version: w.Rest}
	}
	return v.locate(in.of, w, in.part)
}

// inputsOf returns one input per job for the given part.
func inputsOf(rows []*model.Job, part model.Part) (all []input) {
	for _, j := range rows {
		all = append(all, input{of: j, part: part})
	}
	return all
}

// ownInputs returns both parts of each rank.
func ownInputs(ranks []*model.Job) []input {
	return slices.Concat(inputsOf(ranks, model.PartPaths), inputsOf(ranks, model.PartRest))
}

// resumedInputs returns the inputs that a rank needs from the job it resumes. It omits parts for
// which the resuming job already has its own copy.
func (v *View) resumedInputs(j *model.Job) (paths, rest []input) {
	if j.Resume == 0 {
		return nil, nil
	}
	has := func(rank *model.Job, part model.Part) bool {
		return rank.Work != nil && v.locate(rank, rank.Work, part).exists()
	}
	rows := v.parentRanks(j.Resume)
	if !slices.ContainsFunc(v.Ranks(j), func(rank *model.Job) bool { return has(rank, model.PartPaths) }) {
		paths = inputsOf(rows, model.PartPaths)
		for i := range paths {
			paths[i].saved = resumesSaved(&j.JobSpec, paths[i].of)
		}
	} else if !j.HasRest() || has(j, model.PartRest) {
		return nil, nil
	}
	rows = slices.DeleteFunc(rows, func(source *model.Job) bool { return source.Rank != j.Rank })
	rest = inputsOf(rows, model.PartRest)
	for i := range rest {
		rest[i].saved = resumesSaved(&j.JobSpec, rest[i].of) && rest[i].of.Work.SavedRest() != nil
	}
	return paths, rest
}

// resumesSaved reports whether a job resumes from the last rc save of source. If that rank or array
// member never saved, the job receives its final results instead.
func resumesSaved(s *model.JobSpec, source *model.Job) bool {
	return s.ResumeSaved && hasSaved(source)
}

func hasSaved(j *model.Job) bool { return j.Work != nil && j.Work.Saved != nil }

// addServed records in n how a queued job obtains each input that exists only on a host: by waiting
// for the host or an upload, by running on that host, or by fetching from it.
func (v *View) addServed(n *need, j *model.Job, inputs []input) {
	for _, in := range inputs {
		if in.of.Work == nil {
			continue
		}
		l := v.locateInput(in, in.of.Work)
		if l.run == nil {
			continue
		}
		own := in.of.FirstRank() == j.Number
		switch obstacle := v.obstacle(l, ""); {
		case obstacle != 0 && isReleased(j):
		case obstacle == model.UnsavedHostAway && v.hasWaitedFor(j, in, l.run.Host):
		case obstacle == model.UnsavedHostAway:
			n.away, n.awayHost = cmp.Or(n.away, in.of), cmp.Or(n.awayHost, l.run.Host)
		case obstacle != 0 && own && j.Hosts > 1: // it starts with a note
		case obstacle != 0:
			n.bind(in.of, l.run.Host, obstacle)
		case !isStoring(in) || isReleased(j):
			n.addFetch(in, l)
		case own && j.Hosts <= 1:
			n.bind(j, l.run.Host, 0)
		default:
			n.upload = cmp.Or(n.upload, in.of)
		}
	}
}

func isReleased(j *model.Job) bool { return j.Work != nil && j.Work.Released }

// isStoring reports whether the attempt to store an input on the controllers is still pending.
func isStoring(in input) bool {
	if in.part == model.PartPaths {
		return in.of.Uploading()
	}
	return in.of.Storing()
}

// addFetch records an input to fetch. The host that serves the largest input becomes the preferred
// host.
func (n *need) addFetch(in input, l location) {
	var bytes int64
	if sizes := in.of.Work.Sizes; sizes != nil && in.part == model.PartPaths {
		bytes = sizes.Bytes
	} else if sizes != nil {
		bytes = sizes.RestBytes
	}
	if n.fetch == "" || bytes > n.fetchBytes {
		n.fetch, n.fetchBytes = l.run.Host, bytes
	}
}

// obtained returns the copy of an input that a job receives on its assigned host.
func (v *View) obtained(j *model.Job, in input) location {
	w := in.of.WorkState()
	l := v.locateInput(in, &w)
	if l.run == nil {
		return l
	}
	var cause model.Unsaved
	forgoes := isReleased(j) || v.hasWaitedFor(j, in, l.run.Host)
	if own := in.of.FirstRank() == j.FirstRank(); forgoes && !own { // for its own, see forgoUnavailable
		cause = v.obstacle(l, j.Host)
	} else if l.unsaved == model.UnsavedUnreadable && l.run.Host != j.Host {
		cause = l.unsaved
	}
	if !v.servesResults(j.Host) {
		cause = cmp.Or(cause, model.UnsavedOldHost)
	}
	if cause != 0 {
		l = storedLocation(in.of, &w, in.part)
		l.unsaved = cause
	}
	return l
}

// forgoUnavailable records which of its own files a newly assigned job starts without, because
// their host is unreachable. If that host returns before the program starts, its directory must not
// be treated as copied.
func (t *txn) forgoUnavailable(row *model.Job, w *model.Work) {
	for _, part := range bothParts {
		if l := t.locate(row, w, part); l.run == &w.Run && t.obstacle(l, row.Host) == model.UnsavedHostAway {
			*unsavedOf(w, part) = model.UnsavedHostAway
		}
		if t.obstacle(t.locate(row, w, part), row.Host) == model.UnsavedHostAway {
			w.Fallback = nil
		}
	}
}

// reclaimForgone clears the UnsavedHostAway marks of forgoUnavailable after an attempt whose
// program never started, so the next attempt can still use those files.
func (t *txn) reclaimForgone(w *model.Work) {
	for _, part := range bothParts {
		if cause := unsavedOf(w, part); *cause == model.UnsavedHostAway && t.servesResults(w.Run.Host) {
			*cause = 0
		}
	}
}

func unsavedOf(w *model.Work, part model.Part) *model.Unsaved {
	if part == model.PartRest {
		return &w.RestUnsaved
	}
	return &w.Unsaved
}

// setUnsaved records why results are unstored. For a served run, the cause applies to both parts.
func setUnsaved(w *model.Work, cause model.Unsaved) {
	w.Unsaved = cause
	if w.Run.Served {
		w.RestUnsaved = cause
	}
}

// noteContact schedules a review of the jobs that wait for a host's files, when the host becomes
// unreachable or returns.
func (t *txn) noteContact(host string) {
	for _, j := range slices.Concat(t.jobsNamed(&t.directories, host), t.jobsNamed(&t.earlierDirs, host)) {
		if j.Work != nil && j.Work.Run.Served {
			t.deferWaits(j, asParents(j))
		}
	}
}

// abandonServed marks the files that a removed host served as lost, and drops its fallbacks.
func (t *txn) abandonServed(host string) {
	for _, j := range slices.Concat(t.jobsNamed(&t.directories, host), t.jobsNamed(&t.earlierDirs, host)) {
		w := j.WorkState()
		if !w.Run.Served {
			continue
		}
		if w.Run.Host == host && w.Run.EndedAtMS != 0 {
			w.Unsaved, w.RestUnsaved = t.reopenedCause(host, w.Unsaved), t.reopenedCause(host, w.RestUnsaved)
		}
		if hasFallbackOn(j, host) {
			w.Fallback = nil
		}
		t.putWork(j, w)
	}
}

// stopServing clears Run.Served for the attempts on a host whose agent was downgraded and can no
// longer serve files.
func (t *txn) stopServing(host string) {
	for _, j := range t.jobsNamed(&t.directories, host) {
		if j.Work != nil && j.Work.Run.Served && j.Work.Run.Host == host {
			w := *j.Work
			w.Run.Served = false
			t.putWork(j, w)
		}
	}
}

// recordFetchFault records why an assigned job failed to fetch an input. It reports whether the job
// should return to the queue to wait for that input or use another copy.
func (t *txn) recordFetchFault(j *model.Job, fault *model.FetchFault) bool {
	source := t.jobs.get(fault.Job)
	if source == nil || source.Work == nil || !t.MayRead(j, source) {
		return false
	}
	w := *source.Work
	l := t.locate(source, &w, fault.Part)
	switch {
	case l.run == nil || l.run.Lease != fault.Lease, fault.Cause == model.UnsavedHostAway:
		return true
	case l.run == w.Fallback:
		w.Fallback = nil
	case fault.Cause == model.UnsavedOldHost:
		w.Run.Served = false
	case fault.Cause == model.UnsavedDeleted, fault.Cause == model.UnsavedUnreadable && l.run.Host != j.Host:
		*unsavedOf(&w, fault.Part) = fault.Cause
	default: // no other host can read it either
		return false
	}
	t.emitResults(t.putWork(source, w), "host "+l.run.Host+" cannot serve its files, because "+fault.Cause.Text())
	return true
}
