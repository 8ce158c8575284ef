package model

import (
	"fmt"
	"unicode/utf8"
)

// A job starts even if an earlier job that it names with --from ID has no results. The host reports
// that, and the owner is told in a WorkNote. A job does not start if --from ID:PATH brings nothing,
// so only stored notes have a path other than ".".

const (
	// MaxMissingPaths limits MissingPaths.First. Each path becomes a note to the job's owner, and
	// this leaves half of the job's MaxWorkNotes for other notes.
	MaxMissingPaths = 4
	// maxNearest limits MissingPath.Nearest, in bytes.
	maxNearest = 255
)

// MissingPaths lists the paths requested with --from for which a job received no files.
type MissingPaths struct {
	First []MissingPath `cbor:"1,keyasint,omitempty"`
	More  uint32        `cbor:"2,keyasint,omitempty"` // how many more did not fit in First
}

// MissingPath is a requested path for which a job received no files.
type MissingPath struct {
	Index   uint32 `cbor:"1,keyasint,omitempty"` // the path's position in JobSpec.WantedPaths
	Nearest string `cbor:"2,keyasint,omitempty"` // the most similar existing path; "": none is known
}

// ValidNearest reports whether a path is valid UTF-8 and short enough to be stored as a suggestion
// for a missing one (MissingPath.Nearest).
func ValidNearest(path string) bool { return len(path) <= maxNearest && utf8.ValidString(path) }

// WantedPaths returns the paths that the job requests from earlier jobs' results with --from. The
// path is "." if it requests all results of a job or array.
func (s *JobSpec) WantedPaths() (wanted []SourcePath) {
	for _, d := range s.From {
		paths := s.PathsOf(d)
		if len(paths) == 0 {
			paths = []string{"."}
		}
		for _, path := range paths {
			wanted = append(wanted, SourcePath{Job: d.Job, Array: d.Array, Path: path})
		}
	}
	return wanted
}

// missingText describes files that were requested with --from but that the earlier job did not
// provide. The text continues a sentence that begins with "attempt N". It includes paths only if
// owner is true, meaning that it will be shown to the job's owner.
func (n *WorkNote) missingText(owner bool) string {
	id, path := n.Missing.ID(), n.Missing.Path
	if path == "." {
		return fmt.Sprintf("got no files from %s, which has no results%s", id, n.moreMissing())
	}
	which := "which is not among the results of " + id
	if n.Missing.Array {
		which = "which no job of " + id + " has among its results"
	}
	if !owner {
		return "started without a path of --from, " + which + n.moreMissing()
	}
	next := "; list them: rc files " + id
	if n.Nearest != "" {
		next = fmt.Sprintf("; the nearest path is %q", n.Nearest)
	}
	return fmt.Sprintf("started without %.255q, %s%s%s", path, which, n.moreMissing(), next)
}

func (n *WorkNote) moreMissing() string {
	if n.Count == 0 {
		return ""
	}
	return fmt.Sprintf(" (--from has %d more that brought no files)", n.Count)
}
