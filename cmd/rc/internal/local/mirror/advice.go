package mirror

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/files/worktree"
	"rcd/internal/text/slashpath"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// This file suggests .rcignore lines that include an ignored path in uploads.

// SendStep returns the step that makes later jobs receive an ignored path of a tree. Its command
// names the path's directory, unless that contains source code or is too large to send.
func SendStep(label string, tree *worktree.Tree, name string) suggest.Step {
	return AppendStep(label, tree.Dir, sendLines(tree, name)...)
}

// IsLeft reports whether a submission omits a path from its upload. That is true of an ignored
// path, and of anything below it. It is also true of a directory that contains only ignored data
// and placeholders, such as data/ with the ignore rule data/* and a tracked data/.keep.
func IsLeft(tree *worktree.Tree, name string) bool {
	if onlyVolumes(tree, name) {
		return false
	}
	if slices.ContainsFunc(tree.Left, func(left string) bool { return slashpath.Within(name, left) }) {
		return true
	}
	isDataBelow := func(left string) bool {
		base := path.Base(left)
		isClutter := strings.HasPrefix(base, ".") || base == "__pycache__"
		return strings.HasPrefix(left, name+"/") && !isClutter && worktree.EnvironmentOf(tree.Dir, left) == ""
	}
	isSentBelow := func(e worktree.Entry) bool {
		return strings.HasPrefix(e.Path, name+"/") && !e.Mode.IsDir() && !isPlaceholder(e.Path)
	}
	return slices.ContainsFunc(tree.Left, isDataBelow) && !slices.ContainsFunc(tree.Entries, isSentBelow)
}

// EnvironmentAdvice explains that a local Python environment is not uploaded, and suggests
// alternatives. environment is its path in the project directory dir.
func EnvironmentAdvice(dir, environment string) suggest.Message {
	return suggest.Textf("%q is a local Python environment, so it is not uploaded", environment).With(
		suggest.Advice("Run plain python, and install your packages with setup or --local-packages"),
		AppendStep("Or send it anyway", dir, "!"+worktree.Pattern(environment+"/")))
}

// InFetchedDir reports whether a path of the project dir is in a directory such as j-12/ or a-12/.
func InFetchedDir(dir, name string) bool {
	return slices.ContainsFunc(lineage(name), func(at string) bool { return worktree.IsFetched(filepath.Join(dir, at)) })
}

// lineage returns a, a/b and a/b/c for a/b/c.
func lineage(name string) (paths []string) {
	for i, c := range name {
		if c == '/' {
			paths = append(paths, name[:i])
		}
	}
	return append(paths, name)
}

func sendLines(tree *worktree.Tree, name string) []string {
	for _, at := range lineage(name) {
		if _, err := os.Readlink(filepath.Join(tree.Dir, at)); err == nil {
			return linkLines(tree, at, name)
		}
	}
	return pathLines(tree, name)
}

// linkLines returns .rcignore lines that include the symlink in name's path, because patterns never
// match below a symlink. The lines also include the target if it is an ignored part of the project.
func linkLines(tree *worktree.Tree, link, name string) []string {
	lines := pathLines(tree, link)
	full, _ := filepath.EvalSymlinks(filepath.Join(tree.Dir, name)) // on error, Rel fails too
	target, err := filepath.Rel(tree.Dir, full)
	if target = filepath.ToSlash(target); err != nil || !IsLeft(tree, target) {
		return lines
	}
	if more := pathLines(tree, target); !slices.Equal(lines, more) {
		return append(lines, more...)
	}
	return lines
}

// pathLines returns .rcignore lines that include name. It prefers the highest suitable directory,
// then sibling files with the same extension, and finally the exact path.
func pathLines(tree *worktree.Tree, name string) []string {
	exact := []string{"!" + worktree.Pattern(name)}
	if looksSecret(name) {
		return exact
	}
	if line := scatteredLine(tree, name); line != "" {
		return []string{line}
	}
	excluded := tree.Excludes(name, false)
	for _, dir := range lineage(name) {
		ineffective := excluded && !tree.Excludes(dir, true) // the more specific pattern would win
		if dir != name && (ineffective || containsCode(tree, dir) || containsOtherResults(tree, dir, name)) {
			continue
		}
		if lines := directoryLines(tree, dir); lines != nil {
			return lines
		}
	}
	dir, ext := path.Dir(name), path.Ext(name)
	if containsCode(tree, dir) && !slices.Contains(settingsExtensions, ext) {
		return []string{typeLine(dir, "/*", ext)}
	}
	return exact
}

// containsCode reports whether a project subdirectory contains Python files, or tracked files other
// than dotfiles and READMEs.
func containsCode(tree *worktree.Tree, dir string) bool {
	return slices.ContainsFunc(tree.Entries, func(e worktree.Entry) bool { return strings.HasPrefix(e.Path, dir+"/") && isCode(e) })
}

func isCode(e worktree.Entry) bool {
	if e.Mode.IsDir() || e.Ignored {
		return false
	}
	trackedSource := e.Tracked && !isPlaceholder(e.Path)
	return trackedSource || path.Ext(e.Path) == ".py"
}

// isPlaceholder reports whether a file may exist only so that git keeps its directory.
func isPlaceholder(name string) bool {
	base := path.Base(name)
	return strings.HasPrefix(base, ".") || strings.HasPrefix(base, "README") || worktree.IsPlaceholder(base)
}

// containsOtherResults reports whether dir is too broad for a fetched path. A user who picks one
// model from a sweep does not want to upload the others.
func containsOtherResults(tree *worktree.Tree, dir, name string) bool {
	if !InFetchedDir(tree.Dir, name) {
		return false
	}
	info, err := os.Lstat(filepath.Join(tree.Dir, name))
	return err != nil || info.IsDir() || dir != path.Dir(name) || worktree.IsFetched(filepath.Join(tree.Dir, dir))
}

// directoryLines returns .rcignore lines that include a directory but exclude any secrets in it. It
// returns nil if dir is not a directory, exceeds the default size limit, or contains too many files
// to count.
func directoryLines(tree *worktree.Tree, dir string) []string {
	if info, err := os.Lstat(filepath.Join(tree.Dir, dir)); err != nil || !info.IsDir() {
		return nil
	}
	lines := []string{"!" + worktree.Pattern(dir+"/")}
	room, _ := model.Settings{}.BundleLimits()
	count := 0
	_ = fs.WalkDir(os.DirFS(tree.Dir), dir, func(name string, e fs.DirEntry, err error) error { // the submission reports errors
		if err == nil && e.IsDir() && tree.InVolume(name) {
			return fs.SkipDir
		}
		if err != nil || e.IsDir() {
			return nil
		}
		if looksSecret(name) && (IsLeft(tree, name) || worktree.UsuallySecret(name)) {
			lines = append(lines, worktree.Pattern(name))
		} else if info, err := e.Info(); err == nil {
			room -= info.Size()
		}
		if count++; room < 0 || count > maxCounted {
			lines = nil
			return fs.SkipAll
		}
		return nil
	})
	return lines
}
