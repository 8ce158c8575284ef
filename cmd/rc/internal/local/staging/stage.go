package staging

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"rcd/internal/clock"
	"rcd/internal/disk/filelock"
)

const (
	// lockFile is the file in the staging directory that a fetch locks while it uses the directory.
	lockFile = "lock"
	// gitignore is the file that hides the staging directory from git and --sync.
	gitignore = ".gitignore"
	// lockPoll is how often a fetch retries that lock.
	lockPoll = 100 * time.Millisecond
)

// Stage is a temporary directory inside the destination that receives downloads. It survives an
// interruption so that the next fetch can resume.
type Stage struct {
	root *os.Root // the destination
	Name string   // relative to root
	lock *os.File
}

// Open creates and locks the staging directory for a job or array. If another process holds
// the lock, it calls waiting once and blocks.
func Open(ctx context.Context, root *os.Root, id string, waiting func()) (*Stage, error) {
	s := &Stage{root: root, Name: "." + id + PartSuffix}
	for waited := false; ; waited = true {
		if locked, err := s.tryLock(); err != nil {
			return nil, err
		} else if locked {
			if err := s.prepare(); err != nil {
				return nil, errors.Join(err, s.lock.Close())
			}
			return s, nil
		}
		if !waited {
			waiting()
		}
		if err := clock.Sleep(ctx, lockPoll); err != nil {
			return nil, err
		}
	}
}

func (s *Stage) tryLock() (bool, error) {
	if err := MakeRealDirectory(s.root, s.Name, 0o700); err != nil {
		return false, err
	}
	name := path.Join(s.Name, lockFile)
	if info, err := s.root.Lstat(name); err == nil && !info.Mode().IsRegular() {
		if err := s.root.RemoveAll(name); err != nil {
			return false, err
		}
	}
	f, err := s.root.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	switch {
	case errors.Is(err, fs.ErrNotExist): // the other process has just removed the stage
		return false, nil
	case errors.Is(err, fs.ErrPermission): // only its owner can open the stage
		return false, fmt.Errorf("another user's fetch into this directory is running or was interrupted; "+
			"try again, or ask the owner of %q to repeat that fetch", filepath.Join(s.root.Name(), s.Name))
	case err != nil:
		return false, err
	}
	if filelock.Try(f) {
		// The previous holder may have deleted the lock file after this process opened it.
		mine, errMine := f.Stat()
		there, errThere := s.root.Lstat(name)
		if errMine == nil && errThere == nil && os.SameFile(mine, there) {
			s.lock = f
			return true, nil
		}
	}
	return false, f.Close()
}

// prepare deletes everything but regular files and directories from the locked stage. Its name is
// predictable, so a cloned repository can contain one whose symlinks would redirect the download.
func (s *Stage) prepare() error {
	// Unlike fs.WalkDir, this accepts names that are not UTF-8.
	err := filepath.WalkDir(filepath.Join(s.root.Name(), s.Name), func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Type().IsRegular() {
			return err
		}
		if name, err = filepath.Rel(s.root.Name(), name); err != nil {
			return err
		}
		return s.root.Remove(name)
	})
	if err != nil {
		return err
	}
	// Hide the leftovers of an interrupted fetch from git and --sync.
	return s.WriteFile(gitignore, []byte("*\n"), 0o600)
}

// WriteFile creates a file at the top of the stage. It never writes to an existing one, which could
// be a hard link.
func (s *Stage) WriteFile(name string, data []byte, mode fs.FileMode) error {
	name = path.Join(s.Name, name)
	if err := s.root.RemoveAll(name); err != nil {
		return err
	}
	return s.root.WriteFile(name, data, mode)
}

// MakeRealDirectory creates a directory unless it exists. It rejects a symlink, even to a
// directory.
func MakeRealDirectory(root *os.Root, name string, mode fs.FileMode) error {
	err := root.Mkdir(name, mode)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if info, err := root.Lstat(name); err == nil && !info.IsDir() {
		return fmt.Errorf("%q is a file or a link, and rc needs a directory with this name; rename it", filepath.Join(root.Name(), name))
	}
	return nil
}

// Of returns a result's staging path, relative to the destination.
func (s *Stage) Of(jobID, name string) string { return path.Join(s.Name, jobID, name) }

// Has reports whether a staging path exists. The stage contains no symlinks, so os.Lstat is safe.
func (s *Stage) Has(staged string) bool {
	_, err := os.Lstat(filepath.Join(s.root.Name(), staged))
	return err == nil
}

// mayHaveFiles reports whether the stage contains data that a later fetch could use. It also
// returns true if the stage cannot be read.
func (s *Stage) mayHaveFiles() (found bool) {
	top := filepath.Join(s.root.Name(), s.Name)
	err := filepath.WalkDir(top, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() || filepath.Dir(name) == top {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Size() > 0 {
			found = true
			return fs.SkipAll
		}
		return err
	})
	return found || err != nil
}

// Close unlocks and deletes the stage. If more results remain to be fetched, a stage that contains
// downloads is left for the next fetch.
func (s *Stage) Close(more bool) {
	if more && s.mayHaveFiles() {
		_ = s.lock.Close()
		return
	}
	// Another fetch can take over the stage as soon as the lock file is gone. That file must
	// therefore go last, and the directory only if it is still empty. The file is deleted while it
	// is locked, which Windows also permits for files that os.Root has opened.
	if s.deleteDownloads() {
		_ = s.root.Remove(path.Join(s.Name, gitignore))
		_ = s.root.Remove(path.Join(s.Name, lockFile))
	}
	_ = s.lock.Close() // NFS cannot delete a directory that contains an open file
	_ = s.root.Remove(s.Name)
}

// deleteDownloads deletes everything in the stage but its lock file and its .gitignore, which hides
// any leftovers until the next fetch. It reports whether it has succeeded.
func (s *Stage) deleteDownloads() bool {
	entries, err := fs.ReadDir(s.root.FS(), s.Name)
	for _, e := range entries {
		if e.Name() != lockFile && e.Name() != gitignore {
			err = errors.Join(err, s.root.RemoveAll(path.Join(s.Name, e.Name())))
		}
	}
	return err == nil
}
