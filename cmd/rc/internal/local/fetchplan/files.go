package fetchplan

import "path"

// planResult plans to write result i to its own path, or under an alternative name if that path
// must not be overwritten.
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
	if p.outranked[r.Name] {
		return Step{Path: r.Name, Action: SaveAlongside, Reason: Newer, Result: i, Replaces: New}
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

// directory returns the local path for a result directory. If a file or symlink occupies a path
// component, an alternative name is used, so results are never written through a symlink.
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

// maxCandidates bounds the search for a name that keeps a journal with its database. Such a name
// may not exist, for example if long names are truncated.
const maxCandidates = 100

// mayUse reports whether r may be written to the path at, which is its nth candidate name, and
// gives the reason.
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

// isForbiddenName reports whether creating a file at this path would let the job control what rc
// later uploads or runs.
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
	if local.Backup && !r.Named && r.Extends != local.Contents {
		return Backup, false
	}
	inPlace := at == r.Name
	if inPlace && local.Secret && r.Kind == Link {
		return Protected, false // --env-file would follow the link and upload an ignored file's secrets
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
	// Without --mirror, a job does not start with earlier results, but a rerun should still replace
	// them.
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

// isUneditedOutput reports whether a generated file is unchanged since it was fetched. Directories
// always count as unedited.
func (p *planner) isUneditedOutput(name string) bool {
	output, local := p.Outputs[name], p.local(name)
	if output.Contents == "" {
		return local.Kind == Dir
	}
	return output.Contents == local.Contents
}

// whyForeign returns the reason to preserve a local entry that the job did not start with.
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
