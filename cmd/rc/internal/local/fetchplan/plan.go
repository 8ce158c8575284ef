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
	Write         Action = "write"          // move the result to its intended path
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
	Backup        Reason = "backup of a large file"
	Newer         Reason = "newer than the result"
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
	// The remaining fields are set for Write and SaveAlongside. With the reason Newer, To is "", and the
	// result goes where displaced files go.
	To       string
	Diverted bool // To is under the directory named after the job
	Result   int  // index in Input.Results
	// Replaces is the reason that the entry at To may be overwritten, or New if To must not exist.
	Replaces Reason
}

// Folder is the decision for one top-level directory, or for all top-level files together. It
// applies only with --mirror.
type Folder struct {
	Name string
	// Diverted is the reason that the results are saved under a directory named after the job, or
	// "" if they are written in place. Cause is the path responsible, if any.
	Diverted Reason
	Cause    string
	// Behind is set if some of the folder's newest files have not been downloaded yet.
	Behind bool
}

// Plan lists the steps of a fetch in the order in which they must be applied.
type Plan struct {
	Steps   []Step
	Folders []Folder // sorted by name; only with --mirror
}

// Make plans a fetch. It does not modify in.
//
// The caller cannot know in advance which local paths matter, because each name conflict leads to
// another candidate name. If in.Local lacks any, Make returns an empty plan and lists them in
// unknown. Add them to in.Local and call Make again.
func Make(in Input) (plan Plan, unknown []string) {
	p := &planner{
		Input: in, unknown: map[string]bool{}, displaced: map[string]bool{},
		written: map[string]bool{}, placed: map[string]string{}, outranked: map[string]bool{},
	}
	for _, r := range in.Results {
		if r.State != Unrequested {
			p.written[r.Name] = true
		}
		if r.State == Present {
			p.placed[r.Name] = r.At
		}
	}
	switch {
	case in.Job.Volume:
		p.planVolume()
	case in.Job.Mirror:
		p.planFolders()
	default:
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
	placed    map[string]string // each result's destination, once decided
	deleting  map[string]bool   // paths to delete unless their folder is diverted
	displaced map[string]bool   // paths that earlier steps vacate
	outranked map[string]bool   // results that lose against a newer local version
}

func (p *planner) add(folder string, s Step) {
	s.Folder = folder
	p.plan.Steps = append(p.plan.Steps, s)
}

// local returns the entry at a path as it will be after the displacements planned so far. It
// records paths missing from p.Local in p.unknown.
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
