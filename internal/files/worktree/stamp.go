package worktree

import (
	"io/fs"
	"os"
)

// LstatAt returns the mode and the stamp of a name in an open directory. A directory's stamp has only
// Modified, and a symlink's is empty.
func LstatAt(dir *os.File, name string) (fs.FileMode, Stamp, error) { return lstat(dir, name) }
