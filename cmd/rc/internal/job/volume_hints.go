package job

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file explains the failures that come from the way in which a job's volumes are mounted.

// mountHint returns advice if a failed job has tried to write to a read-only volume, or has looked
// for earlier outputs in an array member's empty subdirectory. array may be nil.
func (c Cluster) mountHint(ctx context.Context, j *wire.Job, array *wire.Array) string {
	if j.State != model.JobFailed.String() || (len(readOnlyVolumes(j)) == 0 && j.VolumeSubdir == "") {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	lines := c.linesWith(ctx, j, append([]string{readOnlyError, "error"}, missingWords...))
	root := PlaceOf(j).Dir
	if v, found := writtenReadOnly(j, lines); found {
		return c.writableAdvice(root, v)
	}
	if v, found := missedOutputs(j, root, lines); found {
		return c.wholeVolumeAdvice(j, array, root, v)
	}
	return ""
}

func readOnlyVolumes(j *wire.Job) model.Volumes {
	return slices.DeleteFunc(slices.Clone(j.Volumes), func(v model.Volume) bool { return v.Mode != model.VolumeReadOnly })
}

// writtenReadOnly returns the read-only volume in which the error lines report a failed write.
func writtenReadOnly(j *wire.Job, lines []string) (model.Volume, bool) {
	candidates := readOnlyVolumes(j)
	for _, line := range lines {
		if !mentions(line, readOnlyError) {
			continue
		}
		for _, name := range pathsIn(j, line) {
			if v, found := candidates.At(name); found {
				return v, true
			}
		}
		if len(candidates) == 1 && !strings.Contains(line, "/") { // some libraries omit the path
			return candidates[0], true
		}
	}
	return model.Volume{}, false
}

// missedOutputs returns the output volume in which the error lines of an array member report a
// missing file. Libraries have many words for that, so any error counts if the file exists in the
// project at root, which may be "".
func missedOutputs(j *wire.Job, root string, lines []string) (model.Volume, bool) {
	for _, line := range lines {
		for _, name := range pathsIn(j, line) {
			v, _ := j.Volumes.At(name)
			if v.Mode != model.VolumeOutputs || j.VolumeSubdir == "" || name == v.Path {
				continue
			}
			if mentions(line, missingWords...) || (root != "" && exists(filepath.Join(root, name))) {
				return v, true
			}
		}
	}
	return model.Volume{}, false
}

// pathsIn interprets each word of a log line as a path, in the notation of model.Volume.Path. An
// absolute path also yields its relative forms.
func pathsIn(j *wire.Job, line string) (names []string) {
	tops := []string{j.Directory}
	if j.Mirror != nil {
		tops = append(tops, model.HostPath(j.Mirror.Path))
	}
	quoted := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(`'"‘’`, r) })
	words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r\n:,()'\"‘’`", r) })
	for _, word := range append(quoted, words...) {
		if !path.IsAbs(word) {
			names = append(names, path.Join(j.Cwd, word))
			continue
		}
		names = append(names, path.Clean(word))
		for _, top := range tops {
			if name, err := filepath.Rel(top, word); err == nil {
				names = append(names, filepath.ToSlash(name))
			}
		}
	}
	return names
}

func (c Cluster) writableAdvice(root string, v model.Volume) string {
	problem := fmt.Sprintf("the job tried to write to volume %q, which is read-only. ", v.Path)
	if c.ProjectVolumes != nil && root != "" {
		defaults, _, _ := c.ProjectVolumes(c.Config, root) // an invalid file only changes the advice
		if entry, _ := defaults.At(v.Path); entry.Path == v.Path && entry.Mode == model.VolumeReadOnly {
			return problem + "Make it writable: rc volume add " + c.mountPointWord(root, v) + " --rw"
		}
	}
	v.Mode = model.VolumeReadWrite
	return problem + "To make it writable, use " + c.volumeFlag(root, v)
}

func (c Cluster) wholeVolumeAdvice(j *wire.Job, array *wire.Array, root string, v model.Volume) string {
	again := j.ID
	if array != nil {
		again = "--failed " + array.ID
	}
	v.Mode = model.VolumeReadWrite // only output volumes have a subdirectory for each member
	return fmt.Sprintf("each array member starts with an empty %s/. With this flag, which rc run also accepts, members share the whole volume, "+
		"and rc does not fetch what they write there. Run again: rc again %s %s", textfmt.Line(v.Path), again, c.volumeFlag(root, v))
}

// mountPointWord returns a mount point as an argument of rc volume.
func (c Cluster) mountPointWord(root string, v model.Volume) string {
	if !v.InProject() && !strings.HasPrefix(v.Path, "../") {
		return textfmt.ShellWord(v.Path)
	}
	local := filepath.Join(root, v.Path)
	if c.UnknownDirectory {
		return textfmt.ShellWord(filepath.ToSlash(local))
	}
	return pathWord(local)
}

// volumeFlag returns the flag that mounts v, with the path in the form that ApplyVolumeFlags expects.
func (c Cluster) volumeFlag(root string, v model.Volume) string {
	if here, err := filepath.Rel(root, realPath(".")); err == nil && filepath.IsLocal(here) && !c.UnknownDirectory {
		if name, err := filepath.Rel(here, v.Path); err == nil {
			v.Path = filepath.ToSlash(name)
		}
	}
	if strings.HasPrefix(v.Path, "-") {
		v.Path = "./" + v.Path
	}
	return "--volume " + textfmt.ShellWord(v.String())
}
