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

// ruleFiles are the names of the files that control which files are uploaded.
var ruleFiles = []string{".gitignore", ".rcignore", ".rc.yaml"}

// IsRuleFile reports whether a file with this base name controls which files are uploaded. It
// ignores case, as some file systems do.
func IsRuleFile(name string) bool { return slices.Contains(ruleFiles, strings.ToLower(name)) }

// CouldExpose reports whether adding lines to the .gitignore in dir would ignore an untracked
// directory that contains ignored files. If --sync or .rcignore names an ignored directory, the
// outer rules no longer apply to its contents, so those files would be sent.
func (t *Tree) CouldExpose(dir string, lines []string) bool {
	parents := map[string]bool{}
	for _, name := range t.Left {
		for name = path.Dir(name); name != "."; name = path.Dir(name) {
			parents[name] = true
		}
	}
	added := (*patterns)(nil).with([]byte(strings.Join(lines, "\n")), "")
	return slices.ContainsFunc(t.Entries, func(e Entry) bool {
		if !parents[e.Path] || e.Tracked || e.Ignored {
			return false
		}
		name, below := strings.CutPrefix(e.Path, dir+"/")
		return (below || dir == ".") && added.removesPath(name)
	})
}

// RuleSources returns the files that control uploads but that IsRuleFile cannot recognize by name:
// the targets of symlinked rule files, and Git's configuration and exclude files.
func (t *Tree) RuleSources(ctx context.Context) ([]fs.FileInfo, error) {
	paths := slices.Clone(t.Left)
	for _, e := range t.Entries {
		paths = append(paths, e.Path)
	}
	files := gitRuleFiles(ctx, filepath.Join(t.Dir, t.wayUp()))
	for _, name := range paths {
		if IsRuleFile(path.Base(name)) {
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
