package setupenv

import (
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// The clone of an ended job becomes the spare of its environment, and the next job takes that. To compare a link
// takes half as long as to create it, and the host need not delete it.

// KeepSpares gives each environment without a spare the clone of an ended job. runs is as for Unused.
func (s *Store) KeepSpares(runs func(job string) bool) {
	for _, e := range s.environments() {
		job := e.Name[:max(strings.LastIndexByte(e.Name, '-'), 0)]
		if u := s.UseOf(job); u.Clone == e.Name && !runs(job) {
			s.touch(e.Name)
			_ = s.root.Rename(e.Name, sparePrefix+u.Environment) // fails if it has one
		}
	}
}

// takeSpare renames the spare of an environment, and reports whether there was one.
func (s *Store) takeSpare(environment, as string) bool {
	unlock, err := s.lock(unix.LOCK_SH)
	if err != nil {
		return false
	}
	defer unlock()
	return s.root.Rename(sparePrefix+environment, as) == nil
}

// undoChanges leaves in a directory of a spare only the subdirectories of the original, and the links to its
// files. It returns the names of those links.
func (c *cloner) undoChanges(original, spare *os.File) (linked map[string]bool, err error) {
	names, err := spare.Readdirnames(-1)
	linked = make(map[string]bool, len(names))
	from, to := int(original.Fd()), int(spare.Fd())
	for _, name := range names {
		var want, has unix.Stat_t
		inBoth := unix.Fstatat(from, name, &want, unix.AT_SYMLINK_NOFOLLOW) == nil && unix.Fstatat(to, name, &has, unix.AT_SYMLINK_NOFOLLOW) == nil
		switch {
		case err != nil:
		case inBoth && has.Mode&unix.S_IFMT == unix.S_IFDIR && has.Mode == want.Mode|0o700:
		case inBoth && has.Dev == want.Dev && has.Ino == want.Ino && !c.isOverwritten(&has):
			linked[name] = true
		default:
			err = os.RemoveAll(filepath.Join(spare.Name(), name))
		}
	}
	return linked, err
}
