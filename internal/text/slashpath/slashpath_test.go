package slashpath

import (
	"strings"
	"testing"
)

func TestAPathIsWithinItselfAndItsAncestors(t *testing.T) {
	for _, c := range []struct {
		path, dir        string
		within, relative bool
	}{
		{"a", "a", true, true},
		{"a/b/c", "a", true, true},
		{"/a/b", "/a", true, true},
		{"../a", "..", true, true},
		{"ab", "a", false, false},
		{"..a", "..", false, false},
		{"a", "a/b", false, false},
		{"/a/b", "a", false, false},
		{"a/b", "/a", false, false},
		{"A/b", "a", false, false},
		{`a\b`, "a", false, false},

		{"/", "/", true, true},
		{"/a", "/", true, true},
		{"a", "/", false, false},
		{"/", "/a", false, false},

		{"", "", true, true},
		{"/a", "", true, true},
		{"a", "", false, false},
		{"", "a", false, false},
		{"", "/", false, false},

		{".", ".", true, true},
		{"a", ".", false, true},
		{".a", ".", false, true},
		{"../a", ".", false, true},
		{".", "a", false, false},

		// Nothing is cleaned.
		{"a/", "a", true, true},
		{"a/b", "a/", true, true},
		{"a", "a/", false, false},
		{"ab", "a/", false, false},
		{"a/../b", "a", true, true},
		{"./a/b", "a", false, false},
		{"a//b", "a/b", false, false},
	} {
		if got := Within(c.path, c.dir); got != c.within {
			t.Errorf("Within(%q, %q) = %v, want %v", c.path, c.dir, got, c.within)
		}
		if got := WithinRelative(c.path, c.dir); got != c.relative {
			t.Errorf("WithinRelative(%q, %q) = %v, want %v", c.path, c.dir, got, c.relative)
		}
		if got := WithinAny(c.path, []string{"other", c.dir}); got != c.relative {
			t.Errorf("WithinAny(%q, [other %q]) = %v, want %v", c.path, c.dir, got, c.relative)
		}
	}
	if WithinAny("a", nil) {
		t.Error("an empty list contains a path")
	}
}

// Listings compare every file of a project. The paths are longer than the buffer that Go keeps on
// the stack for a concatenation.
func TestComparingPathsDoesNotAllocate(t *testing.T) {
	dir := strings.Repeat("d", 100)
	path, dirs := dir+"/file", []string{dir + "2", dir}
	allocations := testing.AllocsPerRun(10, func() {
		if !WithinAny(path, dirs) {
			t.Errorf("%q is not within %q", path, dirs)
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations, want none", allocations)
	}
}
