package diagnosis

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/model"
	"rcd/wire"
)

// This file explains the failures that come from the way in which a job's volumes are mounted.

// readOnlyVolume finds a failed write to a read-only volume.
func (q *inquiry) readOnlyVolume() Diagnosis {
	candidates := slices.DeleteFunc(slices.Clone(q.Job.Volumes), func(v model.Volume) bool { return v.Mode != model.VolumeReadOnly })
	for _, line := range q.errorsWith(readOnlyError) {
		for _, name := range pathsIn(q.Job, line) {
			if v, found := candidates.At(name); found {
				return Diagnosis{Cause: ReadOnlyVolume, Volume: v}
			}
		}
		if len(candidates) == 1 && !strings.Contains(line, "/") { // some libraries omit the path
			return Diagnosis{Cause: ReadOnlyVolume, Volume: candidates[0]}
		}
	}
	return Diagnosis{}
}

// emptyOutputs diagnoses an array member that looked for earlier outputs in an output volume, where
// each member sees only its own, initially empty subdirectory. Libraries report a missing file in
// many ways, so any error counts if it names a file that exists in the local project.
func (q *inquiry) emptyOutputs() Diagnosis {
	if q.Job.VolumeSubdir == "" {
		return Diagnosis{}
	}
	for _, line := range q.errorsWith(append([]string{"error"}, missingWords...)...) {
		for _, name := range pathsIn(q.Job, line) {
			v, _ := q.Job.Volumes.At(name)
			if v.Mode != model.VolumeOutputs || name == v.Path {
				continue
			}
			if mentions(line, missingWords...) || (q.Root != "" && q.file(filepath.Join(q.Root, name)).Exists) {
				return Diagnosis{Cause: EmptyOutputs, Volume: v}
			}
		}
	}
	return Diagnosis{}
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
