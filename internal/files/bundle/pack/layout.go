package pack

import (
	"io/fs"

	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
)

const (
	// largeFile is the minimum size at which a file is stored in its own objects. A large file also
	// ends the preceding shared object, so 2 GiB of files need at most 16,384 data objects. That
	// leaves the rest of bundle.MaxObjects for file lists.
	largeFile = 256 << 10
	// maxShared is the maximum size of an object shared by small files, and maxList is the maximum
	// size of a file list. Both are half full on average.
	maxShared = 512 << 10
	maxList   = 128 << 10
	// entryBytes is the allowance for an encoded entry, excluding its path and symlink target.
	entryBytes = 48
)

// piece describes one data object: either whole small files, or a chunk of one large file.
type piece struct {
	files        []*worktree.Entry
	offset, size int64 // offset is nonzero only within a large file
}

// dataPieces divides the file contents into data objects.
func dataPieces(entries []worktree.Entry) []piece {
	var pieces []piece
	var small []*worktree.Entry
	flush := func() {
		for _, files := range split(small, maxShared, func(e *worktree.Entry) int64 { return e.Size }) {
			p := piece{files: files}
			for _, e := range files {
				p.size += e.Size
			}
			pieces = append(pieces, p)
		}
		small = nil
	}
	for i := range entries {
		switch e := &entries[i]; {
		case e.Size >= largeFile:
			flush()
			files := []*worktree.Entry{e}
			for offset := int64(0); offset < e.Size; offset += bundle.MaxObject {
				pieces = append(pieces, piece{files, offset, min(bundle.MaxObject, e.Size-offset)})
			}
		case e.Size > 0:
			small = append(small, e)
		}
	}
	flush()
	return pieces
}

// listPieces divides the entries into list objects.
func listPieces(entries []worktree.Entry) [][]*worktree.Entry {
	all := make([]*worktree.Entry, len(entries))
	for i := range entries {
		all[i] = &entries[i]
	}
	return split(all, maxList, func(e *worktree.Entry) int64 { return int64(len(e.Path) + len(e.Target) + entryBytes) })
}

// split divides entries into groups of at most limit bytes. It recursively cuts an oversized group
// before the entry with the lowest path hash (see rank). Boundaries therefore depend only on nearby
// paths, so editing one file leaves most objects unchanged.
func split(entries []*worktree.Entry, limit int64, size func(*worktree.Entry) int64) (groups [][]*worktree.Entry) {
	ranks, before := make([]uint64, len(entries)), make([]int64, len(entries)+1)
	for i, e := range entries {
		ranks[i], before[i+1] = rank(e.Path), before[i]+size(e)
	}
	var divide func(from, to int)
	divide = func(from, to int) {
		if to-from == 1 || before[to]-before[from] <= limit {
			groups = append(groups, entries[from:to])
			return
		}
		cut := from + 1
		for i := cut; i < to; i++ {
			if ranks[i] < ranks[cut] {
				cut = i
			}
		}
		divide(from, cut)
		divide(cut, to)
	}
	if len(entries) > 0 {
		divide(0, len(entries))
	}
	return groups
}

// rank hashes a path with FNV-1a, then applies the SplitMix64 finalizer so that similar paths get
// unrelated values. Changing this function moves object boundaries, which forces every project to
// be uploaded again.
func rank(path string) uint64 {
	h := uint64(0xcbf29ce484222325)
	for i := range len(path) {
		h = (h ^ uint64(path[i])) * 0x100000001b3
	}
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// encodeList encodes entries as a list object. It preserves file modification times for tools such
// as make. It drops directory times, because even ignored files change them.
func encodeList(entries []*worktree.Entry) []byte {
	list := make([]bundle.Entry, len(entries))
	for i, e := range entries {
		list[i] = bundle.Entry{Path: []byte(e.Path), Type: bundle.File, Mode: uint32(e.Mode.Perm()), Size: e.Size, Modified: e.Modified, Mirrored: e.Mirrored}
		if e.NotBefore != 0 {
			list[i].Modified = max(e.Modified, e.NotBefore)
		}
		switch e.Mode.Type() {
		case fs.ModeDir:
			list[i].Type, list[i].Modified = bundle.Dir, 0
		case fs.ModeSymlink:
			list[i].Type, list[i].Target = bundle.Link, []byte(e.Target)
		}
	}
	return bundle.EncodeList(list)
}
