package worktree

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// ruleFiles are the names of the files that select what is sent.
var ruleFiles = []string{".gitignore", ".rcignore", ".rc.yaml"}

// RuleSources returns the files that select what is sent from dir under another name: the targets
// of symlinked ignore files and project files, and git's configuration and exclude files.
func RuleSources(ctx context.Context, dir string) ([]fs.FileInfo, error) {
	t, err := List(ctx, dir)
	if err != nil {
		return nil, err
	}
	paths := t.Left
	for _, e := range t.Entries {
		paths = append(paths, e.Path)
	}
	files := gitRuleFiles(ctx, filepath.Join(t.Dir, t.wayUp()))
	for _, name := range paths {
		if slices.Contains(ruleFiles, path.Base(name)) {
			if _, err := os.Readlink(t.full(name)); err == nil {
				files = append(files, t.full(name))
			}
		}
	}
	var sources []fs.FileInfo
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			sources = append(sources, info)
		}
	}
	return sources, context.Cause(ctx)
}

// gitRuleFiles returns the paths of the configuration and exclude files of the repository at top.
func gitRuleFiles(ctx context.Context, top string) []string {
	global := "~/.config/git/ignore"
	if dir := os.Getenv("XDG_CONFIG_HOME"); dir != "" {
		global = filepath.Join(dir, "git", "ignore")
	}
	// If git fails, List does not use its configuration either.
	excludes, _ := runGit(ctx, top, "config", "--path", "--default", global, "--get", "core.excludesFile")
	origins, _ := runGit(ctx, top, "config", "--list", "--name-only", "--show-origin", "-z")
	files := []string{strings.TrimSuffix(excludes, "\n"), filepath.Join(gitDir, "info", "exclude")}
	for field := range strings.SplitSeq(origins, "\x00") {
		if file, ok := strings.CutPrefix(field, "file:"); ok {
			files = append(files, file)
		}
	}
	for i, file := range files {
		if !filepath.IsAbs(file) {
			files[i] = filepath.Join(top, file)
		}
	}
	return slices.Compact(files)
}
