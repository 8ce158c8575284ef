package worktree

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// fetchedMark is the file that marks a directory with the files of a job. It is not a .rcignore, because those
// files can contain one, and because the directory itself can still be sent.
const fetchedMark = ".rc-fetched"

// MarkFetched makes List and git ignore a directory in the trees that contain it, while it is named after a job or an array.
func MarkFetched(dir string) error {
	const text = "rc created this directory and does not sync it. Delete this file to sync the directory.\n"
	// The job may have written a link with this name.
	file, err := os.OpenFile(filepath.Join(dir, fetchedMark), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, _ = file.WriteString(text) // an empty mark also works
	if hasFetchedName(dir) {
		_ = hideFromGit(dir) // a read-only repository must not fail the fetch
	}
	return file.Close()
}

// RemoveFetched removes a directory that has nothing but its mark.
func RemoveFetched(root *os.Root, dir string) {
	if entries, _ := fs.ReadDir(root.FS(), dir); len(entries) == 1 && root.Remove(path.Join(dir, fetchedMark)) == nil {
		revealUnmarked(root.Name())
		_ = root.Remove(dir) // an empty directory does no harm
	}
}

// IsFetched reports whether MarkFetched applies to a directory.
func IsFetched(dir string) bool {
	if !hasFetchedName(dir) {
		return false
	}
	_, err := os.Lstat(filepath.Join(dir, fetchedMark))
	return err == nil
}

func hasFetchedName(dir string) bool {
	name := filepath.Base(dir)
	return strings.HasPrefix(name, "j-") || strings.HasPrefix(name, "a-")
}
