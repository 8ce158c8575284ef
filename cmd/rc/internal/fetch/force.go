package fetch

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// This file finds the job and the results for --force.

// checkForce rejects --force where it does not apply. It clears f.Force if the flag applies only to
// output volumes.
func (f *Fetcher) checkForce() error {
	f.forcesVolumes = f.job.Volumes.HasOutputs() && !f.Saved
	if !f.mirrors() && f.forcesVolumes {
		f.Force = false
		f.findOrigin()
	}
	s, err := f.selection()
	switch {
	case err != nil:
		return err
	case len(s.results) > 0 || f.Repeats:
		return failure.Misuse(suggest.Text("--force cannot be combined with --watch, or with paths outside output volumes").
			With(mirror.ForceStep(f.id).Labeled("Fetch all results, and move every conflicting file aside")))
	case !f.mirrors() && !f.forcesVolumes:
		return &failure.Usage{Text: "--force requires an output volume, or a single job that was submitted with --mirror from this machine; omit the flag"}
	}
	return nil
}

// forgottenJob reconstructs a job that has expired from the cluster's history, and sets f.origin.
// It searches the projects that enclose f.Here for the job's set-aside results, and returns nil if
// there are none.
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

// listForced lists the results for --force. It calls listCluster only if some are not on this machine.
func (t *transfer) listForced(listCluster func() error) error {
	return mirror.View(t.origin.Dir, func(record *mirror.Record) error {
		self := mirror.JobOf(t.job)
		aside := record.Aside[self]
		for name, entry := range aside.Entries {
			if entry.At != "" && len(t.job.Results) > 0 && !slashpath.WithinAny(name, t.job.Results) {
				t.alsoWanted = append(t.alsoWanted, name)
			}
		}
		if !aside.Complete || t.Saved {
			return listCluster()
		}
		results, missing := t.resultsOf(aside, record)
		var warnings []suggest.Message
		if len(missing) > 0 {
			// Prefer to download the missing files again. If the cluster has deleted them, use what
			// remains locally.
			if err := listCluster(); err == nil || failure.CodeOf(err) != failure.ExitNotFound {
				return err
			}
			warnings = append(warnings, suggest.Textf("the job's version of %s is no longer here or in the cluster",
				andMore(localpath.Quoted(missing[0]), len(missing))))
		}
		t.fromRecord, t.ended = true, true
		t.listsAll = false // the results that are already in place are not listed
		t.results, t.deleted, t.sources = results, nil, aside.Sources
		t.lost, t.succeeded = aside.Lost, !record.Jobs[self].Failed
		t.report = &Report{Fetched: failure.Fetched{Written: []string{}}, ID: t.id, Warnings: warnings, ended: true, here: t.Here}
		return nil
	})
}

// resultsOf returns the set-aside results that still exist locally, and the names of results that
// have since been removed or replaced.
func (t *transfer) resultsOf(aside mirror.Aside, record *mirror.Record) (results []*result, missing []string) {
	for _, name := range slices.Sorted(maps.Keys(aside.Entries)) {
		entry := aside.Entries[name]
		r := &result{File: files.File{JobID: t.id, Path: name, Mode: entry.Mode}, name: name, at: entry.At, original: entry.Contents}
		local := filepath.Join(t.origin.Dir, cmp.Or(entry.At, name))
		info, err := os.Lstat(local)
		switch {
		case entry.Mode.IsDir():
			results = append(results, r)
		case err != nil:
			missing = append(missing, name)
		case entry.At != "":
			r.Bytes, r.Modified, r.Mode = info.Size(), info.ModTime(), info.Mode().Perm()
			r.Target, _ = os.Readlink(local)
			results = append(results, r)
		default:
			// The file was already in place. Check that it is still the job's version.
			output := record.Outputs[name]
			if output.Contents != entry.Contents || output.Size != info.Size() || output.Modified != info.ModTime().UnixNano() {
				missing = append(missing, name)
			}
		}
	}
	return results, missing
}
