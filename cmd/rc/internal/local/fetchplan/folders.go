package fetchplan

import (
	"maps"
	"path"
	"slices"

	"rcd/cmd/rc/internal/local/mirror"
)

// A folder is a top-level directory of the project, or the set of all top-level files. With
// --mirror, a folder's results are either all written in place, or all diverted to a directory
// named after the job, such as j-12/. Otherwise a checkpoint could mix files from two runs.

// Folder returns the name of the result's folder.
func (r Result) Folder() string { return mirror.FolderOf(r.Name, r.Kind == Dir) }

// planFolders plans a --mirror fetch: first each folder's results, then the deletions.
func (p *planner) planFolders() {
	deletions := p.planDeletions()
	members := map[string][]int{}
	for i, r := range p.Results {
		members[r.Folder()] = append(members[r.Folder()], i)
	}
	diverted := map[string]Reason{}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		diverted[name] = p.planFolder(name, members[name]).Diverted
	}
	for _, step := range deletions {
		folder := mirror.FolderOf(step.Path, p.Local[step.Path].Kind == Dir)
		if reason := diverted[folder]; reason != "" {
			step.Action, step.Reason = Skip, reason
		}
		p.add(folder, step)
	}
}

// planFolder plans one folder. members contains indexes into p.Results.
func (p *planner) planFolder(name string, members []int) Folder {
	var results []Result
	for _, i := range members {
		results = append(results, p.Results[i])
	}
	folder := Folder{Name: name}
	// A folder that is already partly written in place must be finished in place.
	if !p.Started[name] {
		folder = p.judgeFolder(name, results)
		if p.Job.Force && folder.Diverted == "" {
			p.planDisplacements(name, results)
		} else if p.Job.Backup && folder.Diverted == "" {
			p.settleConflicts(name, results)
		}
	}
	p.plan.Folders = append(p.plan.Folders, folder)
	for _, i := range members {
		if folder.Diverted == "" {
			p.add(name, p.planResult(i))
		} else {
			p.add(name, p.planDiverted(i, folder.Diverted))
		}
	}
	return folder
}

// planDiverted plans to save result i under the directory named after the job.
func (p *planner) planDiverted(i int, reason Reason) Step {
	r := p.Results[i]
	if r.State != Staged || r.Kind == Dir || p.Job.Interrupted {
		return Step{Path: r.Name, Action: Skip, Reason: reason}
	}
	step := p.firstUsableName(i, path.Join(p.Job.ID, r.Name))
	step.Reason, step.Diverted = reason, true
	return step
}

// judgeFolder decides whether a folder's results are written in place or diverted.
func (p *planner) judgeFolder(name string, results []Result) Folder {
	if p.splitsDirectory(results) {
		return Folder{Name: name, Diverted: PartOfFolder}
	}
	if p.lacksFiles(results) {
		return Folder{Name: name, Diverted: AwaitsRest, Behind: true}
	}
	var conflicts []string
	for _, r := range results {
		if r.IsData() {
			conflicts = append(conflicts, p.conflictsOf(r)...)
		}
	}
	if len(conflicts) > 0 && !p.Job.Force && !p.Job.Backup {
		return Folder{Name: name, Diverted: p.whyForeign(conflicts[0]), Cause: conflicts[0]}
	}
	if awaited := p.unfetchedSource(name, results); awaited != "" {
		return Folder{Name: name, Diverted: AwaitsSource, Cause: awaited, Behind: true}
	}
	return Folder{Name: name}
}

// splitsDirectory reports whether the user requested only some of the changed files of one directory,
// such as a checkpoint's configuration without its weights. A whole subdirectory is fine, and so is an
// update to a file that this job has already put in place, so that --watch keeps following a log.
func (p *planner) splitsDirectory(results []Result) bool {
	hasOmissions := map[string]bool{}
	for _, r := range results {
		if r.State == Unrequested && r.IsData() && r.At == "" {
			hasOmissions[path.Dir(r.Name)] = true
		}
	}
	return slices.ContainsFunc(results, func(r Result) bool {
		isUpdate := p.Outputs[r.Name].By == p.Job.Job
		return hasOmissions[path.Dir(r.Name)] && r.Kind != Dir && r.downloaded() && !isUpdate
	})
}

// lacksFiles reports whether some requested results of a folder are not on this machine.
func (p *planner) lacksFiles(results []Result) bool {
	if p.Job.Interrupted || p.Job.Incomplete {
		return true
	}
	return slices.ContainsFunc(results, func(r Result) bool {
		// A running job may have deleted a file since it was listed.
		return r.State == Postponed || (r.State == Missing && p.Job.Ended)
	})
}

// conflictsOf returns the local paths that prevent r from being written in place.
func (p *planner) conflictsOf(r Result) []string {
	if !r.downloaded() {
		return nil
	}
	for dir := path.Dir(r.Name); dir != "."; dir = path.Dir(dir) {
		if p.blocksDirectory(dir) {
			return []string{dir}
		}
	}
	// Even --force never overwrites a protected file, so such a file must not block the folder. The
	// job's version is saved alongside it.
	if reason, usable := p.mayUse(r, r.Name, 0); !usable && reason != Protected {
		return append([]string{r.Name}, p.foreignParts(r)...)
	}
	return p.foreignParts(r)
}

// unfetchedSource returns a file that the job received through --from and left unchanged, and that has
// not been downloaded. Replacing only the other files of the folder would mix old and new ones.
func (p *planner) unfetchedSource(folder string, results []Result) string {
	replaces := slices.ContainsFunc(results, func(r Result) bool {
		return r.downloaded() && p.local(r.Name).Kind == File
	})
	if !replaces {
		return ""
	}
	remaining := maps.Clone(p.Unfetched)
	for _, name := range p.Deleted {
		delete(remaining, name)
	}
	for _, name := range slices.Sorted(maps.Keys(remaining)) {
		received := mirror.FolderOf(name, false) == folder && p.Job.StartedFrom(p.Unfetched[name], name)
		if received && !p.written[name] {
			return name
		}
	}
	return ""
}
