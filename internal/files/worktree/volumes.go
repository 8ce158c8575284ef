package worktree

import (
	"context"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/files/filename"
	"rcd/internal/text/slashpath"
)

// InVolume reports whether a path is at or below one of the tree's mount points.
func (t *Tree) InVolume(name string) bool {
	return slices.ContainsFunc(t.Volumes, func(mountPoint string) bool { return slashpath.Within(name, mountPoint) })
}

// volumeExcludes returns the arguments that keep git ls-files in dir from reading the volumes.
func (t *Tree) volumeExcludes(dir string) (args []string) {
	for _, mountPoint := range t.Volumes {
		if name, err := filepath.Rel(workTreeOf(dir), t.full(mountPoint)); err == nil && filepath.IsLocal(name) {
			args = append(args, "--exclude="+Pattern(filepath.ToSlash(name)))
		}
	}
	return args
}

// IsPlaceholder reports whether a file usually exists only to keep or describe its directory, or
// was committed by accident, like .DS_Store.
func IsPlaceholder(name string) bool {
	placeholders := []string{".gitkeep", ".keep", ".gitignore", ".placeholder", ".empty", "readme", "readme.md", "readme.txt", "readme.rst"}
	return slices.Contains(placeholders, strings.ToLower(path.Base(name))) || filename.IsDesktopMetadata(name)
}

// HiddenBy returns the tracked files in dir that volumes at mountPoints would hide, apart from
// placeholders and symlinks at the mount points. It uses Git's index, and returns nothing if git
// cannot run.
func HiddenBy(ctx context.Context, dir string, mountPoints ...string) (hidden []string) {
	dir, err := absolute(dir)
	if err != nil || len(mountPoints) == 0 || workTreeOf(dir) == "" {
		return nil
	}
	names, _ := runGit(ctx, dir, append([]string{"--literal-pathspecs", "ls-files", "-z", "--recurse-submodules", "--"}, mountPoints...)...)
	for name := range strings.SplitSeq(names, "\x00") {
		if slices.Contains(mountPoints, name) {
			if info, err := os.Lstat(filepath.Join(dir, name)); err != nil || !info.Mode().IsRegular() {
				continue
			}
		}
		if name != "" && !IsPlaceholder(name) {
			hidden = append(hidden, name)
		}
	}
	return hidden
}

// UnsentTracked returns the tracked paths that the tree excludes.
func (t *Tree) UnsentTracked() []string { return slices.Collect(maps.Keys(t.removed)) }
