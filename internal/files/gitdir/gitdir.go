// Package gitdir recognizes the paths that belong to a repository's .git, so that downloads can
// leave them alone. It only reads the file system, and does not run git.
package gitdir

import (
	"os"
	"path/filepath"
	"strings"
)

// Name is the entry of a working tree that contains its repository. In a linked worktree or a
// submodule, it is a file that points to the repository.
const Name = ".git"

// HasName reports whether name is Name on a file system that ignores case, and trailing dots and
// spaces.
func HasName(name string) bool { return strings.EqualFold(strings.TrimRight(name, ". "), Name) }

// Is reports whether path refers to the existing .git of its directory. It also compares file
// identities, because a file system can have other names for it, such as GIT~1 on Windows.
func Is(path string) bool {
	git, err := os.Stat(filepath.Join(filepath.Dir(path), Name))
	if err != nil {
		return false
	}
	if HasName(filepath.Base(path)) {
		return true
	}
	info, err := os.Lstat(path)
	return err == nil && os.SameFile(git, info)
}

// Contains reports whether path is an existing .git or is inside one, either as written or after
// resolving symlinks. The path itself need not exist. A working tree that was checked out below a
// .git does not count as part of it.
func Contains(path string) bool {
	written, err := filepath.Abs(path)
	if err != nil {
		return false // there is no working directory to write to
	}
	if !filepath.IsAbs(path) {
		dir, _ := os.Getwd() // Abs has succeeded
		path = filepath.Join(resolve(dir), path)
	}
	return isBelow(written) || isBelow(resolve(path))
}

// InWorkTree reports whether dir or one of its parents has a .git.
func InWorkTree(dir string) bool {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return false
	}
	for dir = resolve(dir); ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(filepath.Join(dir, Name)); err == nil {
			return true
		}
		if dir == filepath.Dir(dir) {
			return false
		}
	}
}

// resolve follows the symlinks in the longest existing prefix of an absolute path.
func resolve(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolve(parent), filepath.Base(path))
	}
	return path
}

// isBelow reports whether an absolute path or one of its parents in the same working tree is a .git.
func isBelow(path string) bool {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if Is(path) {
			return true
		}
		if _, err := os.Lstat(filepath.Join(path, Name)); err == nil {
			return false
		}
	}
	return false
}
