package fetchplan

import (
	"path"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/text/slashpath"
)

// Input is everything that a plan depends on. Paths are slash-separated and relative to the
// destination. Contents fields hold fingerprints from mirror.ContentsOf.
type Input struct {
	Job Job
	// Results and Deleted list what the job wrote and deleted. In Results, a directory must precede
	// its contents, and a database must precede its journals.
	Results []Result
	Deleted []string
	// Leftovers lists the local entries that may be obsolete, and is set only if Job.Volume is
	// true. A directory must follow its contents, and a database must precede its journals.
	Leftovers []Leftover

	// Local describes the local files. It can be incomplete: Make returns any paths that it still
	// needs.
	Local map[string]Entry
	// Untracked contains the project's entries that git does not track. It is only needed if MayRemove is true.
	Untracked map[string]bool

	// Sent contains the paths of Local whose current contents were uploaded with the job.
	Sent map[string]bool
	// Recipients maps a path to all jobs that were submitted with its current contents. It is only
	// needed for Job.Force.
	Recipients map[string][]mirror.Job

	// Fetched describes the last download to each path of Local. Outputs, Unfetched and Predecessors
	// come from the project's mirror.Record, and are nil without --mirror.
	Fetched      map[string]Download
	Outputs      map[string]mirror.Output
	Unfetched    map[string]mirror.Job
	Predecessors map[mirror.Job][]mirror.Job

	// Started contains the folders that an earlier plan of this fetch has begun to write in place.
	Started map[string]bool
	// Retaken contains the folders in which a finished job's results, fetched a second time,
	// replace files from another job. The fetched job's deletions are applied again in those
	// folders, which would otherwise mix files from both jobs.
	Retaken map[string]bool
}

// Job describes the job, and how it is being fetched.
type Job struct {
	mirror.Job
	Sources []string // the job's --from values
	Mirror  bool
	Volume  bool // the results are the files of an output volume
	Force   bool // move conflicting local files aside
	Backup  bool // resolve each conflict in favor of the newer version, and keep the other aside

	Ended bool
	Lost  bool // its host failed, so a missing file does not prove a deletion
	// ListsAll is set if Results covers everything that the job wrote and did not delete. An earlier
	// attempt may have lost files.
	ListsAll bool
	// Final is set if these are the finished job's results, and no earlier fetch has installed all
	// of them.
	Final bool
	Scope []string // the requested paths; empty for all

	Incomplete  bool // a host could not be listed
	RankGone    bool // the cluster has deleted one rank's results, so local files may be their last copy
	Interrupted bool // the download failed or was canceled
}

// StartedFrom reports whether the job started with another job's version of a path.
func (j Job) StartedFrom(other mirror.Job, name string) bool {
	return slices.ContainsFunc(j.Sources, func(source string) bool {
		id, only, _ := strings.Cut(source, ":")
		return id == other.ID && slashpath.WithinRelative(name, path.Clean(only))
	})
}

// Inherits reports whether the job wrote the generated file o, or started from a job that wrote or
// replaced it.
func (j Job) Inherits(name string, o mirror.Output) bool {
	related := func(other mirror.Job) bool { return other == j.Job || j.StartedFrom(other, name) }
	wroteIt := related(o.By) && !o.IsAdopted()
	return wroteIt || slices.ContainsFunc(o.Heirs, related)
}

// InScope reports whether a path was requested.
func (j Job) InScope(name string) bool {
	return len(j.Scope) == 0 || slashpath.WithinAny(name, j.Scope)
}

// Kind is the type of a directory entry.
type Kind int

// The kinds of entries.
const (
	Absent Kind = iota
	File
	Link
	Dir
	Other // a special file, or one that is unreadable or changed during the fetch
)

// State is a result's download status.
type State int

// The states of a result.
const (
	Missing     State = iota // not downloaded
	Postponed                // too large for an automatic fetch
	Staged                   // in this fetch's staging directory; set for all directories
	Aside                    // diverted earlier to a directory such as j-12/
	Present                  // already delivered
	Unrequested              // outside the requested paths, or impossible to store
)

// Result is a file, link or directory that the job wrote.
type Result struct {
	JobID    string // differs between the members of an array
	Name     string // intended path
	Kind     Kind
	State    State
	At       string // current local path, or "" if not downloaded
	Contents string // set only if State is Staged or Aside
	// SafeIgnore is set for a .gitignore that keeps all of the user's ignored files ignored.
	SafeIgnore bool
	// Named is set for a volume's file that the user requested by its path or directory.
	Named bool
	// Extends is set for a log whose new version is the local file with more data appended. Its
	// value is the local file's Contents fingerprint.
	Extends string
	// Modified and IsModel are only needed for Job.Backup.
	Modified time.Time
	IsModel  bool
}

// IsData reports whether the result is a regular file other than a .gitignore or a reserved file.
// Only conflicts on data files cause a whole folder to be diverted.
func (r Result) IsData() bool { return r.Kind == File && !selectsFiles(r.Name) }

func (r Result) downloaded() bool { return r.State == Staged || r.State == Aside }

// Entry is what exists at a local path.
type Entry struct {
	Kind     Kind
	Contents string // set only for a File or a Link
	Size     int64

	Login         bool // rc keeps its configuration or credentials at this path
	Secret        bool // the name suggests credentials, as .env does
	SuppliesRules bool // contains upload rules, like the target of a symlinked .rcignore
	// Backup is set for a checkpoint file that was downloaded from a volume. A result replaces such
	// a file only if Result.Named is set, or if Result.Extends shows that it only appends data.
	Backup bool
	// Modified is only needed for Job.Backup.
	Modified time.Time
}

// Download is the version of a file that rc last wrote.
type Download struct {
	Contents     string
	SameJob      bool // it came from the job that is being fetched
	BeforeSubmit bool // it was downloaded before that job was submitted
}
