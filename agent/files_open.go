package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/internal/samepath"
	"rcd/agent/proc"
	"rcd/agent/shim"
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
		seen, inside, volumes := map[uint64]bool{}, roots[:], volumePoints(h.Spec())
		if p := h.Spec().Project; p != nil {
			inside = append(inside, p.Path)
		}
		for _, p := range members {
			links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.PID))
			for _, link := range links {
				file, inVolume := writtenFile(link, inside, volumes)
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

// volumePoints returns the paths at which a job's processes see its volumes.
func volumePoints(spec shim.Spec) (points []string) {
	for _, v := range spec.Volumes {
		mount := samepath.Volume{Path: v.Path}
		points = append(points, mount.Point(spec.Directory))
		if spec.Project != nil {
			points = append(points, mount.Point(spec.Project.Path))
		}
	}
	return points
}

// writtenFile returns the file behind a link in /proc/PID/fd if it is a regular file, is open for
// writing, and is in one of the volumes or outside the roots. Otherwise it returns nil.
func writtenFile(link string, roots, volumes []string) (file *unix.Statx_t, inVolume bool) {
	if mode, err := os.Lstat(link); err != nil || mode.Mode()&0o200 == 0 {
		return nil, false
	}
	path, err := proc.Inspect(link, os.Readlink)
	contains := func(dir string) bool { return strings.HasPrefix(path, dir+"/") }
	if err != nil {
		return nil, false
	}
	inVolume = slices.ContainsFunc(volumes, contains)
	if slices.ContainsFunc(roots, contains) && !inVolume {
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
