package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// While a host also has a finished job's results, each controller may evict its copy independently.
// If the controllers have the last copy, they must not delete it until a results.evict entry has
// removed it from the job rows.

// legacyRetentionMS is how long controllers without command.LevelServed keep results.
const legacyRetentionMS = 7 * dayMS

// KeepResultsMS returns how long the controllers keep results after the end of their job.
func (v *View) KeepResultsMS() int64 {
	if v.meta.Feature < command.LevelServed {
		return legacyRetentionMS
	}
	return v.settings.KeepResults()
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
	needed           [3]namedKey // one for each of model.Work.Bundles
	retained, gaveUp scheduler.Order
	worth            namedKey
}

func storedKeysOf(j *model.Job) (k storedKeys) {
	if j == nil {
		return k
	}
	bundles := j.Work.Bundles()
	if j.State.Terminal() && !isSpared(j) {
		k.worth = namedKey{j.Submitter, scheduler.Order{At: worthOf(j) + j.EndUptimeMS, Number: j.Number}}
	} else {
		for i, b := range bundles {
			k.needed[i] = namedKey{j.OwnerKey() + "/" + b.ID, scheduler.Order{Number: j.Number}}
		}
	}
	if j.State.Terminal() && len(bundles) > 0 {
		k.retained = scheduler.Order{At: keptSinceMS(j), Number: j.Number}
	}
	if j.Work != nil && j.Work.EvictedAtMS != 0 {
		k.gaveUp = scheduler.Order{At: j.Work.EvictedAtMS, Number: j.Number}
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
	v.keptResults.move(was.retained, is.retained)
	v.gaveUp.move(was.gaveUp, is.gaveUp)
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

// EvictedSince returns the jobs that lost a last copy to eviction since atMS, oldest first. The
// caller owns the slice.
func (v *View) EvictedSince(atMS int64) []*model.Job { return v.jobsSince(&v.gaveUp, atMS) }

// KeptBundle describes a bundle that contains a finished job's unexpired results.
type KeptBundle struct {
	Owner   string // see model.OwnerKey
	ID      string
	Job     *model.Job
	SinceMS int64 // the given time minus the uptime that counts for View.KeepResultsMS
	// Last is set if no host is known to have these files. It is never set below
	// command.LevelServed.
	Last bool
	// Outdated is set if the bundle comes from rc save and the job has newer results.
	Outdated bool
}

// KeptResults returns finished jobs' bundles that are unexpired at nowMS, oldest first. A shared
// bundle appears once per job, and may also be in NeededBundles. The caller owns the slice.
func (v *View) KeptResults(nowMS int64) (all []KeptBundle) {
	for _, j := range v.jobsSince(&v.keptResults, v.retentionCutoffMS(nowMS)) {
		w, owner := j.Work, j.OwnerKey()
		onHost := v.hostHasResults(w)
		for _, b := range w.Bundles() {
			final := w.Current() && hasBundle(w.Stored, b.ID)
			onlySaved := hasBundle(w.Saved, b.ID) && !final
			all = append(all, KeptBundle{
				Owner: owner, ID: b.ID, Job: j, SinceMS: nowMS - v.uptimeBetween(keptSinceMS(j), nowMS),
				Last:     v.meta.Feature >= command.LevelServed && (onlySaved || !onHost),
				Outdated: onlySaved && (onHost || w.Current()),
			})
		}
	}
	return all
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

// Releasable returns the stored versions that allow a host to delete its copy of a job's results.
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

// resultsRelease records that a host may delete its copy of stored results.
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
	for _, j := range t.jobsSince(&t.keptResults, t.retentionCutoffMS(t.NowMS())) {
		if j.Work.Run.Host == host {
			t.markLastCopy(j)
		}
	}
}

// isEvictableRest reports whether a bundle is needed only for files outside --results that rc save
// stored for jobs still running on reachable hosts. Such a bundle was stored because disk space was
// free, and must not block later uploads.
func (v *View) isEvictableRest(owner, id string) bool {
	if v.meta.Feature < command.LevelSavedRest {
		return false
	}
	return !slices.ContainsFunc(v.jobsNamed(&v.results, owner+"/"+id), func(j *model.Job) bool {
		if j.State != model.JobRunning || !hasBundle(j.Work.SavedRest(), id) {
			return true
		}
		a := v.agents.get(j.Host)
		return a == nil || a.Silent || hasBundle(j.Work.Stored, id) || hasBundle(j.Work.Saved, id)
	})
}

// dropEvictableRest removes a bundle from the job rows that need it, if isEvictableRest allows
// that.
func (t *txn) dropEvictableRest(owner, id string) {
	if !t.isEvictableRest(owner, id) {
		return
	}
	for _, j := range t.jobsNamed(&t.View.results, owner+"/"+id) {
		w := *j.Work
		w.Rest, w.RestSaveFailed = nil, model.UnsavedNoRoom
		w.StoredProgressMS = 0 // so a retry waits for the host again
		t.emitResults(t.putWork(j, w), "the controllers have deleted its saved files outside of --results to make room; its host still has them")
	}
}

// resultsEvict removes an owner's evicted bundles from the job rows: last copies, and bundles for
// which isEvictableRest is true. It skips bundles that a job has started to need since the entry
// was proposed.
func (t *txn) resultsEvict(b *command.ResultsEvict) outcome {
	for _, id := range b.Evicted {
		t.dropEvictableRest(b.Owner, id)
	}
	ids := slices.DeleteFunc(slices.Sorted(slices.Values(b.Evicted)), func(id string) bool {
		return len(t.jobsNamed(&t.View.results, b.Owner+"/"+id)) > 0
	})
	var evicted []*model.Job
	for _, retained := range t.KeptResults(t.NowMS()) {
		if _, named := slices.BinarySearch(ids, retained.ID); named && retained.Last && retained.Owner == b.Owner {
			evicted = append(evicted, retained.Job)
		}
	}
	evicted = slices.Compact(evicted)
	for _, j := range evicted {
		w := withoutBundles(*j.Work, ids)
		w.EvictedAtMS = t.NowMS()
		t.emitResults(t.putWork(j, w), EvictionText(&w))
	}
	if n := len(evicted); n > 0 {
		t.notifyEviction(t.mustJob(evicted[n-1].Number), n-1)
	}
	return outcome{}
}

// withoutBundles returns w without the versions stored in the given bundles. ids must be sorted.
func withoutBundles(w model.Work, ids []string) model.Work {
	cause := model.UnsavedHostLost // the host may still return with the files
	if w.LastCopy {
		cause = model.UnsavedEvicted
	}
	if hasBundle(w.Stored, ids...) {
		if w.Current() {
			w.Unsaved = cause
		}
		w.Stored = nil
	}
	if hasBundle(w.Rest, ids...) {
		if w.RestCurrent() {
			w.RestUnsaved = cause
		}
		w.Rest = nil
	}
	if hasBundle(w.Saved, ids...) {
		w.Saved = nil
	}
	return w
}

// EvictionText describes which files were evicted, for a job with model.Work.EvictedAtMS set.
func EvictionText(w *model.Work) string {
	what := "its last rc save"
	switch {
	case w.Stored == nil && w.Unsaved.Final():
		what = "its results"
	case w.Rest == nil && w.RestUnsaved.Final():
		what = "its files outside of --results"
	}
	return "the controllers have deleted the last copy of " + what + " to make room for unfinished jobs"
}

// notifyEviction queues one webhook for all of an owner's evicted results, even if the jobs do not
// set Notify. others counts the affected jobs besides j.
func (t *txn) notifyEviction(j *model.Job, others int) {
	if !t.meta.Webhooks {
		return
	}
	if !t.admitsWebhook(j, MaxNotices, model.WebhookKind.Notice) {
		t.dropWebhook()
		return
	}
	reason := EvictionText(j.Work)
	if others > 0 {
		reason += fmt.Sprintf("; rc status lists %d more", others)
	}
	t.addWebhook(model.Webhook{Kind: model.WebhookResultsEvicted, Job: j.Number, Reason: reason})
}

// Results can be found only through their job's row, so pruning deletes rows with results last. The
// byWorth index adds one of these values to an uptime in milliseconds, which is far smaller, and so
// sorts by worth and then by age.
const (
	worthHistory int64 = iota << 56
	worthOnHost        // it may have results on its host; a reader of an array also needs the members without any
	worthStored
)

func worthOf(j *model.Job) int64 {
	switch {
	case j.Kind != model.KindJob || !j.HasDirectory() || j.NoResults:
		return worthHistory
	case len(j.Work.Bundles()) == 0:
		return worthOnHost
	}
	return worthStored
}

// leadsToResults reports whether a finished job may have results that have not expired.
func (v *View) leadsToResults(j *model.Job) bool {
	return v.meta.Feature >= command.LevelServed && worthOf(j) != worthHistory && keptSinceMS(j) >= v.retentionCutoffMS(v.NowMS())
}

// insteadOfResults returns the job to prune in place of one that may have unexpired results. It
// picks the user with the largest history, then the least valuable job in the older half of that
// history, so recently finished jobs are retained.
func (v *View) insteadOfResults(number uint64, r resource, largest []holder) uint64 {
	j := v.jobs.get(number)
	if !v.leadsToResults(j) {
		return number
	}
	user := j.Submitter
	for _, h := range largest {
		if v.held.of(h.user)[r] > v.held.of(user)[r] {
			user = h.user
		}
	}
	first, end := v.byUserEnd.rank(namedKey{user, firstOrder}), v.byUserEnd.rank(namedKey{user, lastOrder})
	if first == end { // all of the user's jobs are exempt from pruning
		return number
	}
	oldest, _ := v.byUserEnd.tree.GetAt(first)
	if !v.leadsToResults(v.jobs.get(oldest.Number)) {
		return oldest.Number
	}
	middle, _ := v.byUserEnd.tree.GetAt((first + end - 1) / 2)
	for _, worth := range []int64{worthHistory, worthOnHost} {
		k, _ := v.byWorth.tree.GetAt(v.byWorth.rank(namedKey{user, scheduler.Order{At: worth}}))
		if k.name == user && !middle.Order.Less(scheduler.Order{At: k.At - worth, Number: k.Number}) {
			return k.Number
		}
	}
	return oldest.Number
}
