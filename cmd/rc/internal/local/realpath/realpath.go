package realpath

import (
	"os"
	"path/filepath"
)

// Of returns the absolute path of a file with all symlinks resolved, or "" if the file does
// not exist. Projects are identified by this path.
func Of(name string) string {
	path, err := filepath.EvalSymlinks(name)
	if err != nil || name == "" {
		return ""
	}
	if filepath.IsAbs(path) {
		return path
	}
	// The working directory may contain symlinks. Resolve them before joining, or a leading ".."
	// would lead to the link's parent instead of the target's.
	dir, err := os.Getwd()
	if err != nil {
		return ""
	}
	return filepath.Join(Of(dir), path)
}
