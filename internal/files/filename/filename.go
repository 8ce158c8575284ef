package filename

import (
	"path"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// Fold removes the differences that some file systems ignore: case, Unicode normalization (macOS),
// and trailing dots and spaces (Windows).
func Fold(name string) string {
	name = norm.NFD.String(strings.TrimRight(name, ". "))
	name = strings.Map(func(r rune) rune { return unicode.ToLower(unicode.ToUpper(r)) }, name)
	return strings.ReplaceAll(name, "ß", "ss")
}

// desktopFiles are written by Finder, Windows Explorer and KDE's Dolphin.
var desktopFiles = []string{".ds_store", ".localized", "icon\r", "thumbs.db", "ehthumbs.db", "desktop.ini", ".directory"}

// IsDesktopMetadata reports whether a slash-separated path names a file that a file manager creates
// without being asked. That includes the ._NAME files in which macOS stores extended attributes.
// Programs can use such names too, so callers must treat a file that rc has transferred as data,
// unless IsFinderSettings also matches it.
func IsDesktopMetadata(name string) bool {
	name = path.Base(name)
	return strings.HasPrefix(name, "._") || slices.Contains(desktopFiles, strings.ToLower(name))
}

// IsFinderSettings reports whether a slash-separated path names a .DS_Store, which Finder rewrites
// whenever it shows the directory.
func IsFinderSettings(name string) bool { return path.Base(name) == ".DS_Store" }
