package fsm

import (
	"fmt"
	"slices"

	"rcd/fsm/command"
	"rcd/model"
)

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

// resultsEvict removes an owner's bundles from the job rows if isEvictableRest allows that.
func (t *txn) resultsEvict(b *command.ResultsEvict) outcome {
	for _, id := range b.Evicted {
		t.dropEvictableRest(b.Owner, id)
	}
	if t.meta.Feature < levelRetained {
		t.replayEviction(b)
	}
	return outcome{}
}

// replayEviction removes last copies from the job rows, as the entries of releases below
// levelRetained require. It skips bundles that a job needs.
func (t *txn) replayEviction(b *command.ResultsEvict) {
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
