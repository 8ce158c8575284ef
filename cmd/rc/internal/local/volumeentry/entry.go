package volumeentry

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/volumestate"
	"rcd/model"
)

// declaredDir is the placeholder Dir of a declared volume whose location has not been looked up
// yet. It fails validation, so such a volume cannot be submitted by mistake.
const declaredDir = ":"

// Source identifies the .rc.yaml entry that a job's volume comes from. The zero value means that
// the job inherits the volume from an earlier job. A volume given with --volume has no Source at
// all, and its location is used exactly as given.
type Source struct {
	volumestate.Slot
	Declared bool `json:"declared,omitempty"`
}

// Sources maps each of a job's mount points to the .rc.yaml entry that its volume comes from.
type Sources map[string]Source

// Declare returns v without its hosts and directory, as for an entry that gives only a path and a
// mode.
func Declare(v model.Volume) model.Volume {
	v.Hosts, v.Dir = nil, declaredDir
	return v
}

// IsDeclaration reports whether v is a declared volume whose location has not been filled in.
func IsDeclaration(v model.Volume) bool { return v.Dir == declaredDir }

// ModeName returns ro, rw or outputs.
func ModeName(mode model.VolumeMode) string {
	if mode == model.VolumeReadWrite {
		return "rw"
	}
	return string(mode)
}

// ParseDeclaration parses PATH:ro, PATH:rw or PATH:outputs.
func ParseDeclaration(text string) (_ model.Volume, ok bool) {
	for _, mode := range []model.VolumeMode{model.VolumeReadOnly, model.VolumeReadWrite, model.VolumeOutputs} {
		name, found := strings.CutSuffix(text, ":"+ModeName(mode))
		if found && name != "" && !strings.Contains(name, "=") {
			return Declare(model.Volume{Path: path.Clean(filepath.ToSlash(name)), Mode: mode}), true
		}
	}
	return model.Volume{}, false
}

// Text returns a volume as .rc.yaml lists it.
func Text(v model.Volume) string {
	if IsDeclaration(v) {
		return v.Path + ":" + ModeName(v.Mode)
	}
	return v.String()
}

// Validate is model.Volumes.Validate for a list that can contain declarations.
func Validate(all model.Volumes) error {
	all = slices.Clone(all)
	for i, v := range all {
		if IsDeclaration(v) {
			all[i].Dir = "anywhere"
		}
	}
	return all.Validate()
}

// DirName converts text into a short directory name that needs no shell quoting.
func DirName(text string) string {
	const maxBytes = 40
	name := strings.Trim(regexp.MustCompile(`[^\w.-]+`).ReplaceAllString(text, "-"), ".-")
	return cmp.Or(name[:min(len(name), maxBytes)], "dir")
}

// HashSuffix returns a hyphen and a short hash of text. It distinguishes directory names that would
// otherwise collide, such as those of two repositories with the same name, or of two mount points
// that DirName shortens.
func HashSuffix(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("-%x", sum[:3])
}

// VolumeName returns the last element of the directory that rc creates for a mount point.
func VolumeName(mountPoint string) string {
	name := DirName(mountPoint)
	if name != mountPoint {
		name += HashSuffix(mountPoint)
	}
	return name
}
