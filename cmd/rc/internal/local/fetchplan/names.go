package fetchplan

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"rcd/internal/files/filename"
)

// Spelling normalizes a file name so that variants that a file system may treat as identical
// compare equal. It removes invisible characters, which macOS ignores, and then applies
// filename.Fold.
func Spelling(name string) string {
	return filename.Fold(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, name))
}

// IsReserved reports whether a file controls what later jobs upload and run. A fetch never creates
// or overwrites such a file.
func IsReserved(name string) bool {
	return slices.Contains([]string{".rc.yaml", ".rcignore", ".rc-fetched"}, Spelling(path.Base(name)))
}

// IsGitignore reports whether any file system treats a path as a .gitignore file.
func IsGitignore(name string) bool { return Spelling(path.Base(name)) == ".gitignore" }

func selectsFiles(name string) bool { return IsReserved(name) || IsGitignore(name) }

// FirstCandidate returns the first n to pass to Candidate. Reserved names start at 1, because they
// must always be renamed.
func FirstCandidate(name string) int {
	if IsReserved(name) {
		return 1
	}
	return 0
}

// maxName is the maximum file name length on common file systems, in bytes.
const maxName = 255

// Candidate returns the nth choice for the name of a result: loss.png, then
// loss.j-12.png, then loss.j-12.2.png.
func Candidate(name, jobID string, n int) string {
	if n == 0 {
		return name
	}
	// SQLite finds a journal by its database's name, so runs.db-wal becomes runs.j-12.db-wal.
	if database := DatabaseOf(name); database != "" && len(name) < maxName/2 {
		return Candidate(database, jobID, n) + name[len(database):]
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
