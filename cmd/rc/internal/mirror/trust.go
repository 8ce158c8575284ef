package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/internal/worktree"
)

// ErrUntrusted is wrapped by the error for a record that may have come with a repository. A record
// decides which ignored files are sent and deleted, so rc neither reads nor writes such a record.
var ErrUntrusted = errors.New("cannot trust this project's --mirror metadata")

// checkTrusted returns an error if the record of a project is behind a symlink or tracked by git.
func checkTrusted(ctx context.Context, dir string) error {
	for _, name := range []string{worktree.RecordDir, worktree.RecordFile, worktree.RecordLock} {
		file := filepath.Join(dir, name)
		if _, err := os.Readlink(file); err == nil {
			return fmt.Errorf("%w, because %q is a symbolic link. Remove the link: rm %s", ErrUntrusted, name, word(file))
		}
	}
	file := filepath.Join(dir, worktree.RecordFile)
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if tracked, err := worktree.TracksRecord(ctx, dir); !tracked {
		return err
	}
	remove := worktree.RecordFile // another program may keep files beside it
	if _, err := os.Lstat(filepath.Join(dir, worktree.RecordDir, ".git")); err == nil {
		remove = worktree.RecordDir
	}
	return fmt.Errorf("%w, because git tracks %q. Use --no-mirror, or delete it: git -C %s rm -f %[2]s", ErrUntrusted, remove, word(dir))
}
