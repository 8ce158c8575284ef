package localchanges

import (
	"context"

	"rcd/internal/filename"
	"rcd/internal/worktree"
)

// FindOutputs searches the local directory of an output volume, until ctx ends. It returns the
// files and symlinks for which isChanged is true, and calls isChanged from another goroutine. It
// does not report deletions, because most of a volume's files may never have been downloaded.
func FindOutputs(ctx context.Context, project, dir string, isChanged func(worktree.Entry) bool) (Summary, []worktree.Entry) {
	c := &Check{ended: make(chan struct{}), listsFiles: true}
	go c.run(ctx, project, dir, func(report func(change)) error {
		return walk(ctx, dir, "", func(e worktree.Entry) error {
			if !e.Mode.IsDir() && !filename.IsDesktopMetadata(e.Path) && isChanged(e) {
				report(change{Entry: e, added: true})
			}
			return nil
		})
	})
	found := c.Wait(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	return found, c.files[:found.Files:found.Files]
}

// Outputs describes the changes in an output volume's local directory that the user has not been
// told about yet. Jobs will not see local edits and additions. If the user has deleted all local
// files, jobs will still see those files in the volume.
type Outputs struct {
	Summary
	// Sync lists the paths to pass to rc volume sync to upload the changes, relative to the volume.
	Sync []string
	// DeletedFiles and DeletedBytes are the number and total size of the volume's files at the last
	// fetch. They are set only if the user has since deleted or emptied the local directory.
	DeletedFiles int
	DeletedBytes int64
	// Warning is a message for the user. It is set if an earlier fetch was interrupted while it
	// replaced a checkpoint, or if the check could not run.
	Warning string
	// MarkReported keeps later checks from finding the same changes.
	MarkReported func()
}
