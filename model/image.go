package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Pull is when a host downloads the image of a job. The empty value means PullMissing.
type Pull string

// The values of Pull are those of docker run.
const (
	PullMissing Pull = "missing"
	PullAlways  Pull = "always"
	PullNever   Pull = "never"
)

// ImageDirPrefix begins a working directory that is in the image, even if the host has one with the same
// path. An absolute path follows, or nothing for the directory that the image names.
const ImageDirPrefix = "image:"

// InImage reports whether a working directory begins with ImageDirPrefix.
func InImage(cwd string) bool { return strings.HasPrefix(cwd, ImageDirPrefix) }

// ShellCommand is the command of a job with a terminal whose user has named none. No entrypoint applies to it.
var ShellCommand = []string{"sh", "-c", "if command -v bash >/dev/null 2>&1; then exec bash -i; fi; exec sh -i"}

// UsedImage is the image in which a job has started, as its host reports it.
type UsedImage struct {
	// Digest is that of the registry, such as sha256:1b0d…, or the ID of an image that has none.
	Digest string `cbor:"1,keyasint"`
	// Dir is the directory of the image in which the job has started; "": it has started in one of the host.
	Dir string `cbor:"2,keyasint,omitempty"`
}

// maxDigest leaves room for SHA-512, in bytes.
const maxDigest = 160

// Valid reports whether there is a report, and whether its texts fit into the lease table.
func (u *UsedImage) Valid() bool {
	return u != nil && u.Digest != "" && len(u.Digest) <= maxDigest && len(u.Dir) <= maxCwd
}

// EntrypointOption returns the entrypoint as in a request. nil: that of the image; "": none.
func (s *JobSpec) EntrypointOption() *string {
	if s.Entrypoint == "" && !s.NoEntrypoint {
		return nil
	}
	return new(s.Entrypoint)
}

// MayOmitCommand reports whether a job without a command has something to run: its entrypoint, or the
// default of its image.
func (s *JobSpec) MayOmitCommand() bool {
	usesImageDefault := s.Image != "" && !s.NoEntrypoint
	return s.Entrypoint != "" || usesImageDefault
}

// HasImageOptions reports whether the job needs more of a container than its image and its mounts.
func (s *JobSpec) HasImageOptions() bool {
	defaultCommand := s.Kind == KindJob && s.Image != "" && len(s.Command) == 0
	return s.Entrypoint != "" || s.NoEntrypoint || s.Pull != "" || InImage(s.Cwd) || defaultCommand
}

// ErrNoImage means that a job has an option of containers, but no image.
var ErrNoImage = errors.New("an entrypoint, a pull policy and a working directory of the image require an image; add one, or omit them")

// checkImageOptions checks the options of HasImageOptions. The lease table checks that a job inside
// another one inherits an image.
func (s *JobSpec) checkImageOptions() error {
	dir, inImage := strings.CutPrefix(s.Cwd, ImageDirPrefix)
	switch {
	case s.Image == "" && s.Hold == 0 && s.Of == 0 && s.HasImageOptions():
		return ErrNoImage
	case !slices.Contains([]Pull{"", PullMissing, PullAlways, PullNever}, s.Pull):
		return fmt.Errorf("pull %.40q is unknown; use always, missing or never", s.Pull)
	case len(s.Entrypoint) > maxCwd:
		return errors.New("the entrypoint is longer than 4096 bytes")
	case inImage && dir != "" && !path.IsAbs(dir):
		return fmt.Errorf("working directory %.100q is not absolute; use %s/PATH, or %[2]s alone for the directory that the image names", s.Cwd, ImageDirPrefix)
	}
	return CheckText(s.Entrypoint)
}
