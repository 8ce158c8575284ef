package fetchplan

import (
	"maps"
	"slices"

	"rcd/cmd/rc/internal/mirror"
)

// planDisplacements clears the way for a folder's results. It displaces the entries that conflict with
// them, and the other outputs of the runs that wrote those entries. Otherwise, a later checkpoint of
// the competing run would stay, and the next job would resume from it.
func (p *planner) planDisplacements(folder string, results []Result) {
	competitors := map[mirror.Job]bool{}
	for _, r := range results {
		if r.Kind == Dir {
			continue
		}
		for _, name := range p.conflictsOf(r) {
			// Independent runs often share a link such as "latest", which does not make them compete.
			if r.IsData() {
				p.addCompetitors(competitors, name)
			}
			p.displace(folder, name, p.whyForeign(name))
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(p.Outputs), compareRemovals) {
		output := p.Outputs[name]
		isDir := output.Contents == ""
		if mirror.FolderOf(name, isDir) != folder || p.written[name] || IsGitignore(name) {
			continue
		}
		if p.whyNotRemovable(name) != "" || p.wasGiven(name) {
			continue
		}
		switch competes := competitors[output.By]; {
		case competes && isDir:
			p.add(folder, Step{Path: name, Action: Delete, Reason: OtherRun})
		case competes:
			p.displace(folder, name, OtherRun)
		case !isDir:
			p.add(folder, Step{Path: name, Action: Skip, Reason: Unrelated})
		}
	}
}

// addCompetitors adds the job that wrote a conflicting file, and those that may have resumed from it.
func (p *planner) addCompetitors(jobs map[mirror.Job]bool, name string) {
	p.addWithPredecessors(jobs, p.Outputs[name].By)
	if p.isUneditedOutput(name) {
		for _, later := range p.Recipients[name] {
			p.addWithPredecessors(jobs, later)
		}
	}
}

func (p *planner) displace(folder, name string, reason Reason) {
	p.add(folder, Step{Path: name, Action: Displace, Reason: reason})
	p.displaced[name] = true
}

// addWithPredecessors adds a job and those that it continued, because a run can consist of several jobs.
func (p *planner) addWithPredecessors(jobs map[mirror.Job]bool, j mirror.Job) {
	if jobs[j] {
		return
	}
	jobs[j] = true
	for _, earlier := range p.Predecessors[j] {
		p.addWithPredecessors(jobs, earlier)
	}
}
