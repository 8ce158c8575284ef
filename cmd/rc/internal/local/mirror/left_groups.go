package mirror

import (
	"path"
	"slices"
	"strings"

	"rcd/internal/files/worktree"
)

// This file finds a single .rcignore line to suggest for uploading a group of related ignored
// paths. Ignore rules such as data/* and *.jpg match a dataset's files one by one, and a line that
// named one of those files would upload only part of the dataset.

// leftGroups classifies the directories of a tree, to decide which ignored paths can share an
// .rcignore line.
type leftGroups struct {
	tree      *worktree.Tree
	hasSource map[string]bool // directories that contain source code, at any depth
	// mixed contains the directories that cannot be included as a whole, because they contain code
	// or a path that needs its own line, such as a secret.
	mixed map[string]bool
}

func newLeftGroups(tree *worktree.Tree) leftGroups {
	g := leftGroups{tree: tree, hasSource: map[string]bool{".": true}, mixed: map[string]bool{".": true}}
	for _, e := range tree.Entries {
		if isCode(e) {
			markParents(g.mixed, e.Path)
		}
		if !e.Ignored && isSource(e.Path) {
			markParents(g.hasSource, e.Path)
		}
	}
	for _, name := range slices.Concat(tree.Private, tree.Environments) {
		markParents(g.mixed, name)
	}
	for _, name := range tree.Left {
		if looksSecret(name) || tree.Excludes(name, false) || InFetchedDir(tree.Dir, name) {
			markParents(g.mixed, name)
		}
	}
	return g
}

// markParents adds the directories above name to a set, which must contain ".".
func markParents(set map[string]bool, name string) {
	for dir := path.Dir(name); !set[dir]; dir = path.Dir(dir) {
		set[dir] = true
	}
}

// highestWithout returns the outermost directory above name that is not in set, or "".
func highestWithout(set map[string]bool, name string) string {
	for _, dir := range lineage(path.Dir(name)) {
		if !set[dir] {
			return dir
		}
	}
	return ""
}

// line returns an .rcignore line that makes rc upload the ignored path name together with similar
// paths, or "" if there is no such line. If name is a directory, it must end with a slash.
func (g leftGroups) line(name string) string {
	ext := path.Ext(name)
	name = strings.TrimSuffix(name, "/")
	dir, dataDir := highestWithout(g.mixed, name), highestWithout(g.hasSource, name)
	hasType := ext != "" && ext != path.Base(name) && !slices.Contains(settingsExtensions, ext) && !looksSecret(name)
	switch {
	case dir != "" && (dir == dataDir || !hasType):
		return "!" + worktree.Pattern(dir+"/")
	case !hasType || path.Dir(name) == ".":
		return ""
	case dataDir != "": // for example, images in subdirectories beside tracked labels
		return typeLine(dataDir, "/**/*", ext)
	}
	return typeLine(path.Dir(name), "/*", ext)
}

func typeLine(dir, wildcard, ext string) string {
	return "!" + worktree.Pattern(dir) + wildcard + strings.TrimPrefix(worktree.Pattern(ext), "/")
}

// shareLines finds the groups of paths in all that a single .rcignore line can cover, and sets each
// member's Line to that line.
func shareLines(tree *worktree.Tree, all []Left) {
	groups := newLeftGroups(tree)
	members := map[string][]*Left{}
	for i := range all {
		if line := groups.line(all[i].Path); line != "" {
			members[line] = append(members[line], &all[i])
		}
	}
	for line, group := range members {
		if len(group) == 1 {
			continue
		}
		for _, left := range group {
			left.Line = line
		}
	}
}

// scatteredLine returns an .rcignore line such as !/data/**/*.jpg, which covers the ignored file
// name and the other files with its extension. It returns "" unless those files are spread over
// several directories, in a tree that also contains tracked data.
func scatteredLine(tree *worktree.Tree, name string) string {
	if !slices.Contains(tree.Left, name) {
		return ""
	}
	groups := newLeftGroups(tree)
	line := groups.line(name)
	if !strings.Contains(line, "/**/") {
		return ""
	}
	for _, other := range tree.Left {
		if path.Dir(other) != path.Dir(name) && groups.line(other) == line {
			return line
		}
	}
	return ""
}
