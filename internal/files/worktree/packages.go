package worktree

import (
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"rcd/internal/jobenv/packagelist"
)

// AddPackages adds the file with a list of packages to the tree, unless the list is empty. The file
// exists only in memory, and does not count as a change to the commit. Call it once Entries is final.
func (t *Tree) AddPackages(list packagelist.List) {
	if len(list) == 0 {
		return
	}
	text := list.Format()
	sum := fnv.New32a()
	_, _ = sum.Write([]byte(text)) // it cannot fail
	// The time depends only on the text, so an unchanged project keeps its bundle ID, and two lists
	// of the same size still have different stamps.
	modified := time.Date(2020, time.January, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(sum.Sum32()) * time.Millisecond)
	stamp := Stamp{Size: int64(len(text)), Modified: modified.UnixNano()}
	at, _ := t.search(packagelist.FileName)
	t.Entries = slices.Insert(t.Entries, at, Entry{Path: packagelist.FileName, Mode: 0o644, Stamp: stamp, data: text})
	t.Bytes += stamp.Size
}

// HasSource reports whether the tree has a file or link at or below a path. The outputs of earlier
// jobs, which --mirror adds, do not count.
func (t *Tree) HasSource(name string) bool {
	at, prefix := 0, ""
	if name != "." {
		at, _ = t.search(name)
		prefix = name + "/"
	}
	for _, e := range t.Entries[at:] {
		if e.Path != name && !strings.HasPrefix(e.Path, prefix) {
			break
		}
		if !e.Mode.IsDir() && !e.Mirrored {
			return true
		}
	}
	return false
}

// search returns the index in Entries at which a path is, or would be inserted.
func (t *Tree) search(name string) (at int, found bool) {
	return slices.BinarySearchFunc(t.Entries, name, func(e Entry, name string) int { return comparePaths(e.Path, name) })
}
