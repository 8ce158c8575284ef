package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/agent/shim"
	"rcd/internal/files/volumedir"
)

// writtenOutside implements workdir.Config.WrittenOutside.
func (a *agent) writtenOutside(device uint64) (inVolumes, elsewhere map[uint64]int64) {
	handles := map[uint64]*shim.Handle{}
	a.mu.Lock()
	for _, j := range a.jobs {
		if j.handle != nil && j.outcome == nil {
			handles[j.job] = j.handle
		}
	}
	a.mu.Unlock()
	inVolumes, elsewhere = map[uint64]int64{}, map[uint64]int64{}
	roots := a.files.Roots()
	for job, h := range handles {
		members, _ := proc.Find(h.Tree()) // a job whose processes cannot be listed is not named
		seen, paths := map[uint64]bool{}, newJobPaths(h.Spec(), roots[:])
		for _, p := range members {
			links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.PID))
			for _, link := range links {
				file, inVolume := writtenFile(link, paths)
				if file == nil || unix.Mkdev(file.Dev_major, file.Dev_minor) != device || seen[file.Ino] {
					continue
				}
				seen[file.Ino] = true
				bytes := int64(file.Blocks) * 512
				if inVolume {
					inVolumes[job] += bytes
				} else {
					elsewhere[job] += bytes
				}
			}
		}
	}
	return inVolumes, elsewhere
}

// jobPaths lists directories as a job's processes see them.
type jobPaths struct {
	roots   []string // the parents of the job directories, and the project's mount point
	volumes []string // the mount points of the job's volumes, which may be below roots
	managed []string // the mount points of the volumes that rc has created, and therefore measures
}

func newJobPaths(spec shim.Spec, roots []string) jobPaths {
	paths, projects := jobPaths{roots: slices.Clone(roots)}, []string{spec.Directory}
	if p := spec.Project; p != nil {
		paths.roots, projects = append(paths.roots, p.Path), append(projects, p.Path)
	}
	for _, v := range spec.Volumes {
		dir, _ := filepath.Rel(spec.Home, v.Dir) // both are absolute
		for _, project := range projects {
			point := samepath.Volume{Path: v.Path}.Point(project)
			paths.volumes = append(paths.volumes, point)
			if volumedir.IsManaged(dir) {
				paths.managed = append(paths.managed, point)
			}
		}
	}
	return paths
}

// locate reports whether path is outside the job directories and, if so, whether it is in a managed
// volume.
func (p jobPaths) locate(path string) (outside, inVolume bool) {
	contains := func(dir string) bool { return strings.HasPrefix(path, dir+"/") }
	outside = !slices.ContainsFunc(p.roots, contains) || slices.ContainsFunc(p.volumes, contains)
	return outside, slices.ContainsFunc(p.managed, contains)
}

// writtenFile returns the file behind a link in /proc/PID/fd if it is a regular file, is open for
// writing and is outside the job directories. Otherwise it returns nil.
func writtenFile(link string, paths jobPaths) (file *unix.Statx_t, inVolume bool) {
	if mode, err := os.Lstat(link); err != nil || mode.Mode()&0o200 == 0 {
		return nil, false
	}
	path, err := proc.Inspect(link, os.Readlink)
	if err != nil {
		return nil, false
	}
	outside, inVolume := paths.locate(path)
	if !outside {
		return nil, false
	}
	// The cached attributes are enough, and a file server that hangs is not asked.
	x, err := proc.Inspect(link, func(link string) (x unix.Statx_t, err error) {
		err = unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_BLOCKS, &x)
		return x, err
	})
	if err != nil || x.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, false
	}
	return &x, inVolume
}
