package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// A job's sources are the jobs and arrays in From and Resume, whose results it starts with. The job
// is their reader until it ends. During that time, Work.Read is set on the sources so that their
// results are uploaded and their rows are not pruned.

// maxSpared limits each user's jobs that are exempt from pruning, to five maximum-size arrays.
const maxSpared = 5 * model.MaxMembers

// sourceRows returns a source's unpruned ranks or array members.
func (v *View) sourceRows(d model.Dependency) []*model.Job {
	if d.Array {
		return v.ArrayMembers(d.Job)
	}
	return v.parentRanks(d.Job)
}

// SourceJobs returns the rows of all sources of a job. The caller owns the slice.
func (v *View) SourceJobs(s *model.JobSpec) (rows []*model.Job) {
	for _, d := range s.From {
		if j := v.jobs.get(d.Job); j != nil && !d.Array {
			d.Job = j.FirstRank()
		}
		rows = append(rows, v.sourceRows(d)...)
	}
	if j := v.resumed(s.Resume); j != nil {
		rows = append(rows, v.Ranks(j)...)
	}
	return rows
}

// resumed returns the job whose results are used when resuming number, or nil if it does not exist.
// If that job was itself resuming another and ended without running, the other job is used.
func (v *View) resumed(number uint64) *model.Job {
	j := v.jobs.get(number)
	if j != nil && j.Resume != 0 && j.State.Terminal() && !v.hasRun(j) {
		return v.jobs.get(j.Resume)
	}
	return j
}

// hasRun reports whether the program of a job has started on one of its hosts.
func (v *View) hasRun(j *model.Job) bool {
	return slices.ContainsFunc(v.Ranks(j), func(each *model.Job) bool { return !each.WorkState().Run.IsZero() })
}

// acceptSources validates a submitted job's sources, normalizes them in s, and adds From to After.
func (t *txn) acceptSources(s *model.JobSpec, identity string) outcome {
	if !s.HasSources() {
		return outcome{}
	}
	if a := t.resolveFrom(s); a.Code != command.OK {
		return a
	}
	if s.Resume != 0 {
		if a := t.resolveResume(&s.Resume); a.Code != command.OK {
			return a
		}
	}
	if a := t.checkSources(t.SourceJobs(s), identity, s.Submitter); a.Code != command.OK {
		return a
	}
	if a := t.checkSelection(s); a.Code != command.OK {
		return a
	}
	return t.checkAvailable(s, false)
}

// checkSelection rejects --saved if the source has no saved version, and --from paths outside the
// source's --results.
func (t *txn) checkSelection(s *model.JobSpec) outcome {
	saved := func(j *model.Job) bool { return t.reopened(j).Saved != nil }
	if s.ResumeSaved && s.Resume != 0 && !slices.ContainsFunc(t.parentRanks(s.Resume), saved) {
		return reject(command.SourceGone, "the cluster has no version of rc save from %s; to continue from its final results, omit --saved", model.JobID(s.Resume))
	}
	for _, p := range s.FromPaths {
		source := model.Dependency{Job: p.Job, Array: p.Array}
		if rows := t.sourceRows(source); len(rows) > 0 && !slices.ContainsFunc(rows, func(j *model.Job) bool { return mayHave(j, p.Path) }) {
			return reject(command.BadRequest, "--from brings only the --results of %s (%s), and %s is outside of them; name a path in them, or copy it with rc cp",
				source.ID(), clip(strings.Join(rows[0].Results, ", ")), clip(p.Path))
		}
	}
	return outcome{}
}

// mayHave reports whether a job's results could contain files at or below path.
func mayHave(j *model.Job, path string) bool {
	return !j.HasRest() || path == "." || slices.ContainsFunc(j.Results, func(p string) bool {
		return strings.HasPrefix(p+"/", path+"/") || strings.HasPrefix(path, p+"/")
	})
}

// acceptResumes validates and normalizes the jobs that individual array members resume. s is the
// array's template.
func (t *txn) acceptResumes(s *model.JobSpec, resumes []uint64, members int, identity string) outcome {
	if len(resumes) == 0 {
		return outcome{}
	}
	if len(resumes) != members {
		return reject(command.BadRequest, "the array has %d jobs, and names %d to resume; name one for each", members, len(resumes))
	}
	rows := t.SourceJobs(s)
	for i := range resumes {
		if a := t.resolveResume(&resumes[i]); a.Code != command.OK {
			return a
		}
		if a := t.checkAvailable(&model.JobSpec{Resume: resumes[i], ResumeSaved: s.ResumeSaved, Pinned: s.Pinned}, true); a.Code != command.OK {
			return a
		}
		rows = append(rows, t.Ranks(t.mustJob(resumes[i]))...)
	}
	return t.checkSources(rows, identity, s.Submitter)
}

