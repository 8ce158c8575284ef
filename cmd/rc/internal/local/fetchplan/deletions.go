package fetchplan

import (
	"maps"
	"path"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/mirror"
)

// Gone returns the paths that no longer exist in the job's directory, children before parents. It
// returns nil until the job's final results have been listed and downloaded. After a fetch has
// installed those results, it returns only paths in the folders of in.Retaken, so that a repeated
// fetch does not delete a file that the user has restored.
func (in Input) Gone() []string {
	if (!in.Job.Final && len(in.Retaken) == 0) || in.Job.Incomplete || in.Job.Interrupted {
		return nil
	}
	gone := map[string]bool{}
	for _, name := range in.Deleted {
		if in.Job.Final || in.Retaken[mirror.FolderOf(name, false)] {
			gone[name] = true
		}
	}
	// The host reports deletions only for files that the job started with. The job may also have
	// deleted files of its own after --watch downloaded them.
	for name, output := range in.Outputs {
		if output.By == in.Job.Job && in.Job.Final && in.Job.ListsAll {
			gone[name] = true
		}
	}
	for _, r := range in.Results {
		delete(gone, r.Name)
	}
	return slices.SortedFunc(maps.Keys(gone), compareRemovals)
}

// MayRemove reports whether the plan might remove generated files, in which case the caller must
// set in.Untracked.
func (in Input) MayRemove() bool { return !in.Job.Volume && (in.Job.Force || len(in.Gone()) > 0) }

// planDeletions returns a Delete or Skip step for each path in Gone. planFolders later cancels the
// deletions in diverted folders.
func (p *planner) planDeletions() (steps []Step) {
	p.deleting = map[string]bool{}
	for _, name := range p.Gone() {
		step := Step{Path: name, Action: Skip, Reason: p.whyNotDeleted(name)}
		if step.Reason == "" {
			step.Action, step.Reason = Delete, DeletedByJob
			p.deleting[name] = true
		}
		steps = append(steps, step)
	}
	return steps
}

// whyNotDeleted returns the reason to preserve a local entry that the job no longer has, or "" if
// the entry may be deleted.
func (p *planner) whyNotDeleted(name string) Reason {
	if !p.Job.InScope(name) {
		return NotRequested
	}
	// After a host failure, a missing file does not prove a deletion. Journals are the exception,
	// because a stale journal would corrupt the newly downloaded database.
	if p.Job.Lost && !p.written[DatabaseOf(name)] {
		return LostAttempt
	}
	if reason := p.whyNotRemovable(name); reason != "" {
		return reason
	}
	if p.local(name).Kind != Dir && !p.wasGiven(name) {
		return OtherRun
	}
	return ""
}

// whyNotRemovable returns the reason that an entry belongs to the user, or "" if it is an unedited
// generated file that git does not track.
func (p *planner) whyNotRemovable(name string) Reason {
	output, known := p.Outputs[name]
	if !known || output.Code || !p.Untracked[name] {
		return NotAnOutput
	}
	if IsReserved(name) {
		return Protected
	}
	if !p.isUneditedOutput(name) {
		return Edited
	}
	return ""
}

// compareRemovals sorts the contents of a directory first, then its .gitignore, then the directory.
func compareRemovals(a, b string) int {
	key := func(name string) string {
		if IsGitignore(name) {
			name, _ = path.Split(name)
		}
		return name
	}
	return strings.Compare(key(b), key(a))
}
