package model

import (
	"errors"
	"strings"
	"unicode"
)

// Mirror describes the local project that a job's files were uploaded from, so that with --mirror
// the job can see the project as its submitter does. It is immutable.
type Mirror struct {
	// Path is the project's absolute path, in the notation of the submitter's system.
	Path string `json:"path" cbor:"1,keyasint"`
	// Zone is the submitter's time zone, such as Asia/Tokyo.
	Zone string `json:"zone,omitempty" cbor:"2,keyasint,omitempty"`
	// OffsetS is the zone's UTC offset in seconds, for hosts that do not recognize its name.
	OffsetS int32 `json:"utc_offset_seconds,omitempty" cbor:"3,keyasint,omitempty"`
	// Sources is a hash of the uploaded C, C++ and CUDA source files, or "" if there are none.
	Sources string `json:"sources,omitempty" cbor:"4,keyasint,omitempty"`
	// Outputs is set if the uploaded files include results of earlier jobs.
	Outputs bool `json:"outputs,omitempty" cbor:"5,keyasint,omitempty"`
	// Project is an ID for the project directory that is the same in every git work tree of its
	// repository. If it is "", Path serves as the ID.
	Project string `json:"project,omitempty" cbor:"6,keyasint,omitempty"`
	// Home is the submitter's home directory, in the same notation as Path. If the job's Unix
	// account cannot enter that path, the host mounts the account's own home directory at the path
	// and sets HOME to match.
	Home string `json:"home,omitempty" cbor:"7,keyasint,omitempty"`
}

// HostPath returns where a job sees one of the submitter's paths. A Windows path loses its drive:
// C:\Users\ann becomes /Users/ann. Other paths are unchanged.
func HostPath(path string) string {
	hasDrive := len(path) > 2 && unicode.IsLetter(rune(path[0])) && path[1] == ':' && (path[2] == '\\' || path[2] == '/')
	if !hasDrive {
		return path
	}
	return strings.ReplaceAll(path[2:], `\`, "/")
}

const (
	maxMirrorPath = 4096
	maxMirrorName = 64
	maxOffsetS    = 24 * 3600
)

// Bytes returns the total length of the string fields. m can be nil.
func (m *Mirror) Bytes() int {
	if m == nil {
		return 0
	}
	return len(m.Path) + len(m.Zone) + len(m.Sources) + len(m.Project) + len(m.Home)
}

func (s *JobSpec) checkMirror() error {
	switch m := s.Mirror; {
	case m == nil:
	case s.Bundle == nil:
		return errors.New("a mirror needs files that are stored in the cluster; add a bundle")
	case m.Path == "", len(m.Path) > maxMirrorPath, strings.ContainsFunc(m.Path, unicode.IsControl):
		return errors.New("the path of a mirror needs 1 to 4096 bytes without control characters; rename the directory")
	case len(m.Home) > maxMirrorPath, strings.ContainsFunc(m.Home, unicode.IsControl):
		return errors.New("the home of a mirror must be at most 4096 bytes, without control characters; use --no-mirror-home")
	case max(len(m.Zone), len(m.Sources), len(m.Project)) > maxMirrorName:
		return errors.New("the zone, sources and project of a mirror have at most 64 bytes; shorten them")
	case m.OffsetS < -maxOffsetS, m.OffsetS > maxOffsetS:
		return errors.New("the offset of a mirror is more than a day; give it in seconds east of UTC")
	}
	return nil
}
