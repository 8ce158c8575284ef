package pack

import (
	"maps"
	"path/filepath"
	"slices"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/worktree"
)

// Arrivals adds large files to the index of a tree as they arrive there. They are in memory then, and the next
// snapshot need not read them. A failure only costs that time. It is not safe for concurrent use.
type Arrivals struct {
	tree  worktree.Tree
	known index
}

// NewArrivals returns the arrivals in a directory, whose path is absolute.
func NewArrivals(dir string) *Arrivals {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	return &Arrivals{tree: worktree.Tree{Dir: dir}, known: index{}}
}

// Read hashes a file at a temporary path in the tree, unless size is small. Call renamed with its final path.
func (a *Arrivals) Read(name string, size int64) (renamed func(to string)) {
	if size < largeFile {
		return func(string) {}
	}
	before, pieces := a.piecesOf(name)
	sums := make([]bundle.Sum, len(pieces))
	var buffer []byte
	for i, p := range pieces {
		buffer = slices.Grow(buffer[:0], int(p.size))[:p.size]
		if now, err := a.tree.ReadAt(p.files[0], buffer, p.offset); err != nil || now != before {
			return func(string) {}
		}
		sums[i] = bundle.SumOf(buffer)
	}
	return func(to string) {
		now, pieces := a.piecesOf(to)
		now.Changed = before.Changed // a rename sets it
		for i, p := range pieces {
			if now == before && !p.isRacy(time.Now()) {
				a.known[p.key()] = sums[i]
			}
		}
	}
}

// piecesOf returns nothing for a small file, whose piece depends on its neighbours.
func (a *Arrivals) piecesOf(name string) (worktree.Stamp, []piece) {
	stamp, err := a.tree.ReadAt(&worktree.Entry{Path: name}, nil, 0)
	if err != nil || stamp.Size < largeFile {
		return worktree.Stamp{}, nil
	}
	return stamp, dataPieces([]worktree.Entry{{Path: name, Stamp: stamp}})
}

// Save writes the index. indexDir is that of Options.
func (a *Arrivals) Save(indexDir string) {
	if len(a.known) > 0 {
		file := indexFile(indexDir, a.tree.Dir)
		old := readIndex(file)
		all := maps.Clone(old)
		maps.Copy(all, a.known)
		all.replace(file, old)
	}
}
