package fetch

import (
	"path/filepath"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/mirror"
	"rcd/internal/worktree"
)

// FetchedFiles returns the untracked files of a tree that a fetch wrote. It reads the ledger, so it
// also works in a project that does not use --mirror.
func FetchedFiles(tree *worktree.Tree) map[string]mirror.Generated {
	ledger, fetched := newLedger(), map[string]mirror.Generated{}
	for _, e := range tree.Entries {
		if e.Mode.IsDir() || e.Tracked {
			continue
		}
		last := ledger.get(filepath.Join(tree.Dir, filepath.FromSlash(e.Path)))
		id, submitted, _ := strings.Cut(last.Submit, ".") // see submitID
		if ms, err := strconv.ParseInt(submitted, 10, 64); err == nil && !last.Original {
			fetched[e.Path] = mirror.Generated{By: mirror.Job{ID: id, SubmittedMS: ms}, Modified: e.Modified, Final: last.Final}
		}
	}
	return fetched
}
