package localchanges

import (
	"context"
	"io/fs"

	"rcd/filecopy"
	"rcd/internal/files/filename"
	"rcd/internal/files/worktree"
)

// FindOutputs searches the local directory of an output volume. It returns the files and symlinks
// for which isChanged is true, except for caches and credentials. unread has an error for each
// subdirectory that it could not search.
func FindOutputs(ctx context.Context, project, dir string, isChanged func(worktree.Entry) bool) (changed []worktree.Entry, unread []error, _ error) {
	skip := func(_ string, err error) { unread = append(unread, err) }
	err := walk(ctx, dir, "", skip, func(e *worktree.Entry) error {
		if IsCache(e.Path) {
			return fs.SkipDir
		}
		if !e.Mode.IsDir() && !filename.IsDesktopMetadata(e.Path) && isChanged(*e) {
			changed = append(changed, *e)
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	changed, err = withoutCredentials(ctx, project, dir, changed)
	return changed, unread, err
}

// VolumeLister returns those of the named files that a volume has on its hosts, and possibly
// others. The names are relative to the volume.
type VolumeLister func(names []string) ([]filecopy.OfferedFile, error)

// Outputs describes what the user has discarded in an output volume's local directory, but jobs
// would still read.
type Outputs struct {
	// Replaced has an element for each directory with files of which the volume has another version.
	// Deleted has one for each deleted directory that has weights in the volume.
	Replaced, Deleted []Output
	// Warning is a message for the user. It is set if an earlier fetch was interrupted while it
	// replaced a checkpoint.
	Warning string
	// Unread has an error for each subdirectory that could not be compared.
	Unread []error
	// Err is set if the check has failed, so that there may be further changes.
	Err error
}

// Output is a change in one directory of an output volume.
type Output struct {
	// Key identifies the change. It differs if the user repeats the change later.
	Key string
	// Names are the replaced files, or the deleted directory. Paths are the arguments of rc volume
	// sync or rc volume clear that apply the change. Both are relative to the volume.
	Names, Paths []string
}
