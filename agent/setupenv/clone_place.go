package setupenv

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Tools such as CMake record real paths, which the next job must find again. So while a job runs at
// its project's path, its clone is a real directory there. An empty directory holds the clone's
// place in the store.

// moveCloneIn replaces the link to the job's clone with the clone itself. The link remains if the
// store is on another mount, as in a container.
func (j *job) moveCloneIn() error {
	clone, venv := filepath.Join(j.Store, j.use.Clone), filepath.Join(j.Files, venvName)
	if err := os.Remove(venv); err != nil {
		return err
	}
	var err error
	if j.use.Moved = os.Rename(clone, venv) == nil; j.use.Moved {
		err = os.Mkdir(clone, 0o700)
	} else {
		err = os.Symlink(clone, venv)
	}
	j.recordVenv()
	return err
}

// recordVenv keeps the job's venvName out of its results.
func (j *job) recordVenv() {
	if info, err := os.Lstat(filepath.Join(j.Files, venvName)); err == nil {
		j.use.Given = append(j.use.Given, stampOf(venvName, info))
	}
}

// cloneDir returns where the job's clone is on the host.
func (j *job) cloneDir() string {
	if j.use.Moved {
		return filepath.Join(j.Files, venvName)
	}
	return filepath.Join(j.Store, j.use.Clone)
}

// Reclaim moves the clone in the directory of an ended job back to the store, where it becomes a
// spare or is deleted. Jobs can write to a store, so the caller must verify that dir belongs to it.
// After a failure, the clone is deleted with the directory.
func (s *Store) Reclaim(dir string) {
	use := s.UseOf(filepath.Base(dir))
	if !use.Moved || use.Clone != filepath.Base(use.Clone) {
		return
	}
	from, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer func() { _ = unix.Close(from) }()
	to, err := s.root.Open(".")
	if err != nil {
		return
	}
	defer func() { _ = to.Close() }()
	// Without this file, the job has replaced the directory, and its contents are results.
	if statAt(from, venvName+"/pyvenv.cfg", new(unix.Stat_t)) {
		_ = unix.Renameat(from, venvName, int(to.Fd()), use.Clone)
	}
}
