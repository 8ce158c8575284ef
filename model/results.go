package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// The results of a job are the files in its directory that it has created or changed, or got by
// JobSpec.Resume. This file has the options about them, and work.go their state.

// Limits of JobSpec.Results.
const (
	MaxResultPaths = 32
	maxResultPath  = 1024 // bytes
)

// HasSources reports whether the job starts with the results of other jobs.
func (s *JobSpec) HasSources() bool { return len(s.From) > 0 || s.Resume != 0 }

// Sources returns From, and last the job of Resume. The caller must not modify the slice.
func (s *JobSpec) Sources() []Dependency {
	if s.Resume == 0 {
		return s.From
	}
	return append(slices.Clip(s.From), Dependency{Job: s.Resume, Any: true})
}

// UsesResults reports whether the job has an option that needs a host with ProtocolResults.
func (s *JobSpec) UsesResults() bool { return len(s.Results) > 0 || s.HasSources() }

// ParseSources returns JobSpec.From for the IDs of jobs and arrays. The error is a message for the submitter.
func ParseSources(ids []string) ([]Dependency, error) {
	for _, id := range ids {
		if _, err := ParseDependencies([]string{id}, nil); err != nil {
			return nil, fmt.Errorf("cannot start with the results of %.40q; use the complete ID of a job or an array, such as j-12 or a-12", id)
		}
	}
	return ParseDependencies(ids, nil)
}

// CleanResultPath returns a path as JobSpec.Results has it: relative to the directory of the job, with slashes,
// and "." for all of it. The error is a message for the submitter.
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

// Layer is a part of the files with which a job starts. Each layer replaces the files of the submit and of
// the layers before it.
type Layer struct {
	Source string `json:"source"`         // the ID of the job whose results it has
	Path   string `json:"path,omitempty"` // where they go in the directory; "": at their own paths
	// Own: the files are results of the job that starts, also if it does not change them.
	Own bool `json:"own,omitempty"`
	// From is the ID in JobSpec.From that brings the layer: that of Source, or of its array. An own layer has none,
	// and one with the files of other ranks has the ID of the job itself.
	From string `json:"from,omitempty"`
	// Only narrows the layer to these paths of its source; none: all.
	Only []string `json:"only,omitempty"`
	// Parts has one element for each rank with results, those of later attempts first. Of several with the
	// same file, the first that has changed it wins, unless a later attempt has received a newer one.
	Parts []LayerPart `json:"parts"`
}

// LayerPart is the results of one rank: in a bundle, in a directory of the host that reads it, or both. The
// directory is the newer one.
type LayerPart struct {
	Job    string `json:"job"`              // the ID of the rank
	Bundle string `json:"bundle,omitempty"` // its ID
	// Directory is the number in the name of the directory, and Results is JobSpec.Results of its job.
	Directory uint64   `json:"directory,omitempty"`
	Results   []string `json:"results,omitempty"`
	// Lease is that of the attempt that has last run in Directory. A directory that was made later lacks its files.
	Lease uint64 `json:"lease,omitempty"`
	// Part selects the files of Directory, and tells which files Bundle has.
	Part Part `json:"part,omitempty"`
	// Host is set if Directory is that of an attempt with Run.Served. If it is another host, it serves the files.
	// The part then has no Bundle. If the directory cannot be read, the attempt ends with a FetchFault.
	Host string `json:"host,omitempty"`
	// Attempt is the attempt that has left the files, from 1; 0: not reported.
	Attempt uint32 `json:"attempt,omitempty"`
}

// Prepared is what a host reports about the directory in which it has started a program.
type Prepared struct {
	// Reused: it is the untouched directory of the last attempt.
	Reused bool `cbor:"1,keyasint,omitempty"`
	// Lost: no controller had the stored results of the job any more, so it has started without them.
	Lost bool `cbor:"2,keyasint,omitempty"`
	// Replaced is the number of files of the submit that the results of other jobs have replaced.
	Replaced uint32 `cbor:"3,keyasint,omitempty"`
	// Missing is set if a source has brought no file.
	Missing *MissingPaths `cbor:"870,keyasint,omitempty"`
}
