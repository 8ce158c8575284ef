package worktree

import (
	"context"
	"path/filepath"
	"strings"
)

// Identity returns a readable name for the project in dir, and a text that distinguishes it from
// other projects with that name. Worktrees and full clones of a repository have the same text, which
// derives from the first commit. Without a commit, the text is dir.
func Identity(ctx context.Context, dir string) (name, text string) {
	name = filepath.Base(dir)
	first, err := runGit(ctx, dir, "rev-list", "--first-parent", "--max-parents=0", "HEAD", "--")
	if err != nil {
		return name, dir
	}
	paths, err := runGit(ctx, dir, "rev-parse", "--git-common-dir", "--show-prefix")
	if err != nil {
		return name, dir
	}
	common, prefix, _ := strings.Cut(strings.TrimSpace(paths), "\n")
	isLinkedWorktree := filepath.IsAbs(common) && prefix == ""
	if isLinkedWorktree {
		name = filepath.Base(strings.TrimSuffix(common, ".git"))
	}
	return name, first + prefix
}
