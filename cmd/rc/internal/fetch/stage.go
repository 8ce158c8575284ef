package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"rcd/filecopy"
	"rcd/internal/clock"
	"rcd/internal/disk/filelock"
)

const (
	// lockFile is the file in the staging directory that a fetch locks while it uses the directory.
	lockFile = "lock"
	// lockPoll is how often a fetch retries that lock.
	lockPoll = 100 * time.Millisecond
)

// stage is a temporary directory inside the destination that receives downloads. It survives an
// interruption so that the next fetch can resume.
type stage struct {
	root *os.Root // the destination
	name string   // relative to root
	lock *os.File
}

// openStage creates and locks the staging directory for a job or array. If another process holds
// the lock, it calls waiting once and blocks.
func openStage(ctx context.Context, root *os.Root, id string, waiting func()) (*stage, error) {
	s := &stage{root: root, name: "." + id + partSuffix}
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

func (s *stage) tryLock() (bool, error) {
	if err := makeRealDirectory(s.root, s.name, 0o700); err != nil {
		return false, err
	}
	name := path.Join(s.name, lockFile)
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
			"try again, or ask the owner of %q to repeat that fetch", filepath.Join(s.root.Name(), s.name))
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
func (s *stage) prepare() error {
	// Unlike fs.WalkDir, this accepts names that are not UTF-8.
	err := filepath.WalkDir(filepath.Join(s.root.Name(), s.name), func(name string, e fs.DirEntry, err error) error {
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
	return s.writeFile(gitignore, []byte("*\n"), 0o600)
}

// writeFile creates a file at the top of the stage. It never writes to an existing one, which could
// be a hard link.
func (s *stage) writeFile(name string, data []byte, mode fs.FileMode) error {
	name = path.Join(s.name, name)
	if err := s.root.RemoveAll(name); err != nil {
		return err
	}
	return s.root.WriteFile(name, data, mode)
}

// makeRealDirectory creates a directory unless it exists. It rejects a symlink, even to a
// directory.
func makeRealDirectory(root *os.Root, name string, mode fs.FileMode) error {
	err := root.Mkdir(name, mode)
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	if info, err := root.Lstat(name); err == nil && !info.IsDir() {
		return fmt.Errorf("%q is a file or a link, and rc needs a directory with this name; rename it", filepath.Join(root.Name(), name))
	}
	return nil
}

// of returns a result's staging path, relative to the destination.
func (s *stage) of(jobID, name string) string { return path.Join(s.name, jobID, name) }

// has reports whether a staging path exists. The stage contains no symlinks, so os.Lstat is safe.
func (s *stage) has(staged string) bool {
	_, err := os.Lstat(filepath.Join(s.root.Name(), staged))
	return err == nil
}

// seed primes a download with the earlier local version, so that matching data need not be
// transferred again. It ignores errors, which only slow down the download.
func (s *stage) seed(r *result) {
	earlier, err := s.root.Open(r.earlier)
	if err != nil {
		return
	}
	defer func() { _ = earlier.Close() }()
	parent, name := path.Split(s.of(r.JobID, r.Path))
	if _, err := s.root.Lstat(parent + name); err == nil || s.root.MkdirAll(parent, 0o700) != nil {
		return
	}
	if dir, err := s.root.OpenRoot(parent); err == nil {
		_ = filecopy.Seed(dir, name, r.Bytes, earlier)
		_ = dir.Close()
	}
}

// demote turns a result's completed download in the staging directory, if any, into a partial
// download. The next download then verifies the data by checksum, instead of skipping the file
// because its size and time match.
func (s *stage) demote(r *result) {
	if paged := s.ofPaged(r); s.has(paged) {
		_ = s.root.RemoveAll(paged) // it is small, so it is downloaded again
	}
	staged := s.of(r.JobID, r.Path)
	if !s.has(staged) {
		return
	}
	if dir, err := s.root.OpenRoot(path.Dir(staged)); err == nil {
		if earlier, err := dir.Open(path.Base(staged)); err == nil {
			// A failure only means that more data is downloaded.
			_ = filecopy.Seed(dir, path.Base(staged), r.Bytes, earlier)
			_ = earlier.Close()
		}
		_ = dir.Close()
	}
	_ = s.root.RemoveAll(staged) // if this fails, the download reports the unwritable directory
}

// finalList is the name of a file in the staging directory. An interrupted fetch uses it to list
// the downloads that the job could no longer change (see transfer.isFinal). The next fetch can
// reuse those downloads without a checksum, so losing the list only slows it down.
const finalList = "final"

func (s *stage) saveFinalList(lines []string) {
	_ = s.writeFile(finalList, []byte(strings.Join(lines, "\n")), 0o600)
}

// takeFinalList returns the lines of the finalList file. It deletes the file, because the download
// that follows makes the list obsolete.
func (s *stage) takeFinalList() map[string]bool {
	name, lines := path.Join(s.name, finalList), map[string]bool{}
	if data, err := s.root.ReadFile(name); err == nil && s.root.Remove(name) == nil {
		for line := range strings.SplitSeq(string(data), "\n") {
			lines[line] = true
		}
	}
	return lines
}

// mayHaveFiles reports whether the stage contains data that a later fetch could use. It also
// returns true if the stage cannot be read.
func (s *stage) mayHaveFiles() (found bool) {
	top := filepath.Join(s.root.Name(), s.name)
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

// close unlocks and deletes the stage. If more results remain to be fetched, a stage that contains
// downloads is left for the next fetch.
func (s *stage) close(more bool) {
	if more && s.mayHaveFiles() {
		_ = s.lock.Close()
		return
	}
	// Another fetch can take over the stage as soon as the lock file is gone. That file must
	// therefore go last, and the directory only if it is still empty. The file is deleted while it
	// is locked, which Windows also permits for files that os.Root has opened.
	if s.deleteDownloads() {
		_ = s.root.Remove(path.Join(s.name, gitignore))
		_ = s.root.Remove(path.Join(s.name, lockFile))
	}
	_ = s.lock.Close() // NFS cannot delete a directory that contains an open file
	_ = s.root.Remove(s.name)
}

// deleteDownloads deletes everything in the stage but its lock file and its .gitignore, which hides
// any leftovers until the next fetch. It reports whether it has succeeded.
func (s *stage) deleteDownloads() bool {
	entries, err := fs.ReadDir(s.root.FS(), s.name)
	for _, e := range entries {
		if e.Name() != lockFile && e.Name() != gitignore {
			err = errors.Join(err, s.root.RemoveAll(path.Join(s.name, e.Name())))
		}
	}
	return err == nil
}
