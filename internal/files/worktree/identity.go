package worktree

import (
	"context"
	"path/filepath"
	"strings"
)

// Identity returns a readable name for the project in dir, and a string that distinguishes it from
// other projects with that name. The string derives from the root commit, so worktrees and full
// clones share it. If there is no commit, the string is dir.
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
