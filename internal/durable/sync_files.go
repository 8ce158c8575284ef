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

// SyncFiles writes existing files, and the directories that list them, to disk. It skips what
// cannot be flushed, such as symlinks, unreadable files, and directories on some network file
// systems.
func SyncFiles(paths []string) error {
	all := slices.Clone(paths)
	for _, path := range paths {
		all = append(all, filepath.Dir(path))
	}
	slices.Sort(all)
	all = slices.Compact(all)
	errs := make([]error, parallelSyncs)
	var syncs sync.WaitGroup
	for first := range min(parallelSyncs, len(all)) {
		syncs.Go(func() {
			for i := first; i < len(all) && errs[first] == nil; i += parallelSyncs {
				if err := syncPath(all[i]); !cannotFlush(err) {
					errs[first] = err
				}
			}
		})
	}
	syncs.Wait()
	return cmp.Or(errs...)
}

func cannotFlush(err error) bool {
	causes := []error{fs.ErrPermission, errors.ErrUnsupported, syscall.EINVAL, syscall.ELOOP}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}