// resolveResume replaces *number with the first rank of the job whose results will be resumed. It
// rejects a missing or unfinished job.
func (t *txn) resolveResume(number *uint64) outcome {
	j := t.resumed(*number)
	if j == nil {
		return reject(command.SourceGone, "cannot resume %s: its results are not in the history; run it without --resume", model.JobID(*number))
	}
	if slices.ContainsFunc(t.Ranks(j), func(each *model.Job) bool { return !each.State.Terminal() }) {
		return reject(command.BadRequest, "job %s has not ended; wait for it", j.ID()).
			with(suggest.RC("Or let it start again with its results", "requeue", j.ID()))
	}
	*number = j.FirstRank()
	return outcome{}
}

// checkSources rejects sources that the user cannot read, or that would exceed maxSpared.
func (t *txn) checkSources(rows []*model.Job, identity, submitter string) outcome {
	spared := t.spared.rank(namedKey{submitter, lastOrder}) - t.spared.rank(namedKey{submitter, firstOrder})
	for _, j := range rows {
		if a := checkSource(j, identity, submitter); a.Code != command.OK {
			return a
		}
		if !isSpared(j) {
			spared++
		}
	}
	if spared > maxSpared {
		return reject(command.LimitExceeded, "your jobs would need the results of %d others, and the limit is %d; try again when some have ended", spared, maxSpared)
	}
	return outcome{}
}

// checkAvailable rejects a job whose source results are permanently unavailable. See needOfSources
// for member.
func (t *txn) checkAvailable(s *model.JobSpec, member bool) outcome {
	if gone := t.needOfSources(s, member, s.Sources(), t.reopened).gone; gone != "" {
		return reject(command.SourceGone, "%s; run that job again, or submit this one without it", gone)
	}
	return outcome{}
}

// resolveFrom normalizes From and FromPaths, and adds each source to After. It preserves the order
// of From, because later sources overwrite the files of earlier ones.
func (t *txn) resolveFrom(s *model.JobSpec) outcome {
	after, rejection := t.ResolveAfter(s.After)
	if rejection.Code != command.OK {
		return outcome{Result: rejection}
	}
	var from []model.Dependency
	var paths []model.SourcePath
	for _, named := range s.From {
		resolved, rejection := t.ResolveAfter([]model.Dependency{{Job: named.Job, Array: named.Array, Any: true}})
		if rejection.Code != command.OK {
			return outcome{Result: rejection}
		}
		d := resolved[0]
		same := func(other model.Dependency) bool { return parentKey(other) == parentKey(d) }
		if i := slices.IndexFunc(after, same); i >= 0 {
			d.Any = after[i].Any
		} else {
			d.Any = named.Any
			after = append(after, d)
		}
		if !slices.ContainsFunc(from, same) {
			from = append(from, d)
		}
		for _, path := range s.PathsOf(named) {
			if p := (model.SourcePath{Job: d.Job, Array: d.Array, Path: path}); !slices.Contains(paths, p) {
				paths = append(paths, p)
			}
		}
	}
	s.FromPaths = paths
	s.From, s.After = from, after
	return outcome{}
}

// withSources returns after plus the dependencies implied by from, for a job not yet submitted.
func withSources(after, from []model.Dependency) []model.Dependency {
	for _, d := range from {
		if !slices.ContainsFunc(after, func(other model.Dependency) bool { return parentKey(other) == parentKey(d) }) {
			after = append(slices.Clip(after), d)
		}
	}
	return after
}

func checkSource(j *model.Job, identity, submitter string) outcome {
	switch {
	case !j.OwnedBy(identity, submitter):
		return reject(command.NotJobOwner, "job %s belongs to %s, and only its owner can use its results%s", j.ID(), j.Submitter, OwnerAdvice(j, identity, submitter)).
			with(steps.ShowSelf, steps.ListOwnJobs)
	case j.Kind != model.KindJob || !j.HasDirectory():
		return reject(command.NoResults, "%s %s has no directory of its own, so it has no results; submit it with --sync or --results, or wait for it with --after", j.Kind, j.ID())
	case j.NoResults:
		return reject(command.NoResults, "job %s has --no-results; copy its files with rc cp, or wait for it with --after", j.ID())
	}
	return outcome{}
}

