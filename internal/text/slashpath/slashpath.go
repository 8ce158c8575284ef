// Package slashpath tells whether one slash-separated path is below another. It compares only the
// text, without allocating, so callers must clean paths and resolve symlinks first.
//
// For native paths on the user's machine, which may run Windows, use the CLI's localpath.Below.
package slashpath

import "strings"

// Within reports whether path is dir or below it. Both "/" and "" contain every absolute path. "."
// is an ordinary name; see WithinRelative.
func Within(path, dir string) bool {
	rest, found := strings.CutPrefix(path, dir)
	return found && (rest == "" || rest[0] == '/' || strings.HasSuffix(dir, "/"))
}

// WithinRelative is like Within, but for paths relative to one root, so "." contains every path.
func WithinRelative(path, dir string) bool { return dir == "." || Within(path, dir) }

// WithinAny reports whether WithinRelative holds for path and at least one of dirs.
func WithinAny(path string, dirs []string) bool {
	for _, dir := range dirs {
		if WithinRelative(path, dir) {
			return true
		}
	}
	return false
}
