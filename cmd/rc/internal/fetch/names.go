package fetch

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"rcd/internal/worktree"
)

// partSuffix ends the names under which copies collect their files.
const partSuffix = ".rc-part"

// refusal returns why a path of the results is never written, or "".
func refusal(name string) string {
	const ofRecord = "the name belongs to the record of --mirror"
	parent := ""
	for part := range strings.SplitSeq(name, "/") {
		switch {
		case part == "." || !filepath.IsLocal(part) || filepath.Base(part) != part || strings.Contains(part, "\x00"):
			return "this machine cannot store the name"
		case spelling(part) == ".git" || spelling(part) == "git~1":
			return "rc never writes into .git"
		case strings.HasSuffix(spelling(part), partSuffix):
			return "the name belongs to an unfinished copy"
		case spelling(part) == worktree.UnfetchedMark:
			return ofRecord
		case spelling(parent) == worktree.RecordDir && strings.HasPrefix(spelling(part), path.Base(worktree.RecordFile)):
			return ofRecord
		}
		parent = part
	}
	return ""
}

// spelling returns one form for all names that some disk treats as the same. macOS ignores invisible
// characters, and Windows dots and spaces at the end.
func spelling(name string) string {
	return strings.TrimRight(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return -1
		}
		return unicode.ToLower(r)
	}, name), ". ")
}

// isReserved reports whether a file with this name decides what later jobs send and run. Not even a
// missing one is written.
func isReserved(name string) bool {
	return slices.Contains([]string{".rc.yaml", ".rcignore", ".rc-fetched"}, spelling(name))
}

// maxName is the longest name of a file on common disks, in bytes.
const maxName = 255

// candidate returns the name that a result of a job gets at the attempt n: loss.png, then
// loss.j-12.png, then loss.j-12.2.png.
func candidate(name, jobID string, n int) string {
	if n == 0 {
		return name
	}
	if database, suffix := databaseOf(name); database != "" && len(name) < maxName/2 {
		return candidate(database, jobID, n) + suffix
	}
	mark := "." + jobID
	if n > 1 {
		mark += fmt.Sprint(".", n)
	}
	ext := path.Ext(name)
	if strings.HasSuffix(name, ".tar"+ext) {
		ext = ".tar" + ext
	}
	if ext == name || len(ext) > maxName/2 {
		ext = ""
	}
	stem := strings.TrimSuffix(name, ext)
	for len(stem)+len(mark)+len(ext) > maxName {
		_, last := utf8.DecodeLastRuneInString(stem)
		stem = stem[:len(stem)-last]
	}
	return stem + mark + ext
}
