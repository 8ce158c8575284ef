package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/shim"
)

// writtenOutside implements workdir.Config.WrittenOutside.
func (a *agent) writtenOutside(device uint64) map[uint64]int64 {
	handles := map[uint64]*shim.Handle{}
	a.mu.Lock()
	for _, j := range a.jobs {
		if j.handle != nil && j.outcome == nil {
			handles[j.job] = j.handle
		}
	}
	a.mu.Unlock()
	bytes, roots := map[uint64]int64{}, a.files.Roots()
	for job, h := range handles {
		members, _ := proc.Find(h.Tree()) // a job whose processes cannot be listed is not named
		seen, inside := map[uint64]bool{}, roots[:]
		if p := h.Spec().Project; p != nil {
			inside = append(inside, p.Path)
		}
		var volumes []string
		for _, v := range h.Spec().Volumes {
			volumes = append(volumes, filepath.Join(h.Spec().Directory, v.Path))
			if p := h.Spec().Project; p != nil {
				volumes = append(volumes, filepath.Join(p.Path, v.Path))
			}
		}
		for _, p := range members {
			links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.PID))
			for _, link := range links {
				if file := writtenFile(link, inside, volumes); file != nil && unix.Mkdev(file.Dev_major, file.Dev_minor) == device && !seen[file.Ino] {
					seen[file.Ino] = true
					bytes[job] += int64(file.Blocks) * 512
				}
			}
		}
	}
	return bytes
}

// writtenFile returns the file behind a link in /proc/PID/fd if it is a regular file, is open for
// writing and is outside the roots. Otherwise it returns nil. Files in volumes count as outside.
func writtenFile(link string, roots, volumes []string) *unix.Statx_t {
	if mode, err := os.Lstat(link); err != nil || mode.Mode()&0o200 == 0 {
		return nil
	}
	path, err := proc.Inspect(link, os.Readlink)
	contains := func(dir string) bool { return strings.HasPrefix(path, dir+"/") }
	if err != nil {
		return nil
	}
	if slices.ContainsFunc(roots, contains) && !slices.ContainsFunc(volumes, contains) {
		return nil
	}
	// The cached attributes are enough, and a file server that hangs is not asked.
	x, err := proc.Inspect(link, func(link string) (x unix.Statx_t, err error) {
		err = unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_INO|unix.STATX_BLOCKS, &x)
		return x, err
	})
	if err != nil || x.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil
	}
	return &x
}
