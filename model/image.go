package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Pull is the policy for when a host downloads a job's container image. The empty value is like
// PullMissing, but also replaces a cached image whose tag has been pushed again.
type Pull string

// The policies match those of docker run --pull.
const (
	PullMissing Pull = "missing"
	PullAlways  Pull = "always"
	PullNever   Pull = "never"
)

// ImageDirPrefix marks a working directory as being inside the image, even if the host has the same
// path. It is followed by an absolute path, or by nothing to select the image's default working
// directory.
const ImageDirPrefix = "image:"

// InImage reports whether a working directory begins with ImageDirPrefix.
func InImage(cwd string) bool { return strings.HasPrefix(cwd, ImageDirPrefix) }

// ShellCommand is the default command of a job with a terminal. It bypasses the image's entrypoint.
var ShellCommand = []string{"sh", "-c", "if command -v bash >/dev/null 2>&1; then exec bash -i; fi; exec sh -i"}

// UsedImage describes the container image that a job actually started in, as reported by its host.
type UsedImage struct {
	// Digest is the registry digest, such as sha256:1b0d…, or the image ID if there is no digest.
	Digest string `cbor:"1,keyasint"`
	// Dir is the job's working directory inside the image, or "" if it started in a host directory.
	Dir string `cbor:"2,keyasint,omitempty"`
}

// maxDigest is the maximum length of a digest in bytes. It is long enough for SHA-512.
const maxDigest = 160

// Valid reports whether u is non-nil, has a digest, and is small enough to store in the replicated
// cluster state.
func (u *UsedImage) Valid() bool {
	return u != nil && u.Digest != "" && len(u.Digest) <= maxDigest && len(u.Dir) <= maxCwd
}

// EntrypointOption returns the entrypoint in its API form: nil selects the image's entrypoint, and
// "" disables it.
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

// HasImageOptions reports whether the job uses container options other than an image and mounts.
func (s *JobSpec) HasImageOptions() bool {
	defaultCommand := s.Kind == KindJob && s.Image != "" && len(s.Command) == 0
	return s.Entrypoint != "" || s.NoEntrypoint || s.Pull != "" || InImage(s.Cwd) || defaultCommand
}

// ErrNoImage means that a job has a container option but no image.
var ErrNoImage = errors.New("an entrypoint, a pull policy and a working directory of the image require an image; add one, or omit them")

// checkImageOptions validates the entrypoint, the pull policy and a working directory inside the
// image. They require an image, except in a job that runs inside an interactive reservation (Hold)
// or another job (Of). Such a job can inherit an image, so the state machine checks that case.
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
