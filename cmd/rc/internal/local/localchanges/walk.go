package localchanges

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rcd/internal/files/filename"
	"rcd/internal/files/worktree"
)

// cacheTag marks its directory as a cache; see https://bford.info/cachedir.
const cacheTag = "CACHEDIR.TAG"

// IsCache reports whether a relative path is, or is inside, something that programs leave beside
// the data that they read: a cache, a lock, or an editor's or file manager's state.
func IsCache(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		switch extension := path.Ext(part); {
		case part == "__pycache__", part == ".ipynb_checkpoints", part == ".locks":
			return true
		case extension == ".cache", extension == ".lock":
			return true
		case extension == ".arrow" && strings.HasPrefix(part, "cache-"): // Hugging Face Datasets
			return true
		case extension == ".swp" && part[0] == '.', strings.HasPrefix(part, ".~lock."), strings.HasPrefix(part, "~$"): // Vim, LibreOffice, Excel
			return true
		}
	}
	return filename.IsFinderSettings(name)
}

// cacheWord matches names such as cached_train_bert_128 and cache/features.npy. It is a weaker sign
// than IsCache, so it excuses only a new file, of which a job cannot read an outdated version.
var cacheWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)(^|\PL)cached?(\PL|$)`) })

// ChangeTimes returns the ctime of each regular file below dir by relative path, for
// manifest.Record.Changed. It follows only the symlinks in followed, which must be sorted.
func ChangeTimes(ctx context.Context, dir string, followed ...string) (map[string]int64, error) {
	times := map[string]int64{}
	return times, walk(ctx, dir, "", nil, func(e *worktree.Entry) error {
		if _, found := slices.BinarySearch(followed, e.Path); found {
			follow(dir, e)
		}
		if e.Mode.IsRegular() {
			times[e.Path] = e.Changed
		}
		return nil
	})
}

// walk visits the entries that an upload would list, in manifest order. It starts at below, a
// subdirectory of top. If visit returns fs.SkipDir, walk continues with the entry's next sibling.
// It enters a symlink only if visit has called follow.
//
// If unread is not nil, it receives each subdirectory that cannot be listed, and walk continues.
func walk(ctx context.Context, top, below string, unread func(dir string, err error), visit func(*worktree.Entry) error) error {
	entries, err := list(ctx, top, below)
	if err != nil {
		if unread == nil || below == "" || ctx.Err() != nil {
			return err
		}
		unread(below, err)
		return nil
	}
	for _, e := range entries {
		err := visit(&e)
		if err == nil && e.Mode.IsDir() {
			err = walk(ctx, top, e.Path, unread, visit)
		}
		if err != nil && !errors.Is(err, fs.SkipDir) {
			return err
		}
	}
	return context.Cause(ctx)
}

// follow makes the entry of a symlink below top describe its target, if it can.
func follow(top string, e *worktree.Entry) {
	target, err := filepath.EvalSymlinks(filepath.Join(top, e.Path))
	if err != nil {
		return
	}
	dir, err := os.Open(filepath.Dir(target))
	if err != nil {
		return
	}
	defer func() { _ = dir.Close() }() // it was only read
	mode, stamp, err := worktree.LstatAt(dir, filepath.Base(target))
	if err == nil {
		e.Mode, e.Stamp, e.Target = mode, stamp, ""
	}
}

// A large directory is examined by several goroutines, because each file can cost a round trip on a
// network file system.
const (
	maxListers        = 16
	minNamesPerLister = 128
)

// list returns the entries of one directory, sorted by name.
func list(ctx context.Context, top, below string) ([]worktree.Entry, error) {
	dir, err := os.Open(filepath.Join(top, below))
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }() // a close error does not matter after reading
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	entries := make([]worktree.Entry, len(names))
	errs := make([]error, min(1+len(names)/minNamesPerLister, maxListers))
	var listers sync.WaitGroup
	for n := range errs {
		listers.Go(func() {
			for i := n; i < len(names) && errs[n] == nil && ctx.Err() == nil; i += len(errs) {
				entries[i], errs[n] = examine(dir, path.Join(below, names[i]))
			}
		})
	}
	listers.Wait()
	return slices.DeleteFunc(entries, func(e worktree.Entry) bool { return e.Path == "" }), cmp.Or(append(errs, context.Cause(ctx))...)
}

// examine describes the entry of dir that has the given path in the volume. It returns the zero
// value if an upload would omit the entry.
func examine(dir *os.File, name string) (e worktree.Entry, err error) {
	base := path.Base(name)
	isPartialCopy := strings.HasPrefix(base, ".") && strings.HasSuffix(base, ".rc-part")
	if isPartialCopy || name == worktree.UnfetchedMark {
		return e, nil
	}
	e.Path = name
	e.Mode, e.Stamp, err = worktree.LstatAt(dir, base)
	if err == nil && e.Mode.Type() == fs.ModeSymlink {
		e.Target, err = os.Readlink(filepath.Join(dir.Name(), base))
		e.Target = filepath.ToSlash(e.Target)
	}
	if errors.Is(err, fs.ErrNotExist) || e.Mode.Type() == fs.ModeIrregular {
		return worktree.Entry{}, nil
	}
	return e, err
}
