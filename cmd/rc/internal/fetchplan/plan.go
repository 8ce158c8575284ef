package fetchplan

import (
	"maps"
	"path"
	"slices"
)

// Action is what happens to a path.
type Action string

// The actions of a step.
const (
	Write         Action = "write"          // move the result into its place
	SaveAlongside Action = "save alongside" // move it to Step.To, such as loss.j-12.png or j-12/out/loss.png
	Delete        Action = "delete"         // move a file to the trash, or remove a directory if it is empty
	Displace      Action = "displace"       // move a local entry out of the way, and keep it indefinitely
	Skip          Action = "skip"
)

// Reason explains an action.
type Reason string

// Reasons to write or delete.
const (
	New          Reason = "new"
	Identical    Reason = "identical"
	OwnVersion   Reason = "earlier version from this job"
	Given        Reason = "the job started with this version"
	Superseded   Reason = "fetched before the submission"
	DeletedByJob Reason = "deleted by the job"
)

// Reasons to preserve a local entry.
const (
	Obstructed    Reason = "not a regular file"
	OtherRun      Reason = "from another run"
	DeletedRank   Reason = "may be from a rank whose results were deleted"
	Edited        Reason = "edited locally"
	NotSent       Reason = "the job did not have this version"
	Protected     Reason = "controls what rc sends"
	SplitDatabase Reason = "would mix a database and a journal"
	NotAnOutput   Reason = "not an untracked output"
	Unrelated     Reason = "not known to be from a competing run"
	LostAttempt   Reason = "may have been lost with the host"
)

// Reasons to wait, or to do nothing.
const (
	UpToDate      Reason = "up to date"
	NotRequested  Reason = "not requested"
	NotDownloaded Reason = "not downloaded"
	PartOfFolder  Reason = "only part of the folder was requested"
	AwaitsRest    Reason = "the rest of the folder is missing"
	AwaitsSource  Reason = "continues an unfetched job"
)

// Step is the decision about one path.
type Step struct {
	Path   string
	Folder string // only with --mirror
	Action Action
	Reason Reason
	// The remaining fields are set for Write and SaveAlongside.
	To       string
	Diverted bool // To is in the job's own directory
	Result   int  // index in Input.Results
	// Replaces is why the entry at To may be overwritten, or New if there must be none.
	Replaces Reason
}

// Folder is the decision about a top-level directory of a job with --mirror, or about all top-level files.
type Folder struct {
	Name string
	// Diverted is why the results go to the job's own directory, or "" if they go in place. Cause is
	// the path that is responsible, if there is one.
	Diverted Reason
	Cause    string
	// Behind is set if a part of the folder's newest state remains in the cluster.
	Behind bool
}

// Plan lists the steps of a fetch in the order in which they must be applied.
type Plan struct {
	Steps   []Step
	Folders []Folder // sorted by name; only with --mirror
}

// Make plans a fetch. It does not modify in.
//
// Which local paths matter depends on the decisions, because a taken name leads to the next one. If
// in.Local lacks some, Make returns them in unknown, with an empty plan. Add them and call it again.
func Make(in Input) (plan Plan, unknown []string) {
	p := &planner{
		Input: in, unknown: map[string]bool{}, displaced: map[string]bool{},
		written: map[string]bool{}, placed: map[string]string{},
	}
	for _, r := range in.Results {
		if r.State != Unrequested {
			p.written[r.Name] = true
		}
		if r.State == Present {
			p.placed[r.Name] = r.At
		}
	}
	if in.Job.Mirror {
		p.planFolders()
	} else {
		for i := range in.Results {
			p.add("", p.planResult(i))
		}
	}
	if len(p.unknown) > 0 {
		return Plan{}, slices.Sorted(maps.Keys(p.unknown))
	}
	return p.plan, nil
}

// planner holds the state of one call of Make.
type planner struct {
	Input
	plan      Plan
	unknown   map[string]bool
	written   map[string]bool   // the names of the requested results
	placed    map[string]string // where each result ends up, as far as that is decided
	deleting  map[string]bool   // deleted if their folder goes in place
	displaced map[string]bool
}

func (p *planner) add(folder string, s Step) {
	s.Folder = folder
	p.plan.Steps = append(p.plan.Steps, s)
}

// local returns the entry at a path, after the displacements that are planned so far.
func (p *planner) local(name string) Entry {
	entry, known := p.Local[name]
	if !known {
		p.unknown[name] = true
	}
	for at := name; at != "."; at = path.Dir(at) {
		if p.displaced[at] {
			return Entry{Login: entry.Login}
		}
	}
	return entry
}
