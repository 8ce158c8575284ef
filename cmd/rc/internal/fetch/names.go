package fetch

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/internal/files/worktree"
)

// partSuffix marks staging directories and partially copied files.
const partSuffix = ".rc-part"

// refusal returns the reason why a result path must never be written, or "" if the path is allowed.
func refusal(name string) string {
	const ofRecord = "the name is reserved for --mirror metadata"
	parent := ""
	for part := range strings.SplitSeq(name, "/") {
		spelling := fetchplan.Spelling(part)
		switch {
		case part == "." || !filepath.IsLocal(part) || filepath.Base(part) != part || strings.Contains(part, "\x00"):
			return "the name is not valid on this machine"
		case spelling == ".git" || spelling == "git~1":
			return "rc never writes into .git"
		case strings.HasSuffix(spelling, partSuffix):
			return "the name is reserved for partial downloads"
		case spelling == worktree.UnfetchedMark:
			return ofRecord
		case parent == worktree.RecordDir && isRecordName(spelling):
			return ofRecord
		}
		parent = spelling
	}
	return ""
}

// isRecordName reports whether a name inside the project's .rc directory is reserved for rc.
func isRecordName(name string) bool {
	name = path.Join(worktree.RecordDir, name)
	reserved := []string{worktree.CheckoutFile, worktree.FetchRecordDir, trashDir, displacedDir}
	return strings.HasPrefix(name, worktree.RecordFile) || slices.Contains(reserved, name)
}
