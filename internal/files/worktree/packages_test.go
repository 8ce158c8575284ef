//go:build unix

package worktree

import (
	"slices"
	"testing"

	"rcd/internal/jobenv/packagelist"
)

func TestOnlyAddPackagesSuppliesTheList(t *testing.T) {
	dir := build(t, "mkdir sub; echo stale | tee "+packagelist.FileName+" sub/"+packagelist.FileName+" .a z >/dev/null")
	add := func(version string) Entry {
		tree := list(t, dir)
		if tree.Files != 2 {
			t.Fatalf("the listing has %s, want no list", names(tree))
		}
		tree.AddPackages(packagelist.List{{Role: packagelist.TopLevel, Name: "six", Version: version}})
		at, found := tree.search(packagelist.FileName)
		if !found || !slices.IsSortedFunc(tree.Entries, func(a, b Entry) int { return comparePaths(a.Path, b.Path) }) {
			t.Fatalf("the tree has %s, want the list in order", names(tree))
		}
		return tree.Entries[at]
	}
	if first, same, other := add("1"), add("1"), add("2"); first != same || first.Stamp == other.Stamp {
		t.Errorf("the stamps are %v, %v and %v; want only the last to differ", first.Stamp, same.Stamp, other.Stamp)
	}
}

func TestHasSourceLooksForFilesAtOrBelowAPath(t *testing.T) {
	tree := list(t, build(t, "mkdir -p lib/a lib-empty/sub; touch lib/a/x lib-empty.txt"))
	for name, want := range map[string]bool{".": true, "lib": true, "lib/a/x": true, "li": false, "lib-empty": false, "z": false} {
		if got := tree.HasSource(name); got != want {
			t.Errorf("HasSource(%q) = %v, want %v", name, got, want)
		}
	}
}
