package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// resultsDelete removes a job's stored files from its rows so that the controllers can delete them.
// Without Purge, the command changes nothing and exists only for auditing.
func (t *txn) resultsDelete(b *command.ResultsDelete) outcome {
	job := t.jobs.get(b.Job)
	if !b.Purge || job == nil {
		return outcome{}
	}
	ranks := t.Ranks(job)
	if slices.ContainsFunc(ranks, func(j *model.Job) bool { return !j.State.Terminal() || j.WorkState().Read }) {
		return reject(command.NoResults, "a job or a service needs the files of job %s; wait for its end, or stop it", job.ID())
	}
	for _, j := range ranks {
		var w model.Work
		if j.Work != nil {
			w = *j.Work
		}
		for _, b := range w.Bundles() {
			if b != nil {
				w.PurgedResults += " " + b.ID
			}
		}
		w.Stored, w.Unsaved = nil, model.UnsavedDeleted
		w.Rest, w.RestUnsaved = nil, model.UnsavedDeleted
		w.Saved, w.Purged = nil, true
		t.emitResults(t.putWork(j, w), "its files were deleted on request")
	}
	return outcome{}
}

// BundleUser is a job or service, with the IDs of the bundles that it references.
type BundleUser struct {
	Name    string // such as j-7 or service qwen
	Bundles []string
}

// BundleUsers returns the services and jobs that reference bundles and have the same owner as like.
// Services come first, followed by jobs from newest to oldest.
func (v *View) BundleUsers(like *model.Job) (all []BundleUser) {
	owner := like.OwnerKey()
	add := func(name string, j *model.Job) {
		if ids := BundlesOf(j); ids != nil && !j.WorkState().Purged && j.OwnerKey() == owner {
			all = append(all, BundleUser{name, ids})
		}
	}
	for _, j := range v.jobs.scan {
		add(j.ID(), j)
	}
	for _, s := range v.services.scan {
		add("service "+s.Name, jobOfService(s))
	}
	slices.Reverse(all)
	return all
}

// BundlesOf returns the bundle IDs of a job's submitted files and results, including purged
// results.
func BundlesOf(j *model.Job) (ids []string) {
	for _, b := range append(j.Work.Bundles(), j.Bundle) {
		if b != nil {
			ids = append(ids, b.ID)
		}
	}
	return append(ids, strings.Fields(j.WorkState().PurgedResults)...)
}
