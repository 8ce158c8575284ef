package ledger

import (
	"path/filepath"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/files/worktree"
)

// FetchedFiles returns the files of a tree that a fetch wrote, except for tracked code. It reads the
// ledger, so it also works in a project that does not use --mirror.
func FetchedFiles(tree *worktree.Tree) map[string]mirror.Generated {
	l, fetched := New(), map[string]mirror.Generated{}
	for _, e := range tree.Entries {
		if e.Mode.IsDir() || (e.Tracked && !mirror.IsModelOrData(e.Path)) {
			continue
		}
		last := l.Get(filepath.Join(tree.Dir, filepath.FromSlash(e.Path)))
		id, submitted, _ := strings.Cut(last.Submit, ".") // the job ID, and its submission time
		if ms, err := strconv.ParseInt(submitted, 10, 64); err == nil && !last.Original {
			fetched[e.Path] = mirror.Generated{By: mirror.Job{ID: id, SubmittedMS: ms}, Modified: e.Modified, Final: last.Final}
		}
	}
	return fetched
}