// reopened returns a source's Work, refreshed for a new reader. Since the source ended, its host
// may have returned or left, and the controllers may have evicted its bundles.
func (t *txn) reopened(j *model.Job) model.Work {
	w := j.WorkState()
	if j.State.Terminal() && !w.Read && w.RestUnsaved == model.UnsavedUnreadable {
		w.RestUnsaved = 0 // try again, since no upload would reveal that the owner fixed the files
	}
	w.Read = true
	if !j.State.Terminal() || w.Run.Lease == 0 {
		return w
	}
	w.Stored = t.unlessEvicted(w.Stored)
	w.Rest, w.Saved = t.unlessEvicted(w.Rest), t.unlessEvicted(w.Saved)
	if w.Run.Served && t.isDowngraded(w.Run.Host) {
		w.Run.Served = false
	}
	if w.Run.Served {
		w.Unsaved, w.RestUnsaved = t.reopenedCause(w.Run.Host, w.Unsaved), t.reopenedCause(w.Run.Host, w.RestUnsaved)
		return w
	}
	if w.Current() || w.Unsaved == model.UnsavedDeleted || w.Unsaved == model.UnsavedEvicted {
		return w
	}
	if a := t.agents.get(w.Run.Host); a != nil && a.Silent && w.Unsaved.Final() {
		return w
	}
	if obstacle := t.uploadObstacle(w.Run.Host); obstacle != 0 || w.Unsaved.Final() {
		w.Unsaved = obstacle
	}
	return w
}

// unlessEvicted returns version, or nil if the current submission lists its bundle as evicted.
func (t *txn) unlessEvicted(version *model.Version) *model.Version {
	if version != nil && version.Bundle != nil {
		if _, evicted := slices.BinarySearch(t.evicted, version.Bundle.ID); evicted {
			return nil
		}
	}
	return version
}

// reopenedCause updates the reason why a served part is unstored, since its host may have been
// removed or become reachable again.
func (v *View) reopenedCause(host string, was model.Unsaved) model.Unsaved {
	a := v.agents.get(host)
	switch {
	case a == nil && !was.Final():
		return model.UnsavedHostLost
	case a == nil:
		return was
	case was == model.UnsavedHostAway, was == model.UnsavedHostLost && !a.Silent:
		return 0
	}
	return was
}

// sameCopies reports whether a and b agree in the fields that reopened can change, except Read.
func sameCopies(a, b *model.Work) bool {
	if a.Stored != b.Stored || a.Rest != b.Rest || a.Saved != b.Saved {
		return false
	}
	return a.Unsaved == b.Unsaved && a.RestUnsaved == b.RestUnsaved && a.Run.Served == b.Run.Served
}

// readSources sets Work.Read on an accepted job's sources, which requests any missing uploads.
func (t *txn) readSources(s *model.JobSpec) {
	for _, j := range t.SourceJobs(s) {
		w := t.reopened(j)
		if was := j.Work; was != nil && was.Read && sameCopies(was, &w) {
			continue
		}
		if now := t.putWork(j, w); now.Uploading() {
			t.emitResults(now, "")
		}
	}
}

// unread clears Work.Read on a source's rows once no job or service needs them.
func (t *txn) unread(d model.Dependency) {
	isRead := t.sourceTest()
	if isRead(d) {
		return
	}
	for _, j := range t.sourceRows(d) {
		if j.Work != nil && j.Work.Read && !slices.ContainsFunc(asParents(j), isRead) {
			w := *j.Work
			w.Read = false
			t.putWork(j, w)
		}
	}
}

// sourcesOfReader returns an unfinished job's sources without duplicates, or nil for any other job.
func sourcesOfReader(j *model.Job) []model.Dependency {
	if j == nil || j.State.Terminal() || !j.HasSources() {
		return nil
	}
	if slices.ContainsFunc(j.From, func(d model.Dependency) bool { return !d.Array && d.Job == j.Resume }) {
		return j.From
	}
	return j.Sources()
}

// MayRead reports whether reader's host may fetch the results of source, which must be one of
// reader's own ranks or sources.
func (v *View) MayRead(reader, source *model.Job) bool {
	if reader.FirstRank() == source.FirstRank() {
		return true
	}
	parents := asParents(source)
	return slices.ContainsFunc(reader.Sources(), func(d model.Dependency) bool {
		return slices.ContainsFunc(parents, func(p model.Dependency) bool { return parentKey(p) == parentKey(d) })
	})
}

