package dev

import (
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const temporaryPrefix = "rcd-dev-"

// temporaryParents lists where a cluster without --data may be stored, in order of preference.
func temporaryParents() []string {
	parents := []string{os.TempDir(), "/var/tmp"}
	if cache, err := os.UserCacheDir(); err == nil {
		parents = append(parents, cache)
	}
	return parents
}

// makeTemporary creates a temporary directory in the first writable parent for which suits returns
// true. If there is none, it uses the first parent.
func makeTemporary(parents []string, suits func(dir string) bool) (string, error) {
	for _, parent := range parents {
		if !suits(parent) {
			continue
		}
		if dir, err := os.MkdirTemp(parent, temporaryPrefix); err == nil {
			return dir, nil
		}
	}
	return os.MkdirTemp(parents[0], temporaryPrefix)
}

// suitsEnvironments reports whether dir is on a disk that can hold programs. Many distributions keep
// /tmp in memory, and an environment with CUDA takes several gigabytes.
func suitsEnvironments(dir string) bool {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return false
	}
	inMemory := uint32(s.Type) == unix.TMPFS_MAGIC || uint32(s.Type) == unix.RAMFS_MAGIC
	return !inMemory && s.Flags&unix.ST_NOEXEC == 0
}

// removeTemporary deletes dir, including the read-only directories of environments.
func removeTemporary(dir string) error {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			_ = os.Chmod(path, 0o700) // RemoveAll reports what remains
		}
		return nil
	})
	return os.RemoveAll(dir)
}
