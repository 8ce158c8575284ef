package staging

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/internal/files/worktree"
)

const (
	// PartSuffix marks staging directories and partially copied files.
	PartSuffix = ".rc-part"

	// VolumeMark replaces the job ID in the stage's name and in names such as loss.volume.png. Jobs
	// share a volume, so their fetches take turns, and a conflict leaves one extra copy in total.
	VolumeMark = "volume"
	// LargeStage is a separate staging directory for large files, so that automatic fetches neither
	// wait for a large download nor discard a partial one.
	LargeStage = "volume-large"

	// TrashDir receives the outputs that jobs deleted or replaced.
	TrashDir = worktree.RecordDir + "/trash"
	// DisplacedDir receives the files that --force displaced. They never expire.
	DisplacedDir = worktree.RecordDir + "/displaced"
)

// Refusal returns the reason why a result path must never be written, or "" if the path is allowed.
func Refusal(name string) string {
	const ofRecord = "the name is reserved for --mirror metadata"
	parent := ""
	for part := range strings.SplitSeq(name, "/") {
		spelling := fetchplan.Spelling(part)
		switch {
		case part == "." || !filepath.IsLocal(part) || filepath.Base(part) != part || strings.Contains(part, "\x00"):
			return "the name is not valid on this machine"
		case spelling == ".git" || spelling == "git~1":
			return "rc never writes into .git"
		case strings.HasSuffix(spelling, PartSuffix):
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
	reserved := []string{worktree.CheckoutFile, worktree.FetchRecordDir, TrashDir, DisplacedDir}
	return strings.HasPrefix(name, worktree.RecordFile) || slices.Contains(reserved, name)
}
