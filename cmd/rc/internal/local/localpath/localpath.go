package localpath

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Exists reports whether there is a file, a directory or a symlink at path.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Below returns path relative to dir, with slashes, and whether it is dir or inside it.
func Below(dir, path string) (string, bool) {
	rest, err := filepath.Rel(dir, path)
	return filepath.ToSlash(rest), err == nil && filepath.IsLocal(rest)
}

// Within reports whether path is dir or inside it.
func Within(path, dir string) bool {
	_, inside := Below(dir, path)
	return inside
}

// IsHome reports whether dir, which contains no symlinks, is the home directory or the root of the
// file system. Neither counts as a project.
func IsHome(dir string) bool {
	home, _ := os.UserHomeDir() // after an error, home is "" and matches no directory
	if resolved, err := filepath.EvalSymlinks(home); err == nil && resolved == dir {
		return true
	}
	return dir == filepath.Dir(dir)
}

// Repository returns the root of the innermost repository around start, or else start. In a worktree
// and in a submodule, .git is a file.
func Repository(start string) string {
	for _, dir := range UpTo(start, "") {
		if Exists(filepath.Join(dir, ".git")) {
			return dir
		}
	}
	return start
}

// UpTo returns dir and its parents, nearest first, up to and including top. If top is "", it
// continues to the root of the file system.
func UpTo(dir, top string) []string {
	dirs := []string{dir}
	for dir != top && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		dirs = append(dirs, dir)
	}
	return dirs
}

// UpToRepository is UpTo the repository root. A dotfiles repository in the home directory does not count.
func UpToRepository(dir string) []string {
	if root := Repository(dir); !IsHome(root) {
		return UpTo(dir, root)
	}
	return []string{dir}
}

// Quoted makes a path safe to print. A path that contains control characters or could be misread is
// returned as a quoted Go string.
func Quoted(name string) string {
	quoted := strconv.Quote(name)
	if quoted[1:len(quoted)-1] != name || strings.TrimSpace(name) != name || strings.Contains(name, " -> ") {
		return quoted
	}
	return name
}

// Real returns the absolute path of a file with all symlinks resolved, or "" if the file does
// not exist. Projects are identified by this path.
func Real(name string) string {
	path, err := filepath.EvalSymlinks(name)
	if err != nil || name == "" {
		return ""
	}
	if filepath.IsAbs(path) {
		return path
	}
	// The working directory may contain symlinks. Resolve them before joining, or a leading ".."
	// would lead to the link's parent instead of the target's.
	dir, err := os.Getwd()
	if err != nil {
		return ""
	}
	return filepath.Join(Real(dir), path)
}
