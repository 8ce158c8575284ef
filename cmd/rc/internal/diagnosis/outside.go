package diagnosis

import (
	"cmp"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/model"
)

// This file explains the failures that come from paths outside the project.

var (
	// systemDirs are the top-level directories whose contents belong to a machine, not to a project.
	systemDirs = strings.Fields("bin boot dev etc lib lib64 nix opt private proc run sbin snap sys usr var Applications Library System Windows")
	// collections are directories that contain the files of many users or disks.
	collections = strings.Fields("/ /home /media /mnt /root /tmp /Users /Volumes")
	// personalDirs are the directories of a home that contain all sorts of private files.
	personalDirs = strings.Fields("Desktop Documents Downloads Dropbox Library OneDrive Pictures")

	secretName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)(^|[/_.-])(secrets?|credentials?|creds|keys|passwords?|certs?|token|service.account)($|[/_.-])|\.(pem|key|p12|env)$`)
	})
)

// outsidePath is a path of a job that is neither in its project nor in one of its volumes.
type outsidePath struct {
	word       string // as the job spells it
	local      string // absolute
	mountPoint string // in the notation of model.Volume.Path
}

func (p outsidePath) parent() outsidePath {
	return outsidePath{word: p.word, local: filepath.Dir(p.local), mountPoint: path.Dir(p.mountPoint)}
}

// localPath converts a path from a job's command or logs to a path on this machine. A relative path
// is resolved against base.
func (q *inquiry) localPath(base, word string) string {
	if rest, found := strings.CutPrefix(word+"/", "~/"); found && q.Home != "" {
		return filepath.Join(q.Home, rest)
	}
	if !path.IsAbs(word) {
		return filepath.Join(base, word)
	}
	owner := q.Root // supplies the drive letter on Windows
	if q.Home != "" && strings.HasPrefix(word+"/", model.HostPath(q.Home)+"/") {
		owner = q.Home
	}
	return filepath.Clean(filepath.VolumeName(owner) + word)
}

// outside resolves a word of a job. It returns false if the path is in the project or in a volume.
func (q *inquiry) outside(word string) (outsidePath, bool) {
	local := q.localPath(filepath.Join(q.Root, q.Job.Cwd), word)
	inVolume := slices.ContainsFunc(q.Job.Volumes, func(v model.Volume) bool { return localpath.Within(local, q.localPath(q.Root, v.Path)) })
	if inVolume || localpath.Within(local, q.Root) {
		return outsidePath{}, false
	}
	p := outsidePath{word: word, local: local, mountPoint: model.HostPath(filepath.ToSlash(local))}
	isRelative := !path.IsAbs(word) && !strings.HasPrefix(word, "~")
	isSibling := localpath.Within(local, filepath.Dir(q.Root)) // programs often report ../datasets by its absolute path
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
	if !file.Exists || q.isPrivate(p.local) || strings.Contains(filepath.ToSlash(p.local), "/bin/") {
		return p, false
	}
	if !file.IsDir {
		p = p.parent()
	}
	if !q.canBeVolume(p) {
		return p, false
	}
	// Suggest all of ../datasets, or the next job would fail on another subdirectory.
	for !path.IsAbs(p.mountPoint) && q.canBeVolume(p.parent()) {
		p = p.parent()
	}
	return p, true
}

// canBeVolume reports whether rc may suggest uploading a directory. Its path can come from the job's
// logs, so a job must not be able to make rc suggest a home directory or credentials.
func (q *inquiry) canBeVolume(p outsidePath) bool {
	containsVolume := slices.ContainsFunc(q.Job.Volumes, func(v model.Volume) bool { return localpath.Within(q.localPath(q.Root, v.Path), p.local) })
	if containsVolume || q.isPrivate(p.local) {
		return false
	}
	target := cmp.Or(q.file(p.local).Target, p.local)
	return !q.isTooBroad(p.local) && !q.isTooBroad(target) && !localpath.Within(target, q.Root) && !q.isSystem(p.local) && !q.isSystem(target)
}

// isTooBroad reports whether a directory contains much more than the data of a project.
func (q *inquiry) isTooBroad(dir string) bool {
	if localpath.Within(q.Root, dir) || slices.Contains(collections, model.HostPath(dir)) {
		return true
	}
	parent := filepath.Dir(dir)
	for _, home := range []string{q.Home, q.file(q.Home).Target} {
		if localpath.Within(home, dir) {
			return true
		}
		if parent == home {
			return slices.Contains(personalDirs, filepath.Base(dir))
		}
	}
	return slices.Contains([]string{"home", "homes", "users"}, strings.ToLower(filepath.Base(parent)))
}

// isSystem reports whether a path belongs to the operating system. A project in /opt or /var can
// have its data beside it.
func (q *inquiry) isSystem(name string) bool {
	top, _, _ := strings.Cut(strings.TrimPrefix(model.HostPath(name), "/"), "/")
	parent := filepath.Dir(q.Root)
	isBeside := localpath.Within(name, parent) && parent != filepath.Dir(parent)
	return slices.Contains(systemDirs, top) && !isBeside && !localpath.Within(name, q.Home)
}

// isPrivate reports whether a path or its symlink target is hidden or may contain credentials.
// Parent directories that the path has in common with the project are not checked.
func (q *inquiry) isPrivate(name string) bool {
	file := q.file(name)
	return file.Credential || slices.ContainsFunc([]string{name, cmp.Or(file.Target, name)}, func(name string) bool {
		if relative, err := filepath.Rel(q.Root, name); err == nil {
			name = relative
		}
		name = filepath.ToSlash(name)
		isHidden := slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool { return part != ".." && strings.HasPrefix(part, ".") })
		return isHidden || secretName().MatchString(name)
	})
}

// notCreated explains why the job could not create a path beside the project.
func (q *inquiry) notCreated(p outsidePath) Diagnosis {
	isBeside := localpath.Within(q.Root, filepath.Dir(p.local)) && !localpath.Within(q.Root, p.local)
	switch {
	case !isBeside:
	case q.Job.Mirror.Home == "" && localpath.Within(p.local, q.Home):
		return Diagnosis{Cause: ReadOnlyHome, Path: p.word}
	// Without an extension, the path is probably a directory. This also excludes hidden names,
	// which path.Ext treats as an extension.
	case path.Ext(p.mountPoint) == "":
		return Diagnosis{Cause: ReadOnlyParent, Path: p.word, MountPoint: p.mountPoint}
	}
	return Diagnosis{}
}
