package pack

import (
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"testing"

	"rcd/internal/files/bundle"
	"rcd/internal/files/worktree"
	"rcd/internal/testing/seed"
)

// files returns n entries whose sizes repeat.
func files(n int, sizes ...int64) []worktree.Entry {
	entries := make([]worktree.Entry, n)
	for i := range entries {
		entries[i] = worktree.Entry{Path: fmt.Sprintf("%d/%d", i/100, i), Stamp: worktree.Stamp{Size: sizes[i%len(sizes)]}}
	}
	return entries
}

// keys returns a key for each object with data, and for each list.
func keys(entries []worktree.Entry) map[bundle.Sum]bool {
	found := map[bundle.Sum]bool{}
	for _, p := range dataPieces(entries) {
		found[p.key()] = true
	}
	for _, list := range listPieces(entries) {
		found[(&piece{files: list, offset: -1}).key()] = true
	}
	return found
}

func TestOneChangeSendsFewObjects(t *testing.T) {
	random := seed.Rand(t, 0)
	size := func() int64 { return int64(math.Exp2(random.Float64() * 18.2)) } // up to 300 kB
	entries := files(5000, 0)
	for i := range entries {
		entries[i].Size = size()
	}
	const changes = 150
	before, total := keys(entries), 0
	for n := range changes {
		i := random.IntN(len(entries))
		switch n % 3 {
		case 0:
			entries[i].Size, entries[i].Modified = size(), int64(n+1)
		case 1:
			entries = slices.Insert(entries, i, worktree.Entry{Path: fmt.Sprint("new", n), Stamp: worktree.Stamp{Size: size()}})
		case 2:
			entries = slices.Delete(entries, i, i+1)
		}
		after, sent := keys(entries), 0
		for key := range after {
			if !before[key] {
				sent++
			}
		}
		if sent < 1 || sent > 8 {
			t.Errorf("change %d sends %d of %d objects", n, sent, len(after))
		}
		before, total = after, total+sent
	}
	if mean := float64(total) / changes; mean > 2.5 { // one list, and one object with data
		t.Errorf("a change sends %.1f objects", mean)
	}
}

func TestAnyTreeOf2GiBFits(t *testing.T) {
	for _, sizes := range [][]int64{
		{2 << 30}, {10_000}, {largeFile - 1}, {largeFile}, {largeFile, 1}, {bundle.MaxObject + 1, 1}, {maxShared/3 + 1},
		{largeFile, largeFile - 1, 3, largeFile - 1},
	} {
		var round int64
		for _, size := range sizes {
			round += size
		}
		entries := files(int(2<<30/round)*len(sizes), sizes...)
		pieces := dataPieces(entries)
		if n := len(pieces) + len(listPieces(entries)); n > bundle.MaxObjects*2/3 {
			t.Errorf("sizes %d: %d objects", sizes, n)
		}
		if i := slices.IndexFunc(pieces, func(p piece) bool { return p.size < 1 || p.size > bundle.MaxObject }); i >= 0 {
			t.Errorf("sizes %d: an object has %d bytes", sizes, pieces[i].size)
		}
	}
}

func TestAnEntryIsNoLargerThanItsEstimate(t *testing.T) {
	long := strings.Repeat("x", bundle.MaxPath)
	e := &worktree.Entry{Path: long, Target: long, Mode: fs.ModeSymlink | 0o777, Stamp: worktree.Stamp{Size: math.MaxInt64, Modified: math.MinInt64}}
	if n := len(encodeList([]*worktree.Entry{e})); n > 2*len(long)+entryBytes {
		t.Errorf("%d bytes", n)
	}
}
