package durable

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
)

// parallelSyncs lets a file system write many small files in one journal commit.
const parallelSyncs = 64

// SyncFiles writes existing files, and the directories that lead to them, to disk. It skips what
// cannot be flushed, such as symlinks, unreadable files, and directories on some network file
// systems.
func SyncFiles(paths []string) error { return syncFiles(paths, syncPath) }

func syncFiles(paths []string, syncPath func(string) error) error {
	all := slices.Clone(paths)
	for _, path := range paths {
		all = append(all, filepath.Dir(path))
	}
	slices.Sort(all)
	all = slices.Compact(all)
	// A download may have created the directories further up, too. Their errors do not count,
	// because most are old, and they can be on any kind of file system.
	required := len(all)
	all = append(all, directoriesAbove(all)...)
	errs := make([]error, parallelSyncs)
	var syncs sync.WaitGroup
	for first := range min(parallelSyncs, len(all)) {
		syncs.Go(func() {
			for i := first; i < len(all) && errs[first] == nil; i += parallelSyncs {
				if err := syncPath(all[i]); i < required && !cannotFlush(err) {
					errs[first] = err
				}
			}
		})
	}
	syncs.Wait()
	return cmp.Or(errs...)
}

// directoriesAbove returns the ancestors of paths that are not among them.
func directoriesAbove(paths []string) (above []string) {
	seen := map[string]bool{}
	for _, path := range paths {
		seen[path] = true
	}
	for _, path := range paths {
		for dir := filepath.Dir(path); !seen[dir]; dir = filepath.Dir(dir) {
			seen[dir], above = true, append(above, dir)
		}
	}
	return above
}

func cannotFlush(err error) bool {
	causes := []error{fs.ErrPermission, errors.ErrUnsupported, syscall.EINVAL, syscall.ELOOP}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}
