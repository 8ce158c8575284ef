package localchanges

import (
	"context"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"

	"rcd/internal/filename"
	"rcd/internal/manifest"
	"rcd/internal/worktree"
)

// Check is a background search for local changes in a volume's directory. Its caller can stop
// waiting for it, even if the file system hangs.
type Check struct {
	ended      chan struct{}
	listsFiles bool // whether to collect the changed entries in the files field

	mu    sync.Mutex // guards found and files
	found Summary
	files []worktree.Entry
}

// Summary is the result of a Check.
type Summary struct {
	// Files counts the files and symlinks that were added, edited or deleted, and Dirs the directories.
	Files, Dirs int
	// Example is the relative path of a changed file or, if no file has changed, of a changed
	// directory. It can be ".".
	Example string
	// Incomplete is the error that cut the check short, or nil. If it is set, there may be further
	// changes.
	Incomplete error
}

// screenBatch is the number of added entries that are checked for credentials at a time. Each batch
// runs git, so small batches are slow. The size is limited because entries are counted only after
// their batch has been checked: with a single batch, a Check that timed out would report no
// additions.
const screenBatch = 20000

// Start begins to compare dir with the manifest m in the background. The comparison stops early if
// ctx ends, and closes m when it is done. project is the root of the checkout, and source
// identifies this machine and dir in the format of manifest.Header.Source.
func Start(ctx context.Context, m *manifest.Reader, project, dir, source string) *Check {
	c := &Check{ended: make(chan struct{})}
	go c.run(ctx, project, dir, func(report func(change)) error {
		defer m.Close()
		return compare(ctx, m, dir, source, report)
	})
	return c
}

// run counts the changes that search reports.
func (c *Check) run(ctx context.Context, project, dir string, search func(report func(change)) error) {
	defer close(c.ended)
	var added []worktree.Entry
	err := search(func(found change) {
		// Ignore the metadata files that a file manager creates while the user browses a dataset.
		// Once such a file has been uploaded, its changes count, because jobs can read it.
		// .DS_Store never counts.
		isNewFile := found.added && found.Mode.IsRegular()
		if filename.IsFinderSettings(found.Path) || (isNewFile && filename.IsDesktopMetadata(found.Path)) {
			return
		}
		if !found.added {
			c.count(found.Entry)
		} else if added = append(added, found.Entry); len(added) == screenBatch {
			c.countUploadable(ctx, project, dir, added)
			added = nil
		}
	})
	c.countUploadable(ctx, project, dir, added)
	c.fail(err)
}

// Wait waits until the check finishes or ctx ends, and returns what the check has found so far.
func (c *Check) Wait(ctx context.Context) Summary {
	select {
	case <-c.ended:
	case <-ctx.Done():
	}
	select {
	case <-c.ended:
	default:
		c.fail(context.Cause(ctx))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.found
}

func (c *Check) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.found.Incomplete == nil {
		c.found.Incomplete = err
	}
}

func (c *Check) count(e worktree.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.found.Example == "" || (c.found.Files == 0 && !e.Mode.IsDir()) {
		c.found.Example = e.Path
	}
	if c.listsFiles {
		c.files = append(c.files, e)
	}
	if e.Mode.IsDir() {
		c.found.Dirs++
	} else {
		c.found.Files++
	}
}

// countUploadable counts added entries, except for credentials.
func (c *Check) countUploadable(ctx context.Context, project, dir string, added []worktree.Entry) {
	if len(added) == 0 {
		return
	}
	withParents := map[string]worktree.Entry{}
	for _, e := range added {
		withParents[e.Path] = e
		for parent := path.Dir(e.Path); parent != "." && withParents[parent].Path == ""; parent = path.Dir(parent) {
			withParents[parent] = worktree.Entry{Path: parent, Mode: fs.ModeDir}
		}
	}
	var entries []worktree.Entry
	for _, name := range slices.Sorted(maps.Keys(withParents)) {
		entries = append(entries, withParents[name])
	}
	screened, err := worktree.Screen(ctx, project, dir, entries)
	if err != nil {
		c.fail(err)
		return
	}
	for _, e := range added {
		if _, allowed := slices.BinarySearch(screened.Allowed, e.Path); allowed {
			c.count(e)
		}
	}
}
