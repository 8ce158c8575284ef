package fetch

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/internal/files/worktree"
)

// This file keeps a job's results from making later submissions send files that the user ignores.

const gitignore = ".gitignore"

// harmlessNegations are the "!" patterns that only re-include a placeholder file in an otherwise
// ignored directory.
var harmlessNegations = []string{"!.gitignore", "!/.gitignore", "!.gitkeep", "!/.gitkeep"}

// weakensGitignore reports whether moving a staged entry to local could stop a file from being
// ignored. That includes files that the user creates later, so no pattern may be removed or negated.
func (d *destination) weakensGitignore(staged, local string) bool {
	if path.Base(local) != gitignore {
		return fetchplan.IsGitignore(local)
	}
	present, err := d.ContentsOf(local)
	if arrived, _ := d.ContentsOf(staged); err == nil && arrived == present {
		return false
	}
	var before []string
	after, ok := d.readPatterns(staged)
	if ok && d.Exists(local) {
		before, ok = d.readPatterns(local)
	}
	onlyAppends := ok && len(after) >= len(before) && slices.Equal(after[:len(before)], before)
	if !onlyAppends {
		return true
	}
	added := after[len(before):]
	negates := slices.ContainsFunc(added, func(line string) bool {
		return strings.Contains(line, "!") && !slices.Contains(harmlessNegations, line)
	})
	if negates {
		return true
	}
	tree, err := d.tree()
	return err != nil || tree.CouldExpose(path.Dir(local), added)
}

// readPatterns returns the lines of an ignore file, without comments and empty lines. ok is false if
// git and rc might not both read it that way, for example because it is a symlink or UTF-16.
func (d *destination) readPatterns(name string) (lines []string, ok bool) {
	info, err := d.root.Lstat(name)
	if err != nil || !info.Mode().IsRegular() || info.Size() > worktree.MaxIgnoreFile {
		return nil, false
	}
	data, err := d.root.ReadFile(name)
	if err != nil || !utf8.Valid(data) || slices.Contains(data, 0) {
		return nil, false
	}
	text := strings.TrimPrefix(string(data), "\ufeff")
	lines = strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" || line[0] == '#' }), true
}

// suppliesRules reports whether an existing file provides ignore rules under another name, such as
// a .dockerignore to which .rcignore links. The first call lists the project.
func (d *destination) suppliesRules(local string) bool {
	info, err := os.Stat(d.Absolute(local))
	if err != nil {
		return false
	}
	sources, err := d.ruleSources()
	return err != nil || slices.ContainsFunc(sources, func(source fs.FileInfo) bool { return os.SameFile(source, info) })
}

// ignoresOthers reports whether a file is a .gitignore whose directory has other entries, which its
// deletion could expose.
func (t *transfer) ignoresOthers(name string) bool {
	if !fetchplan.IsGitignore(name) {
		return false
	}
	entries, err := os.ReadDir(t.to.Absolute(path.Dir(name)))
	return err != nil || len(t.withoutMetadata(path.Dir(name), entries)) > 1
}
