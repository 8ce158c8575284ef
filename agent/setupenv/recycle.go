package setupenv

import (
	"cmp"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// When a job finishes, its clone of the environment stays idle until the next job reuses it.
// Verifying a clone is much faster than linking every file again, and saves deleting it.

// JobOf returns the job in the name of a clone.
func JobOf(clone string) string { return clone[:max(strings.LastIndexByte(clone, '-'), 0)] }

// RecycleClones saves the clones of finished jobs for reuse, at most one per environment. runs is as
// for Unused. reclaim is called first with each clone's name; see Reclaim.
func (s *Store) RecycleClones(runs func(job string) bool, reclaim func(clone string)) {
	for _, e := range s.environments() {
		job := JobOf(e.Name)
		if runs(job) {
			continue
		}
		if u := s.UseOf(job); u.Clone == e.Name {
			reclaim(e.Name)
			s.touch(e.Name)
			_ = s.root.Rename(e.Name, idleClonePrefix+u.Environment) // fails if it has one
		}
	}
}

// takeIdleClone claims an environment's idle clone by renaming it, and reports whether it
// succeeded.
func (s *Store) takeIdleClone(environment, as string) bool {
	unlock, err := s.lock(unix.LOCK_SH)
	if err != nil {
		return false
	}
	defer unlock()
	return s.root.Rename(idleClonePrefix+environment, as) == nil
}

func statAt(dir int, name string, stat *unix.Stat_t) bool {
	return unix.Fstatat(dir, name, stat, unix.AT_SYMLINK_NOFOLLOW) == nil
}

// undoChanges removes everything from one directory of a reused clone except the original's
// subdirectories and hard links to the original's files. It returns the names of those links.
func (c *cloner) undoChanges(original, clone *os.File) (linked map[string]bool, err error) {
	from, to := int(original.Fd()), int(clone.Fd())
	var want, has unix.Stat_t
	if clone.Name() == c.to && (unix.Fstat(from, &want) != nil || unix.Fstat(to, &has) != nil || !isSameDirectory(&want, &has)) {
		return nil, errors.New("the spare has other permissions")
	}
	names, err := clone.Readdirnames(-1)
	linked = make(map[string]bool, len(names))
	for _, name := range names {
		inBoth := statAt(from, name, &want) && statAt(to, name, &has)
		switch {
		case err != nil:
		case inBoth && isSameDirectory(&want, &has):
		case inBoth && has.Dev == want.Dev && has.Ino == want.Ino && !c.isOverwritten(&has):
			linked[name] = true
		default:
			err = c.setAside(filepath.Join(clone.Name(), name))
		}
	}
	return linked, err
}

func isSameDirectory(want, has *unix.Stat_t) bool {
	return has.Mode&unix.S_IFMT == unix.S_IFDIR && has.Mode == want.Mode|0o700 && has.Uid == want.Uid && has.Gid == want.Gid
}

// setAside removes an entry from a reused clone. A nonempty directory can be large, so it is moved
// away for the agent to delete later.
func (c *cloner) setAside(name string) error {
	if os.Remove(name) == nil {
		return nil
	}
	aside := c.to + "-undone"
	return cmp.Or(os.MkdirAll(aside, 0o700), os.Rename(name, filepath.Join(aside, rand.Text())))
}
