package fetchplan

import "path"

// planResult puts a result in its place, or alongside if that place is taken.
func (p *planner) planResult(i int) Step {
	r := p.Results[i]
	switch r.State {
	case Present:
		return Step{Path: r.Name, Action: Skip, Reason: UpToDate}
	case Unrequested:
		return Step{Path: r.Name, Action: Skip, Reason: NotRequested}
	case Missing, Postponed:
		return Step{Path: r.Name, Action: Skip, Reason: NotDownloaded}
	}
	step := p.firstUsableName(i, r.Name)
	p.placed[r.Name] = step.To
	return step
}

// firstUsableName returns the step that moves a result to wanted, or to the first alternative name
// that is free or may be overwritten.
func (p *planner) firstUsableName(i int, wanted string) Step {
	r := p.Results[i]
	step := Step{Path: r.Name, Action: SaveAlongside, Reason: Obstructed, Result: i, Replaces: New}
	if r.Kind == Dir {
		step.To = p.directory(wanted, r.JobID)
	} else {
		parent := p.directory(path.Dir(wanted), r.JobID)
		for n, usable := 0, false; !usable; n++ {
			step.To = path.Join(parent, Candidate(path.Base(wanted), r.JobID, n))
			step.Replaces, usable = p.mayUse(r, step.To, n)
			if step.To == wanted {
				step.Reason = step.Replaces
			}
		}
	}
	if step.To == r.Name {
		step.Action, step.Reason = Write, step.Replaces
	}
	return step
}

// directory returns the local path for a directory of the results. It never leads through a link.
func (p *planner) directory(name, jobID string) string {
	if name == "." {
		return name
	}
	parent := p.directory(path.Dir(name), jobID)
	for n := FirstCandidate(name); ; n++ {
		at := path.Join(parent, Candidate(path.Base(name), jobID, n))
		if !p.blocksDirectory(at) {
			return at
		}
	}
}

func (p *planner) blocksDirectory(name string) bool {
	kind := p.local(name).Kind
	return kind != Absent && kind != Dir
}

// maxCandidates ends the search for a journal's name if it cannot match that of its database.
const maxCandidates = 100

// mayUse reports whether a result may be written to at, the nth candidate for its name, and why.
func (p *planner) mayUse(r Result, at string, n int) (Reason, bool) {
	if n == 0 && p.isForbiddenName(r, at) {
		return Protected, false
	}
	// With --mirror, databases are checked for the folder as a whole.
	if !p.Job.Mirror && n < maxCandidates && p.splitsDatabase(r, at) {
		return SplitDatabase, false
	}
	return p.mayOverwrite(r, at)
}

// isForbiddenName reports whether even creating the file would let the job decide what rc sends or runs.
func (p *planner) isForbiddenName(r Result, at string) bool {
	if IsGitignore(at) {
		return !r.SafeIgnore
	}
	return IsReserved(at) || p.local(at).Login
}

// mayOverwrite reports whether a result may replace whatever is at a path, and why. This is the rule
// that protects the user's work.
func (p *planner) mayOverwrite(r Result, at string) (Reason, bool) {
	local, last := p.local(at), p.Fetched[at]
	if local.Kind == Absent {
		return New, true
	}
	if local.Contents == "" {
		return Obstructed, false
	}
	if local.Contents == r.Contents {
		return Identical, true
	}
	if local.SuppliesRules {
		return Protected, false
	}
	inPlace := at == r.Name
	if inPlace && local.Secret && r.Kind == Link {
		return Protected, false // --env-file would follow the link, and send an ignored file's variables
	}
	asFetched := local.Contents == last.Contents
	if asFetched && last.SameJob {
		if p.Job.RankGone {
			return DeletedRank, false
		}
		return OwnVersion, true
	}
	if inPlace && p.wasGiven(at) {
		return Given, true
	}
	// Without --mirror, a job does not receive earlier outputs, but a rerun should still replace them.
	if asFetched && last.BeforeSubmit && !p.Job.Mirror {
		return Superseded, true
	}
	return p.whyForeign(at), false
}

// wasGiven reports whether the job started with the current contents of a local file, or wrote them.
func (p *planner) wasGiven(name string) bool {
	inherited := p.isUneditedOutput(name) && p.Job.Inherits(name, p.Outputs[name])
	return inherited || p.Sent[name]
}

// isUneditedOutput reports whether an entry is as a fetch left it. Directories have no contents to edit.
func (p *planner) isUneditedOutput(name string) bool {
	output, local := p.Outputs[name], p.local(name)
	if output.Contents == "" {
		return local.Kind == Dir
	}
	return output.Contents == local.Contents
}

// whyForeign classifies a local entry that the job was not given.
func (p *planner) whyForeign(name string) Reason {
	_, isOutput := p.Outputs[name]
	switch {
	case p.local(name).Kind != File:
		return Obstructed
	case p.isUneditedOutput(name):
		return OtherRun
	case isOutput:
		return Edited
	}
	return NotSent
}
