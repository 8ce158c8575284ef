package fetch

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"rcd/cmd/rc/internal/failure"
	"rcd/cmd/rc/internal/fetchplan"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/mirror"
	"rcd/internal/worktree"
	"rcd/wire"
)

// This file tracks the results that wait in a job's own directory, such as j-12/, so that --force can
// put them in place even after the cluster has deleted its copy.

// recordAside updates the job's mirror.Aside, and removes the directories that have become empty.
// complete tells whether this fetch has left nothing in the cluster.
func (t *transfer) recordAside(plan fetchplan.Plan, gone []string, complete bool) {
	self := t.input.Job
	aside := t.record.Aside[self.Job]
	waiting := map[string]mirror.AsideEntry{}
	for name, entry := range aside.Entries {
		if !complete || !self.InScope(name) {
			waiting[name] = entry
		}
	}
	diverted := map[string]bool{}
	for _, f := range plan.Folders {
		diverted[f.Name] = f.Diverted != ""
	}
	for _, r := range t.results {
		switch {
		case r.state == fetchplan.Aside:
			waiting[r.name] = mirror.AsideEntry{At: r.at}
		case r.Mode.IsDir() && diverted[r.planned().Folder()]:
			waiting[r.name] = mirror.AsideEntry{Mode: r.Mode}
		case r.at != "":
			delete(waiting, r.name)
		}
	}
	aside.Entries, aside.Bundle, aside.Sources = waiting, t.bundleID(), t.sources
	if complete {
		aside.Complete, aside.Lost = true, t.lost
		aside.Deleted = slices.DeleteFunc(slices.Clone(gone), func(name string) bool { return !self.InScope(name) })
	} else if t.Saved {
		aside.Complete = false
	}
	t.record.Aside[self.Job] = aside
	t.removeEmptyAside()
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

// checkForce rejects --force where it does not apply.
func (f *Fetcher) checkForce() error {
	if len(f.Paths) > 0 || f.Repeats {
		return &failure.Usage{Text: "--force cannot be combined with paths or --watch; run: rc fetch " + f.id + " --force"}
	}
	if !f.mirrors() {
		return &failure.Usage{Text: "--force requires a single job that was submitted with --mirror from this machine; omit the flag"}
	}
	return nil
}

// forgottenJob describes a job that has left the cluster's history, if its results are waiting in the
// project around the working directory. Otherwise it returns nil.
func (f *Fetcher) forgottenJob() (found *wire.Job) {
	for dir := f.Here; found == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if !mirror.Exists(dir) {
			continue
		}
		_ = mirror.View(dir, func(record *mirror.Record) error { // the caller reports the unknown job
			for j, aside := range record.Aside {
				if j.ID == f.id {
					found = &wire.Job{ID: j.ID, SubmittedAt: time.UnixMilli(j.SubmittedMS), Bundle: &wire.Bundle{ID: aside.Bundle}}
					f.origin = job.Place{Dir: dir, Mirror: true}
				}
			}
			return nil
		})
	}
	return found
}

// listAside takes the list of results from the record, if all of them are on this machine. It then
// sets t.fromRecord.
func (t *transfer) listAside(record *mirror.Record) error {
	aside := record.Aside[mirror.JobOf(t.job)]
	names := slices.Sorted(maps.Keys(aside.Entries))
	if len(t.job.Results) > 0 { // an earlier fetch may have named other paths
		t.alsoWanted = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return aside.Entries[name].At == "" })
	}
	if !aside.Complete || t.Saved {
		return nil
	}
	var results []*result
	for _, name := range names {
		entry := aside.Entries[name]
		r := &result{File: files.File{JobID: t.id, Path: name, Mode: entry.Mode}, name: name, at: entry.At}
		if !entry.Mode.IsDir() {
			local := filepath.Join(t.origin.Dir, entry.At)
			info, err := os.Lstat(local)
			if err != nil {
				return nil // download it again
			}
			r.Bytes, r.Modified, r.Mode = info.Size(), info.ModTime(), info.Mode().Perm()
			r.Target, _ = os.Readlink(local)
		}
		results = append(results, r)
	}
	t.fromRecord, t.ended = true, true
	t.results, t.deleted, t.sources = results, aside.Deleted, aside.Sources
	t.lost, t.succeeded = aside.Lost, !record.Jobs[mirror.JobOf(t.job)].Failed
	t.report = &Report{Fetched: failure.Fetched{Written: []string{}}, ID: t.id, ended: true, here: t.Here}
	return nil
}

// reportFolders reports the folders whose results are in the job's own directory.
func (t *transfer) reportFolders(plan fetchplan.Plan) {
	waiting := map[string]bool{}
	for _, r := range t.input.Results {
		if r.State == fetchplan.Aside {
			waiting[r.Folder()] = true
		}
	}
	for _, f := range plan.Folders {
		if f.Diverted != "" && waiting[f.Name] {
			t.report.Diverted = append(t.report.Diverted, failure.Diverted{Folder: f.Name, As: path.Join(t.id, f.Name), Why: t.explain(f)})
		}
	}
}

// explain says why a folder is not in place, and what to do.
func (t *transfer) explain(f fetchplan.Folder) string {
	cause, force := t.report.shown(f.Cause), mirror.ForceAdvice(t.id)
	switch f.Diverted {
	case fetchplan.PartOfFolder:
		return "they are only part of a directory. Fetch all: rc fetch " + t.id
	case fetchplan.AwaitsRest:
		return "the rest of the folder has not been downloaded"
	case fetchplan.AwaitsSource:
		return fmt.Sprintf("they depend on files from %s. Fetch both: rc fetch %[1]s && rc fetch %s", t.record.Unfetched[f.Cause].ID, t.id)
	case fetchplan.Obstructed:
		return fmt.Sprintf("your %s is in the way. %s", cause, force)
	case fetchplan.OtherRun:
		other := t.record.Outputs[f.Cause].By.ID
		if t.job.Repeats != "" {
			return fmt.Sprintf("%s is from %s, and the rerun started with older files. Rerun with the current ones: rc again %s --mirror   %s", cause, other, t.id, force)
		}
		return fmt.Sprintf("%s is from %s, and this job did not start with it. %s", cause, other, force)
	}
	if f.Diverted == fetchplan.Edited || t.record.Sent[f.Cause] != nil {
		return fmt.Sprintf("you changed %s after the submission. %s", cause, force)
	}
	return fmt.Sprintf("the job did not receive your %s. Send it next time: %s   %s", cause, mirror.SendAdvice(t.origin.Dir, f.Cause), force)
}
