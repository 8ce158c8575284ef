package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"rcd/internal/files/worktree"
	"rcd/internal/text/suggest"
)

// ErrUntrusted indicates a mirror record that may have come from a cloned repository. The record
// determines which ignored files are uploaded and deleted, so rc neither reads nor writes an
// untrusted one.
var ErrUntrusted = errors.New("cannot trust this project's --mirror metadata")

// checkTrusted returns an error if the record of a project is behind a symlink or tracked by git.
func checkTrusted(ctx context.Context, dir string) error {
	for _, name := range []string{worktree.RecordDir, worktree.RecordFile, worktree.RecordLock} {
		file := filepath.Join(dir, name)
		if _, err := os.Readlink(file); err == nil {
			return suggest.Wrap(fmt.Errorf("%w, because %q is a symbolic link", ErrUntrusted, name),
				suggest.Run("Remove the link", "rm", argument(file)))
		}
	}
	file := filepath.Join(dir, worktree.RecordFile)
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if tracked, err := worktree.TracksRecord(ctx, dir); !tracked {
		return err
	}
	remove := worktree.RecordFile // not all of .rc, which another program may use
	if _, err := os.Lstat(filepath.Join(dir, worktree.RecordDir, ".git")); err == nil {
		remove = worktree.RecordDir
	}
	return suggest.Wrap(fmt.Errorf("%w, because git tracks %q", ErrUntrusted, remove),
		suggest.Run("Use --no-mirror, or delete it", "git", "-C", argument(dir), "rm", "-f", remove))
}
