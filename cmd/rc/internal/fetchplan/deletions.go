package fetchplan

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// Gone returns the paths that no longer exist in the job's directory, contents before directories. It
// returns none before the job's final results are known and downloaded.
func (in Input) Gone() []string {
	if !in.Job.Final || in.Job.Incomplete || in.Job.Interrupted {
		return nil
	}
	gone := map[string]bool{}
	for _, name := range in.Deleted {
		gone[name] = true
	}
	// The host reports only files that it was sent. --watch may have fetched others, which the job deleted later.
	for name, output := range in.Outputs {
		if output.By == in.Job.Job && in.Job.ListsAll {
			gone[name] = true
		}
	}
	for _, r := range in.Results {
		delete(gone, r.Name)
	}
	return slices.SortedFunc(maps.Keys(gone), compareRemovals)
}

// MayRemove reports whether the plan can remove outputs, and therefore needs in.Untracked.
func (in Input) MayRemove() bool { return in.Job.Force || len(in.Gone()) > 0 }

// planDeletions returns a step for each path that is gone, assuming that its folder goes in place.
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

// whyNotDeleted returns why a local entry stays although the job no longer has it, or "".
func (p *planner) whyNotDeleted(name string) Reason {
	if !p.Job.InScope(name) {
		return NotRequested
	}
	// An old journal would corrupt the database that replaces its own.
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

// whyNotRemovable returns why an entry belongs to the user, or "" if it is just a job's output.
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
