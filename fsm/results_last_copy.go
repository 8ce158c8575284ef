package fsm

import (
	"math"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// While a host or the owner also has a finished job's results, each controller may evict its copy
// independently. Controllers never evict a last copy. From levelRetained on, putJob sets
// model.Work.Retained for a job with a last copy, which exempts the copy from expiry and the row
// from pruning.

// levelRetained is the feature level from which a last copy stays until it is fetched or purged, and
// a job with a directory leaves the history only at its size limits.
const levelRetained = 11

// maxRetainedBytes limits the memory of one user's rows with model.Work.Retained, which the limits
// of the history do not cover. It allows about 10,000 typical jobs.
const maxRetainedBytes = 16 << 20

// legacyRetentionMS is how long controllers without command.LevelServed keep results.
const legacyRetentionMS = 7 * dayMS

// KeepResultsMS returns how long the controllers keep results after the end of their job. See
// KeepsLastCopies for the exception.
func (v *View) KeepResultsMS() int64 {
	if v.meta.Feature < command.LevelServed {
		return legacyRetentionMS
	}
	return v.settings.KeepResults()
}

// AllowsUnlimitedRetention reports whether keep_results_ms can be 0 at the cluster's feature level.
func (v *View) AllowsUnlimitedRetention() bool { return v.meta.Feature >= levelRetained }

// KeepsLastCopies reports whether last copies are exempt from expiry. They are, unless an operator
// has set keep_results_ms.
func (v *View) KeepsLastCopies() bool {
	return v.AllowsUnlimitedRetention() && v.settings.KeepResultsMS == 0
}

// keptSinceMS returns the cluster time at which retention of a finished job's results begins.
func keptSinceMS(j *model.Job) int64 {
	if j.Work == nil || j.Work.Stored == nil {
		return j.FinishedAtMS
	}
	return max(j.FinishedAtMS, j.Work.Stored.AtMS)
}

// retentionCutoffMS returns the oldest keptSinceMS for which results are still retained at nowMS.
func (v *View) retentionCutoffMS(nowMS int64) int64 { return v.TimeBefore(nowMS, v.KeepResultsMS()) }

// storedKeys are a job's keys in the indexes of stored results. A zero key means that the job is
// not in that index.
type storedKeys struct {
	needed         [3]namedKey // one for each of model.Work.Bundles
	kept, retained scheduler.Order
	host, worth    namedKey
}

func storedKeysOf(j *model.Job) (k storedKeys) {
	if j == nil {
		return k
	}
	bundles := j.Work.Bundles()
	if isPrunable(j) {
		k.worth = namedKey{j.Submitter, scheduler.Order{At: worthOf(j) + j.EndUptimeMS, Number: j.Number}}
	}
	if !j.State.Terminal() || isSpared(j) {
		for i, b := range bundles {
			k.needed[i] = namedKey{j.OwnerKey() + "/" + b.ID, scheduler.Order{Number: j.Number}}
		}
	}
	if j.State.Terminal() && len(bundles) > 0 {
		k.kept = scheduler.Order{At: keptSinceMS(j), Number: j.Number}
		k.host = namedKey{j.Work.Run.Host, k.kept}
	}
	if isRetained(j) {
		k.retained = k.kept
	}
	return k
}

// indexStored updates the indexes of stored results. old is nil for a new row, and now is nil for a
// deleted one.
func (v *View) indexStored(old, now *model.Job) {
	was, is := storedKeysOf(old), storedKeysOf(now)
	if was.needed != is.needed { // a bundle can change its position
		for _, key := range was.needed {
			v.results.move(key, namedKey{})
		}
		for _, key := range is.needed {
			v.results.move(namedKey{}, key)
		}
	}
	v.keptResults.move(was.kept, is.kept)
	v.keptByHost.move(was.host, is.host)
	v.retained.move(was.retained, is.retained)
	v.byWorth.move(was.worth, is.worth)
}

// jobsSince returns the jobs at or after atMS in a time-ordered index, oldest first.
func (v *View) jobsSince(x *index[scheduler.Order], atMS int64) (rows []*model.Job) {
	x.tree.Ascend(scheduler.Order{At: atMS}, func(k scheduler.Order) bool {
		rows = append(rows, v.jobs.get(k.Number))
		return true
	})
	return rows
}

// KeptBundle describes a bundle that contains a finished job's unexpired results.
type KeptBundle struct {
	Owner   string // see model.OwnerKey
	ID      string
	Job     *model.Job
	SinceMS int64 // the given time minus the uptime that counts for View.KeepResultsMS
	// Last is set if neither a host nor the owner is known to have these files. It is never set below
	// command.LevelServed.
	Last bool
}

// KeptResults returns finished jobs' bundles that are unexpired at nowMS, oldest first. A shared
// bundle appears once per job, and may also be in NeededBundles. The caller owns the slice.
func (v *View) KeptResults(nowMS int64) (all []KeptBundle) {
	cutoffMS := v.retentionCutoffMS(nowMS)
	var rows []*model.Job
	if v.KeepsLastCopies() {
		rows = v.retainedBefore(cutoffMS, math.MaxInt)
	}
	for _, j := range append(rows, v.jobsSince(&v.keptResults, cutoffMS)...) {
		owner, sinceMS := j.OwnerKey(), nowMS-v.uptimeBetween(keptSinceMS(j), nowMS)
		for _, b := range j.Work.Bundles() {
			if last := v.IsLastCopy(j, b.ID); last || keptSinceMS(j) >= cutoffMS {
				all = append(all, KeptBundle{Owner: owner, ID: b.ID, Job: j, SinceMS: sinceMS, Last: last})
			}
		}
	}
	return all
}

// retainedBefore returns up to limit retained jobs whose keptSinceMS is before cutoffMS, oldest
// first.
func (v *View) retainedBefore(cutoffMS int64, limit int) (rows []*model.Job) {
	for k := range v.retained.tree.Scan {
		if k.At >= cutoffMS || len(rows) >= limit {
			break
		}
		rows = append(rows, v.jobs.get(k.Number))
	}
	return rows
}

// LastCopies returns a submitter's finished jobs of which the controllers have a last copy, oldest
// first. The caller owns the slice.
func (v *View) LastCopies(submitter string) []*model.Job {
	return slices.DeleteFunc(v.jobsSince(&v.retained, math.MinInt64), func(j *model.Job) bool {
		return j.Submitter != submitter
	})
}

// LastCopyBytes returns the size of the files in a finished job's last copies.
func (v *View) LastCopyBytes(j *model.Job) (bytes int64) {
	for _, b := range j.Work.Bundles() {
		if v.IsLastCopy(j, b.ID) {
			bytes += b.Bytes
		}
	}
	return bytes
}

// HasTooManyLastCopies reports whether the controllers must store no more results for a submitter,
// because each last copy keeps a row in the history.
func (v *View) HasTooManyLastCopies(submitter string) bool {
	return v.held.of(submitter)[heldRetainedBytes] >= maxRetainedBytes
}

// IsLastCopy reports whether one of a finished job's bundles may be the only copy of its files.
func (v *View) IsLastCopy(j *model.Job, id string) bool {
	w := j.Work
	onHost := v.hostHasResults(w)
	final := w.Current() && hasBundle(w.Stored, id)
	// The job may have changed its files after rc save, so the host's copy does not count.
	saved := hasBundle(w.Saved, id) && !final
	switch {
	case v.meta.Feature < command.LevelServed:
		return false
	case v.meta.Feature < levelRetained:
		return saved || !onHost
	case isFetched(w, id):
		return false
	case saved || hasBundle(w.SavedRest(), id):
		// The final results replace a save only if it has no files outside the --results paths.
		replacedByFinal := w.Current() && w.SavedRest() == nil
		superseded := j.State == model.JobSucceeded && (onHost || replacedByFinal)
		return !superseded
	}
	return !onHost
}

func (v *View) hasLastCopy(j *model.Job) bool {
	return slices.ContainsFunc(j.Work.Bundles(), func(b *model.Bundle) bool { return v.IsLastCopy(j, b.ID) })
}

// isFetched reports whether the owner has downloaded all files of a bundle.
func isFetched(w *model.Work, id string) bool {
	return slices.ContainsFunc([]*model.Version{w.Stored, w.Rest, w.Saved}, func(version *model.Version) bool {
		return hasBundle(version, id) && version.Fetched
	})
}

func isRetained(j *model.Job) bool { return j.Work != nil && j.Work.Retained }

// retains returns the value that model.Work.Retained must have. Results that have expired as a
// second copy may be gone, so they do not become a last copy later.
func (v *View) retains(j *model.Job) bool {
	if v.meta.Feature < levelRetained || !j.State.Terminal() || !v.hasLastCopy(j) {
		return false
	}
	exempt := isRetained(j) && v.KeepsLastCopies()
	return exempt || keptSinceMS(j) >= v.retentionCutoffMS(v.NowMS())
}

// setRetained updates model.Work.Retained in a row that is about to be stored.
func (t *txn) setRetained(row *model.Job) {
	if retained := t.retains(row); retained != isRetained(row) {
		w := *row.Work
		w.Retained = retained
		row.Work = &w
	}
}

// reviewRetained updates model.Work.Retained after a change outside the given rows.
func (t *txn) reviewRetained(rows []*model.Job) {
	for _, j := range rows {
		if t.retains(j) != isRetained(j) {
			t.putJob(*j)
		}
	}
}

// reviewRetainedOn must be called when a host is written off, and when it returns.
func (t *txn) reviewRetainedOn(host string) { t.reviewRetained(t.jobsNamed(&t.keptByHost, host)) }

// reviewAllRetained must be called when the feature level or keep_results_ms changes.
func (t *txn) reviewAllRetained() { t.reviewRetained(t.jobsSince(&t.keptResults, math.MinInt64)) }

// expiredLastCopies returns up to limit retained jobs that are older than an operator's
// keep_results_ms.
func (v *View) expiredLastCopies(limit int) []*model.Job {
	if v.KeepsLastCopies() {
		return nil
	}
	return v.retainedBefore(v.retentionCutoffMS(v.NowMS()), limit)
}

// hostHasResults reports whether the last attempt's host is expected to still have the results.
func (v *View) hostHasResults(w *model.Work) bool {
	a := v.agents.get(w.Run.Host)
	return a != nil && !a.WrittenOff && !w.LastCopy && !w.Unsaved.Final()
}

// hasBundle reports whether version, which can be nil, is stored in one of the bundles in ids. ids
// must be sorted.
func hasBundle(version *model.Version, ids ...string) bool {
	if version == nil || version.Bundle == nil {
		return false
	}
	_, found := slices.BinarySearch(ids, version.Bundle.ID)
	return found
}

// Releasable returns the stored versions that become last copies when a host deletes a job's results.
// It returns nil if they are missing, outdated or expired at the cluster time nowMS.
func (v *View) Releasable(b *command.ResultsRelease, nowMS int64) []*model.Version {
	j := v.jobs.get(b.Job)
	if j == nil || j.Work == nil {
		return nil
	}
	switch w := j.Work; {
	case w.Run.Lease != b.Lease, w.Run.Host != b.Host, !w.Current():
	case j.State.Terminal() && keptSinceMS(j) < v.retentionCutoffMS(nowMS):
	case !b.Rest:
		return []*model.Version{w.Stored}
	case w.RestCurrent():
		return []*model.Version{w.Stored, w.Rest}
	}
	return nil
}

// resultsRelease records that a host is deleting its copy of stored results.
func (t *txn) resultsRelease(b *command.ResultsRelease) outcome {
	if t.Releasable(b, t.NowMS()) == nil {
		return reject(command.NoResults, "the results of job %s under lease %s are not stored; keep them on the host", model.JobID(b.Job), model.LeaseID(b.Lease))
	}
	t.markLastCopy(t.mustJob(b.Job))
	return outcome{}
}

func (t *txn) markLastCopy(j *model.Job) {
	if w := *j.Work; !w.LastCopy {
		w.LastCopy = true
		t.emitResults(t.putWork(j, w), "")
	}
}

// markLastCopiesOf marks the stored results from a host that leaves the cluster as last copies. The
// mark is needed because another machine, without the files, can join under the same name.
func (t *txn) markLastCopiesOf(host string) {
	if t.meta.Feature < command.LevelServed {
		return
	}
	cutoffMS := t.retentionCutoffMS(t.NowMS())
	for _, j := range t.jobsNamed(&t.keptByHost, host) {
		if keptSinceMS(j) >= cutoffMS || isRetained(j) {
			t.markLastCopy(j)
		}
	}
}
