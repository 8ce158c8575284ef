package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// A job's results are the files in its directory that it created, changed or inherited through
// JobSpec.Resume. This file defines the job options for results, and work.go tracks their state.

// Limits of JobSpec.Results.
const (
	MaxResultPaths = 32
	maxResultPath  = 1024 // bytes
)

// HasSources reports whether the job starts with the results of other jobs.
func (s *JobSpec) HasSources() bool { return len(s.From) > 0 || s.Resume != 0 }

// Sources returns the jobs and arrays whose results the job starts with: those in From, followed by
// the resumed job if there is one. The caller must not modify the slice.
func (s *JobSpec) Sources() []Dependency {
	if s.Resume == 0 {
		return s.From
	}
	return append(slices.Clip(s.From), Dependency{Job: s.Resume, Any: true})
}

// UsesResults reports whether the job lists output paths with --results or starts with other jobs'
// results. Such a job needs a host whose agent supports ProtocolResults.
func (s *JobSpec) UsesResults() bool { return len(s.Results) > 0 || s.HasSources() }

// ParseSources converts the job and array IDs given with --from to JobSpec.From. The error is a
// message for the submitter.
func ParseSources(ids []string) ([]Dependency, error) {
	for _, id := range ids {
		if _, err := ParseDependencies([]string{id}, nil); err != nil {
			return nil, fmt.Errorf("cannot start with the results of %.40q; use the complete ID of a job or an array, such as j-12 or a-12", id)
		}
	}
	return ParseDependencies(ids, nil)
}

// CleanResultPath normalizes a path for JobSpec.Results. The result is slash-separated and relative
// to the job's directory, and "." means the whole directory. The error is a message for the
// submitter.
func CleanResultPath(typed string) (string, error) {
	clean := path.Clean(typed)
	switch {
	case typed == "" || len(clean) > maxResultPath || strings.Contains(clean, "\x00"):
		return "", fmt.Errorf("a path of results has 1 to %d bytes; use . for all results", maxResultPath)
	case path.IsAbs(clean) || clean == ".." || strings.HasPrefix(clean, "../"):
		return "", fmt.Errorf("the results %.100q are outside of the directory of the job; use a relative path such as out, and let the job write there", typed)
	}
	return clean, nil
}

func (s *JobSpec) checkResults() error {
	for _, p := range s.Results {
		clean, err := CleanResultPath(p)
		if err != nil {
			return err
		}
		if clean != p {
			return fmt.Errorf("the path of results %.100q is not in its shortest form; use %.100q", p, clean)
		}
	}
	switch {
	case len(s.Results) > MaxResultPaths:
		return fmt.Errorf("a job can name at most %d paths of results; name their directory", MaxResultPaths)
	case len(s.Results) > 0 && s.NoResults:
		return errors.New("a job cannot have both results and no_results; omit one")
	case len(s.From) > MaxAfter:
		return fmt.Errorf("a job can start with the results of at most %d jobs or arrays; submit them as an array, and name that", MaxAfter)
	case s.HasSources() && s.NoWait:
		return errors.New("a job that starts with the results of another must be able to wait for them; omit no_wait")
	case s.HasSources() && s.Files:
		return errors.New("a job that starts with the results of another needs its files in the cluster, and they cannot be stored there; exclude large files in .rcignore")
	}
	return s.checkSourcePaths()
}

// Layer is a set of results that is written into a job's directory before it starts. They come from
// another job, or from the job's own earlier attempts. Each layer overwrites the submitted files
// and those of earlier layers.
type Layer struct {
	Source string `json:"source"`         // the ID of the job that produced the results
	Path   string `json:"path,omitempty"` // the destination subdirectory; "" keeps the original paths
	// Own is set if the job that receives the files inherits them as its own results, even if it
	// does not change them.
	Own bool `json:"own,omitempty"`
	// From is the --from argument that requested these files: the ID of Source or of its array. It
	// is empty if Own is set. If the files come from another host of the same multi-node job, it is
	// the ID of that multi-node job.
	From string `json:"from,omitempty"`
	// Only restricts the layer to these paths of the earlier job's results. If it is empty, all
	// paths are included.
	Only []string `json:"only,omitempty"`
	// Parts says where the files are stored. There is one element for each host on which the
	// earlier job wrote results, with later attempts first. If several parts contain the same file,
	// the first part that changed the file wins, unless a later attempt started with a newer
	// version of it.
	Parts []LayerPart `json:"parts"`
}

// LayerPart locates the result files that an earlier job wrote on one of its hosts. They are stored
// on the controllers (Bundle), in a job directory on a host (Directory), or both. If both exist,
// the directory is newer.
type LayerPart struct {
	Job    string `json:"job"`              // the ID of the job that ran on that host
	Bundle string `json:"bundle,omitempty"` // the Bundle.ID of the copy on the controllers
	// Directory identifies a job directory on the host, by the job number in its name. Results is
	// the list of --results paths of the job that wrote the files.
	Directory uint64   `json:"directory,omitempty"`
	Results   []string `json:"results,omitempty"`
	// Lease identifies the last attempt that ran in Directory, by the number of its device
	// allocation (lease). If the directory on the host was created after that lease, it is a new
	// one with the same name, and does not contain the attempt's files.
	Lease uint64 `json:"lease,omitempty"`
	// Part selects the files inside the job's --results paths, the files outside them, or both. It
	// applies to Directory and to Bundle.
	Part Part `json:"part,omitempty"`
	// Host is the host that has Directory, if it can send the files to other hosts (Run.Served).
	// Any other host then downloads the files from Host, and Bundle is empty. If the directory
	// cannot be read, the attempt that needs the files ends with a FetchFault.
	Host string `json:"host,omitempty"`
	// Attempt is the attempt that wrote the files, starting at 1, or 0 if it was not reported.
	Attempt uint32 `json:"attempt,omitempty"`
}

// Prepared is a host's report on how it set up a job's directory before starting the program.
type Prepared struct {
	// Reused is set if the previous attempt's directory was used unchanged.
	Reused bool `cbor:"1,keyasint,omitempty"`
	// Lost is set if the job started without its stored results because no controller still had
	// them.
	Lost bool `cbor:"2,keyasint,omitempty"`
	// Replaced is the number of submitted files that other jobs' results overwrote.
	Replaced uint32 `cbor:"3,keyasint,omitempty"`
	// Missing is set if a job or path requested with --from provided no files.
	Missing *MissingPaths `cbor:"870,keyasint,omitempty"`
}
