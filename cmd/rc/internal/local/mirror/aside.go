package mirror

import (
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/files/worktree"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
)

// Aside describes results that a fetch set aside in a directory such as j-12/, because it could not
// write them to their project paths. It contains everything needed to move them into place without
// the cluster.
type Aside struct {
	Entries map[string]AsideEntry // keyed by intended project path
	Bundle  string
	Sources []string // the job's --from values

	// Complete is set if all of the job's results were downloaded. Deleted and Lost are valid only
	// then.
	Complete bool
	Deleted  []string // the paths that the job deleted
	Lost     bool
}

// AsideEntry describes one result in a folder that was set aside.
type AsideEntry struct {
	At       string      // current path; "" for a directory or a file that is already in place
	Contents string      // ContentsOf the file or symlink, as the job wrote it
	Mode     fs.FileMode // set only for a directory
}

// forgetResolved drops each Aside whose files have all been moved or deleted.
func (r *Record) forgetResolved() {
	maps.DeleteFunc(r.Aside, func(_ Job, aside Aside) bool {
		for _, entry := range aside.Entries {
			if entry.At != "" && !r.lacks(entry.At) {
				return false
			}
		}
		return true
	})
}

// isAwaited reports whether a job that used the bundle still has set-aside results. Such a bundle
// never expires from the record.
func (r *Record) isAwaited(bundle string) bool {
	for _, aside := range r.Aside {
		if aside.Bundle == bundle {
			return true
		}
	}
	return false
}

// ForceStep returns the step that puts a job's results in place.
func ForceStep(id string) suggest.Step {
	return suggest.RC("Put them in place", "fetch", id, "--force")
}

// asideWarnings returns a warning for each job whose set-aside results the new job will not see,
// oldest first, unless the project has newer models. sources is Outgoing.Sources.
func (r *Record) asideWarnings(tree *worktree.Tree, sources []string) (warnings []suggest.Message) {
	jobs := slices.Collect(maps.Keys(r.Aside))
	// Also detect set-aside results by their directory, because rc 0.7 does not record Aside and
	// drops the field when it rewrites the record.
	for j, progress := range r.Jobs {
		if progress.Tried && !progress.Fetched && !progress.TracksAside && !r.lacks(j.ID) {
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, Job.compare)
	for _, j := range slices.Compact(jobs) {
		changes, _ := r.ChangesAside(j)
		if !r.receivesAside(tree, j, sources) && !r.IsSuperseded(j, changes) {
			dir := textfmt.ShellWord(argument(filepath.Join(r.root.Name(), j.ID)))
			warnings = append(warnings, suggest.Textf("this job will not see the results in %s/; delete that directory if you do not need them", dir).With(ForceStep(j.ID)))
		}
	}
	return warnings
}

// partialWarnings returns a warning for each partial fetch that updated some of a folder's files
// but left another outdated.
func (r *Record) partialWarnings(tree *worktree.Tree) (warnings []suggest.Message) {
	for _, j := range slices.SortedFunc(maps.Keys(r.Jobs), Job.compare) {
		name := r.Jobs[j].Outdated
		if name == "" || tree.Excludes(name, false) {
			continue
		}
		if output, known := r.Outputs[name]; known && output.Contents == r.Jobs[j].OutdatedContents && !r.lacks(name) {
			warnings = append(warnings, suggest.Textf("only part of %s was fetched, so this job gets an older %s", j.ID, textfmt.Line(name)).
				With(suggest.RC("Fetch the rest", "fetch", j.ID)))
		}
	}
	return warnings
}

// RecipientsOf returns the fetched jobs whose upload included this version of a file.
func (r *Record) RecipientsOf(name, contents string) (jobs []Job) {
	for j, progress := range r.Jobs {
		if r.WasGiven(progress.Bundle, name, contents) {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// receivesAside reports whether the new job receives all of j's set-aside files anyway, through
// sources or volumes. Files that .rcignore excludes do not count.
func (r *Record) receivesAside(tree *worktree.Tree, j Job, sources []string) bool {
	if slices.Contains(sources, j.ID) {
		return true
	}
	for name, entry := range r.Aside[j].Entries {
		supplied := slices.ContainsFunc(sources, func(source string) bool {
			id, dir, _ := strings.Cut(source, ":")
			return id == j.ID && slashpath.Within(name, path.Clean(dir))
		})
		if entry.At != "" && !supplied && !tree.Excludes(name, false) {
			return false
		}
	}
	return len(r.Aside[j].Entries) > 0
}

// AddPredecessor records that a job replaced an output of an earlier one, and so continued its run.
func (r *Record) AddPredecessor(j, earlier Job) {
	if j != earlier && !slices.Contains(r.Predecessors[j], earlier) {
		r.Predecessors[j] = append(r.Predecessors[j], earlier)
	}
}
