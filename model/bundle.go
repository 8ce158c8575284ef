package model

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"strings"
)

// Bundle identifies a stored set of files: an uploaded project or a job's results. The controllers
// store the files outside the Raft log, separately for each owner. For a project, Files, Commit and
// Modified are reported by the submitter and are only for display.
type Bundle struct {
	ID    string `cbor:"1,keyasint"` // SHA-256 of the file list (manifest), in lower-case hex
	Files int64  `cbor:"2,keyasint,omitempty"`
	Bytes int64  `cbor:"3,keyasint,omitempty"`
	// Commit is the checked-out git commit in lower-case hex, or "" if there is none. Modified is
	// set if the files differ from that commit.
	Commit   string `cbor:"4,keyasint,omitempty"`
	Modified bool   `cbor:"5,keyasint,omitempty"`
}

// OwnerKey returns the name (32 hex digits) under which controllers and hosts store a user's
// uploaded projects and results. identity identifies the user's token and submitter is the user's
// name, as in Job.OwnedBy. The key is part of paths on disk, so the way it is computed must never
// change.
func OwnerKey(identity, submitter string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d:%s%s", len(identity), identity, submitter))
	return hex.EncodeToString(sum[:16])
}

// OwnerKey returns the name under which the files of the job's owner are stored.
func (j *Job) OwnerKey() string { return OwnerKey(j.Identity, j.Submitter) }

// HasDirectory reports whether the job has a directory of its own on its host.
func (s *JobSpec) HasDirectory() bool { return s.Files || s.Bundle != nil || s.UsesResults() }

func isHex(text string) bool { return strings.Trim(text, "0123456789abcdef") == "" }

// Check returns an error if the bundle's fields are invalid. A nil bundle is valid.
func (b *Bundle) Check() error { return (&JobSpec{Bundle: b}).checkBundle() }

func (s *JobSpec) checkBundle() error {
	switch b := s.Bundle; {
	case b == nil:
	case s.Files:
		return errors.New("a job starts with a bundle or with copied files; use one of them")
	case len(b.ID) != 2*sha256.Size || !isHex(b.ID):
		return fmt.Errorf("bundle %.80q is not a SHA-256 in lower-case hex; use the ID that the upload has returned", b.ID)
	case b.Files < 0 || b.Bytes < 0:
		return errors.New("the number of files and the size of a bundle cannot be negative")
	case len(b.Commit) > 2*sha256.Size || !isHex(b.Commit):
		return fmt.Errorf("commit %.80q is not a hash in lower-case hex; omit it, or use the output of git rev-parse HEAD", b.Commit)
	}
	return nil
}

// checkCwd validates the working directory. A relative path must stay inside the job's directory,
// and is allowed only if the job starts with an uploaded project or other jobs' results. A file
// transfer job with Files set can also have a relative path, because it inherits Cwd from the job
// whose files it copies.
func (s *JobSpec) checkCwd() error {
	switch clean := path.Clean(s.Cwd); {
	case s.Cwd == "" || path.IsAbs(s.Cwd) || InImage(s.Cwd):
	case s.Bundle == nil && !s.HasSources() && (s.Kind == KindJob || !s.Files):
		return fmt.Errorf("working directory %.100q is not absolute; use a path on the device host that begins with /", s.Cwd)
	case clean == ".." || strings.HasPrefix(clean, "../"):
		return fmt.Errorf("working directory %.100q is outside of the files of the job; name one of their directories, or a path that begins with /", s.Cwd)
	}
	return nil
}
