package fetch

import (
	"path"
	"path/filepath"
	"strings"

	"rcd/cmd/rc/internal/fetchplan"
	"rcd/internal/worktree"
)

// partSuffix ends the names under which copies collect their files.
const partSuffix = ".rc-part"

// refusal returns why a path of the results is never written, or "".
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

// isRecordName reports whether rc uses a name inside the project's .rc directory.
func isRecordName(name string) bool {
	name = path.Join(worktree.RecordDir, name)
	return strings.HasPrefix(name, worktree.RecordFile) || name == trashDir || name == displacedDir
}