// need describes how a queued job waits for the results that it requires. If gone is set, the job
// can never start.
type need struct {
	upload *model.Job    // a job whose upload is in progress
	bound  *model.Job    // a job whose results are only on its host, to which the queued job is bound
	host   string        // that host
	cause  model.Unsaved // why the host cannot upload them, or 0 while it is uploading
	gone   string        // why the results are permanently unavailable

	away     *model.Job // a job whose files are only on awayHost, which is silent
	awayHost string
	// fetch is the host that serves the largest input, and fetchBytes is that input's size.
	fetch      string
	fetchBytes int64
}

// gated reports whether the job waits at model.GateResults.
func (n need) gated() bool { return n.upload != nil || n.away != nil }

// bind pins the waiting job to the only host where j's results are available. It sets gone if the
// job is already pinned to a different host.
func (n *need) bind(j *model.Job, host string, cause model.Unsaved) {
	if n.bound == nil {
		n.bound, n.host, n.cause = j, host, cause
	} else if n.host != host {
		n.gone = fmt.Sprintf("the results of %s and %s are only on the hosts %s and %s, because %s", n.bound.ID(), j.ID(), n.host, host, cause.Text())
	}
}

// decide reduces the collected needs to one. Lost results take precedence, followed by an
// unreachable host, a pending upload, and pinning to a host.
func (n need) decide(s *model.JobSpec) need {
	pinned, _ := model.SplitDeviceID(firstOf(s.PinnedDevices()))
	switch {
	case n.gone != "":
	case n.away != nil:
		return need{away: n.away, awayHost: n.awayHost}
	case n.upload != nil:
		return need{upload: n.upload}
	case n.bound == nil:
	case s.Hosts > 1, s.Pinned != "" && pinned != n.host:
		return need{gone: fmt.Sprintf("the results of %s are only on host %s, because %s, and this job needs another host", n.bound.ID(), n.host, n.cause.Text())}
	}
	return n
}

// needOfSources returns how a job must wait for the results of its finished sources. member is true
// for a member of a templated array, which may start even if the failed job that it resumes has
// lost its results.
func (v *View) needOfSources(s *model.JobSpec, member bool, sources []model.Dependency, workOf func(*model.Job) model.Work) (n need) {
	for _, d := range sources {
		rows := v.sourceRows(d)
		if !v.isComplete(d, rows) {
			return need{gone: fmt.Sprintf("%s is no longer completely in the history", d.ID())}
		}
		for _, j := range rows {
			resumed := d.Job == s.Resume
			if resumed && resumesSaved(s, j) {
				continue
			}
			inArray := d.Array || (member && resumed)
			n.add(j, workOf(j), inArray, resumed)
			if n.gone != "" {
				return n
			}
		}
	}
	return n.decide(s)
}

func firstOf(ids []string) string {
	if len(ids) == 0 {
		return ""
	}
	return ids[0]
}

// isComplete reports whether none of the rows of a source was pruned.
func (v *View) isComplete(d model.Dependency, rows []*model.Job) bool {
	if len(rows) == 0 {
		return false
	}
	if d.Array {
		return len(rows) == v.Array(d.Job).Size
	}
	return len(rows) >= int(rows[0].Hosts)
}

// add updates n for one source row j, whose Work is w.
func (n *need) add(j *model.Job, w model.Work, member, resumed bool) {
	if !j.State.Terminal() || w.Run.IsZero() || w.Current() {
		return
	}
	if j.NoResults || w.Unsaved.Final() {
		n.gone = whyUnusable(j, w, member, resumed)
		return
	}
	switch {
	case w.Run.Served: // see addServed
	case w.Unsaved == 0:
		n.upload = cmp.Or(n.upload, j)
	default:
		n.bind(j, w.Run.Host, w.Unsaved)
	}
}

// whyUnusable returns why a reader cannot start when the source j's final results will never be
// stored. It returns "" if the reader can start with a note instead. An older copy suffices for a
// failed or resumed source, and a failed array member can be omitted.
func whyUnusable(j *model.Job, w model.Work, member, resumed bool) string {
	failed := j.State != model.JobSucceeded
	hasOlder := w.Stored != nil || w.Fallback != nil
	olderSuffices := hasOlder && (failed || resumed)
	failedMember := member && failed
	if olderSuffices || failedMember {
		return ""
	}
	if j.NoResults {
		return fmt.Sprintf("the results of %s are not stored, because it has --no-results", j.ID())
	}
	return fmt.Sprintf("the results of %s from host %s are gone, because %s", j.ID(), w.Run.Host, w.Unsaved.Text())
}
