package mirror

import (
	"maps"
	"path"
	"path/filepath"
	"slices"

	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
	"rcd/model"
)

// The results of an array are fetched into a directory such as a-12/, and are outputs like any
// others. Their remedies differ: a volume or --from would not provide them at that path.

// IsArray reports whether j stands for a whole array.
func (j Job) IsArray() bool { return isArrayID(j.ID) }

func isArrayID(text string) bool {
	_, ok := model.ParseArrayID(text)
	return ok
}

// sweepsIn returns the directories of a tree that contain the fetched results of an array.
func sweepsIn(tree *worktree.Tree) (dirs []worktree.Entry) {
	for _, e := range tree.Entries {
		if e.Mode.IsDir() && isArrayID(path.Base(e.Path)) && worktree.IsFetched(filepath.Join(tree.Dir, e.Path)) {
			dirs = append(dirs, e)
		}
	}
	return dirs
}

// leaveOut removes directories and their contents from a tree, as if they were ignored. It does not
// modify the tree's slices, so tree can be a shallow copy.
func leaveOut(tree *worktree.Tree, dirs []worktree.Entry) {
	if len(dirs) == 0 {
		return
	}
	left := map[string]bool{}
	for _, dir := range dirs {
		left[dir.Path] = true
	}
	tree.Left = slices.Sorted(slices.Values(slices.AppendSeq(slices.Clip(tree.Left), maps.Keys(left))))
	tree.Entries = slices.DeleteFunc(slices.Clone(tree.Entries), func(e worktree.Entry) bool {
		leaves := slices.ContainsFunc(lineage(e.Path), func(at string) bool { return left[at] })
		if leaves && e.Mode.IsRegular() {
			tree.Files, tree.Bytes = tree.Files-1, tree.Bytes-e.Size
		}
		return leaves
	})
}

// withholdSweeps removes the results of earlier arrays from the upload of an array, unless .rcignore
// includes them. They need no note, which would otherwise grow with every sweep of a loop: a command
// that names one gets the warning about an ignored path.
func withholdSweeps(tree *worktree.Tree) {
	leaveOut(tree, slices.DeleteFunc(sweepsIn(tree), func(dir worktree.Entry) bool { return !dir.Mirrored }))
}

// withoutSweeps returns read-only copies of a record and its tree that lack the results of arrays.
func (r *Record) withoutSweeps(tree *worktree.Tree) (*Record, *worktree.Tree) {
	record, rest := *r, *tree
	record.Unfetched = maps.Clone(r.Unfetched)
	maps.DeleteFunc(record.Unfetched, func(_ string, by Job) bool { return by.IsArray() })
	leaveOut(&rest, sweepsIn(tree))
	return &record, &rest
}

// waysWithoutSweeps returns the remedy that excludes the results of all arrays, including future
// ones, followed by the command that includes one again. It returns nil if the tree has none.
func waysWithoutSweeps(tree *worktree.Tree) []suggest.Step {
	sweeps := sweepsIn(tree)
	if len(sweeps) == 0 {
		return nil
	}
	var patterns []string
	for _, dir := range sweeps {
		patterns = append(patterns, worktree.Pattern(path.Join(path.Dir(dir.Path), "a-"))+"[0-9]*/")
	}
	slices.Sort(patterns)
	newest := slices.MaxFunc(sweeps, func(a, b worktree.Entry) int {
		return Job{ID: path.Base(a.Path)}.compare(Job{ID: path.Base(b.Path)})
	})
	return []suggest.Step{
		AppendStep("Run without the results of sweeps", tree.Dir, slices.Compact(patterns)...),
		AppendStep("After that, to send one sweep again, such as "+path.Base(newest.Path), tree.Dir, "!"+worktree.Pattern(newest.Path+"/")),
	}
}
