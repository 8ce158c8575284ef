package diagnosis

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/model"
)

// This file explains the failures that come from paths outside the project.

// systemDirs are the top-level directories whose contents belong to a machine, not to a project.
var systemDirs = strings.Fields("bin dev etc lib lib64 opt proc run sbin sys usr var Applications Library System")

// outsidePath is a path of a job that is neither in its project nor in one of its volumes.
type outsidePath struct {
	word       string // as the job spells it
	local      string // absolute
	mountPoint string // in the notation of model.Volume.Path
}

func (p outsidePath) parent() outsidePath {
	return outsidePath{word: p.word, local: filepath.Dir(p.local), mountPoint: path.Dir(p.mountPoint)}
}

// isBelow reports whether name is dir or is inside it.
func isBelow(name, dir string) bool {
	relative, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(relative)
}

// localPath returns the local path for a word of a job, whose relative paths begin at base.
func (q *inquiry) localPath(base, word string) string {
	if rest, found := strings.CutPrefix(word+"/", "~/"); found && q.Home != "" {
		return filepath.Join(q.Home, rest)
	}
	if !path.IsAbs(word) {
		return filepath.Join(base, word)
	}
	owner := q.Root // of the Windows drive
	if q.Home != "" && strings.HasPrefix(word+"/", model.HostPath(q.Home)+"/") {
		owner = q.Home
	}
	return filepath.Clean(filepath.VolumeName(owner) + word)
}

// outside resolves a word of a job. It returns false if the path is in the project or in a volume.
func (q *inquiry) outside(word string) (outsidePath, bool) {
	local := q.localPath(filepath.Join(q.Root, q.Job.Cwd), word)
	inVolume := slices.ContainsFunc(q.Job.Volumes, func(v model.Volume) bool { return isBelow(local, q.localPath(q.Root, v.Path)) })
	if inVolume || isBelow(local, q.Root) {
		return outsidePath{}, false
	}
	p := outsidePath{word: word, local: local, mountPoint: model.HostPath(filepath.ToSlash(local))}
	isRelative := !path.IsAbs(word) && !strings.HasPrefix(word, "~")
	isSibling := isBelow(local, filepath.Dir(q.Root)) // programs often report ../datasets by its absolute path
	if relative, err := filepath.Rel(q.Root, local); err == nil && (isRelative || isSibling) {
		p.mountPoint = filepath.ToSlash(relative)
	}
	return p, true
}

// reportedOutside finds an error about a path outside the project of a job with --mirror.
func (q *inquiry) reportedOutside() Diagnosis {
	if q.Job.Mirror == nil || q.Root == "" {
		return Diagnosis{}
	}
	for _, line := range q.errorsWith(append([]string{readOnlyError, "permission denied"}, missingWords...)...) {
		_, words := wordsOf(line)
		for _, word := range words {
			p, isOutside := q.outside(word)
			if !isOutside || !strings.Contains(word, "/") {
				continue
			}
			if dir, found := q.volumeFor(p); found {
				return Diagnosis{Cause: OutsidePath, Path: word, MountPoint: dir.mountPoint, Source: dir.local}
			}
			if d := q.notCreated(p); d.Cause != NoCause && mentions(line, readOnlyError) {
				return d
			}
		}
	}
	return Diagnosis{}
}

// volumeFor returns the local directory that should become a volume so that jobs find p.
func (q *inquiry) volumeFor(p outsidePath) (dir outsidePath, found bool) {
	file := q.file(p.local)
	if !file.Exists || strings.Contains(p.local, "/bin/") {
		return p, false
	}
	if !file.IsDir {
		p = p.parent()
	}
	// Suggest all of ../datasets, or the next job would fail on another subdirectory.
	for !path.IsAbs(p.mountPoint) && path.Base(p.mountPoint) != ".." && path.Base(path.Dir(p.mountPoint)) != ".." {
		p = p.parent()
	}
	top, _, _ := strings.Cut(strings.TrimPrefix(p.local, "/"), "/")
	// The path comes from the job's logs, so never suggest uploading the home directory or a hidden
	// one.
	private := p.local == q.Home || strings.Contains(filepath.ToSlash(p.local), "/.")
	systemPath := path.IsAbs(p.mountPoint) && slices.Contains(systemDirs, top)
	return p, !private && !systemPath && !isBelow(q.Root, p.local)
}

// notCreated explains why the job could not create a path beside the project.
func (q *inquiry) notCreated(p outsidePath) Diagnosis {
	isBeside := isBelow(q.Root, filepath.Dir(p.local)) && !isBelow(q.Root, p.local)
	switch {
	case !isBeside:
	case q.Job.Mirror.Home == "" && isBelow(p.local, q.Home):
		return Diagnosis{Cause: ReadOnlyHome, Path: p.word}
	case path.Ext(p.mountPoint) == "": // probably a directory, and not a hidden one
		return Diagnosis{Cause: ReadOnlyParent, Path: p.word, MountPoint: p.mountPoint}
	}
	return Diagnosis{}
}
