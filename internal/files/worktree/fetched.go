package worktree

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// fetchedMark is the marker file for a directory of downloaded results. A .rcignore would not work:
// the results may contain their own, and users must still be able to sync the directory explicitly.
const fetchedMark = ".rc-fetched"

// MarkFetched marks dir as downloaded results, so that List and Git skip it in the enclosing
// project. The marker applies only while the directory is named after a job or job array.
func MarkFetched(dir string) error {
	const text = "rc downloaded results into this directory, and treats it as ignored by git. Delete this file to stop that.\n"
	// Use O_EXCL, because the job may have created a symlink with this name.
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

// RemoveFetched removes dir if it contains only the marker file.
func RemoveFetched(root *os.Root, dir string) {
	if entries, _ := fs.ReadDir(root.FS(), dir); len(entries) == 1 && root.Remove(path.Join(dir, fetchedMark)) == nil {
		revealUnmarked(root.Name())
		_ = root.Remove(dir) // an empty directory does no harm
	}
}

// IsFetched reports whether dir contains the marker file and is named after a job or job array.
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
