package fetch

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

// This file tracks results that were set aside: saved in a directory such as j-12/ instead of at
// their project paths. --force can then move them into place even after the cluster has deleted its
// copy.

// recordAside updates the job's mirror.Aside, and removes directories that have become empty. gone
// lists the paths that the job deleted. complete means that no results remain to be downloaded.
func (t *transfer) recordAside(gone []string, complete bool) {
	self := t.input.Job
	aside := t.record.Aside[self.Job]
	// Carry over earlier entries that this fetch may not have listed.
	waiting := map[string]mirror.AsideEntry{}
	for name, entry := range aside.Entries {
		if !complete || !self.InScope(name) {
			waiting[name] = entry
		}
	}
	for _, r := range t.results {
		switch {
		case r.state == fetchplan.Aside:
			waiting[r.name] = mirror.AsideEntry{At: r.at, Contents: cmp.Or(r.original, r.contents)}
		case r.Mode.IsDir():
			waiting[r.name] = mirror.AsideEntry{Mode: r.Mode}
		case r.at == r.name:
			waiting[r.name] = mirror.AsideEntry{Contents: t.record.Outputs[r.name].Contents}
		case r.at != "":
			delete(waiting, r.name)
		}
	}
	// Track only folders in which at least one file is still set aside.
	diverted := map[string]bool{}
	for name, entry := range waiting {
		if entry.At != "" {
			diverted[mirror.FolderOf(name, false)] = true
		}
	}
	maps.DeleteFunc(waiting, func(name string, entry mirror.AsideEntry) bool {
		return !diverted[mirror.FolderOf(name, entry.Mode.IsDir())]
	})
	aside.Entries, aside.Bundle, aside.Sources = waiting, t.bundleID(), t.sources
	// A repeated fetch can set aside part of a folder that an earlier, complete fetch put in place.
	lacksFile := slices.ContainsFunc(slices.Concat(t.results, t.unchosen), func(r *result) bool {
		_, known := waiting[r.name]
		return !known && !r.Mode.IsDir() && diverted[mirror.FolderOf(r.name, false)]
	})
	if complete {
		aside.Complete, aside.Lost = true, t.lost
		aside.Deleted = slices.DeleteFunc(slices.Clone(gone), func(name string) bool { return !self.InScope(name) })
	} else if t.Saved || lacksFile {
		aside.Complete = false
	}
	t.record.Aside[self.Job] = aside
	t.removeEmptyAside()
}

// recordedDeletions returns the paths that the job deleted. It reads them from the mirror record,
// because the host may have evicted its own list. If this fetch only moves files from a directory
// such as j-12/ into place, the result is limited to the folders that receive those files. Other
// folders may contain another job's files by now, and deleting some of those files would leave the
// folders incomplete.
func (t *transfer) recordedDeletions() []string {
	deleted := t.record.Aside[mirror.JobOf(t.job)].Deleted
	if !t.fromRecord {
		return deleted
	}
	arriving := map[string]bool{}
	for _, r := range t.results {
		if !r.Mode.IsDir() {
			arriving[r.planned().Folder()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(deleted), func(name string) bool { return !arriving[mirror.FolderOf(name, false)] })
}

// omitsDeletion reports whether the job deleted a file that recordedDeletions did not return and
// that is still among the project's outputs. If so, the job must not be marked as fetched, so that
// a later fetch of all results applies the deletion.
func (t *transfer) omitsDeletion() bool {
	applied := map[string]bool{}
	for _, name := range t.input.Deleted {
		applied[name] = true
	}
	return slices.ContainsFunc(t.record.Aside[t.input.Job.Job].Deleted, func(name string) bool {
		return !applied[name] && t.record.Outputs[name].Contents != ""
	})
}

// removeEmptyAside removes the directories in j-12/ from which all files were moved into place.
func (t *transfer) removeEmptyAside() {
	if len(t.vacated) == 0 {
		return
	}
	for _, dir := range slices.Backward(slices.Sorted(maps.Keys(t.vacated))) {
		for dir != t.id && dir != "." && t.to.root.Remove(dir) == nil {
			dir = path.Dir(dir)
		}
	}
	worktree.RemoveFetched(t.to.root, t.id)
}

// reportFolders adds to the report the folders that were set aside, and the unrelated outputs that
// were left in place.
func (t *transfer) reportFolders(plan fetchplan.Plan) {
	waiting := map[string]bool{}
	for _, r := range t.input.Results {
		if r.State == fetchplan.Aside {
			waiting[r.Folder()] = true
		}
	}
	for _, step := range plan.Steps {
		if step.Reason == fetchplan.Unrelated {
			t.report.unrelated = append(t.report.unrelated, step.Path)
		}
	}
	for _, f := range plan.Folders {
		if f.Diverted != "" && waiting[f.Name] {
			t.report.Diverted = append(t.report.Diverted, failure.Diverted{Folder: f.Name, As: path.Join(t.id, f.Name), Why: t.explain(f)})
		}
	}
}

// explain returns a message that says why a folder was set aside and how to resolve that.
func (t *transfer) explain(f fetchplan.Folder) suggest.Message {
	cause, force := t.report.shown(f.Cause), mirror.ForceStep(t.id)
	switch f.Diverted {
	case fetchplan.PartOfFolder:
		return suggest.Text("they are only part of a directory").With(mirror.FetchStep("Fetch all", t.id))
	case fetchplan.AwaitsRest:
		return suggest.Text("the rest of the directory has not been downloaded")
	case fetchplan.AwaitsSource:
		source := t.record.Unfetched[f.Cause].ID
		return suggest.Text("they depend on files from " + source).With(mirror.FetchStep("Fetch both", source, t.id))
	case fetchplan.Obstructed:
		return suggest.Textf("your %s is in the way", cause).With(force)
	case fetchplan.OtherRun:
		other := t.record.Outputs[f.Cause].By.ID
		isOlder := func(r *result) bool {
			return r.name == f.Cause && r.Modified.UnixNano() < t.record.Outputs[r.name].Modified
		}
		if slices.ContainsFunc(t.results, isOlder) {
			force = force.Labeled("Go back to the older results of " + t.id)
		}
		if t.job.Repeats != "" {
			return suggest.Textf("%s is from %s, and the rerun started with older files", cause, other).
				With(suggest.RC("Rerun with the current ones", "again", t.id, "--mirror"), force)
		}
		return suggest.Textf("%s is from %s, and this job did not start with it", cause, other).With(force)
	}
	if f.Diverted == fetchplan.Edited || t.record.Sent[f.Cause] != nil {
		return suggest.Textf("you changed %s after the submission", cause).With(force)
	}
	return suggest.Text("the job did not receive your " + cause).With(t.sendAdvice(f.Cause)...).With(force)
}
