package unpack

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"rcd/internal/files/bundle"
)

// Source opens an object whose hash has been verified. If it returns an *os.File, Linux can copy or
// clone the data in the kernel. Tree opens each list once, but may open a data object once per
// occurrence in the manifest and per writer.
type Source func(ctx context.Context, ref bundle.Ref) (io.ReadCloser, error)

// Owner is a user and a group.
type Owner struct{ UID, GID int }

// Options configures extraction. The zero value is valid.
type Options struct {
	Owner *Owner // owner of the created entries; nil means the current user
	// Progress, if set, is called with the size of each write. An error stops the extraction. Calls
	// are serialized.
	Progress func(bytes int64) error
	// Writers is the number of files that may be written at once. Above 1, a Source is called concurrently, and
	// not in the order of the manifest.
	Writers int
}

// Tree extracts a bundle into dir, restoring modes and times. dir must exist, and keeps its own
// mode and owner. Tree does not sync, or clean up after an error. Errors can come from source, or
// wrap bundle.ErrInvalid, or fs.ErrExist if an entry already exists.
func Tree(ctx context.Context, manifest bundle.Manifest, source Source, dir string, options Options) error {
	w, err := newWriter(dir, options)
	if err != nil {
		return err
	}
	defer w.parents.closeFrom(0)
	if err := w.createTree(ctx, Part{Manifest: manifest, Source: source}); err != nil {
		return err
	}
	return w.finishDirs()
}

// finishDirs sets the metadata of w.dirs. It must run last, and handles children first, because a
// new entry changes its parent's time and the parent's mode may forbid access.
func (w *writer) finishDirs() error {
	for _, e := range slices.Backward(w.dirs) {
		if err := w.finishDir(e); err != nil {
			return entryError(e, err)
		}
	}
	return nil
}

func (w *writer) createTree(ctx context.Context, part Part) error {
	b := w.newBatch([]Part{part}, nil)
	defer closeAll(b.data)
	for e, err := range allEntries(ctx, part) {
		if err != nil {
			return err
		}
		if err := b.add(ctx, e); err != nil {
			return err
		}
		if e.Type == bundle.Dir {
			w.dirs = append(w.dirs, e.Entry)
		}
	}
	return b.flush(ctx)
}

// allEntries yields the entries of one bundle, and stops after an error. Unlike Locate, it does not
// skip colliding entries, and it reports data that belongs to no file.
func allEntries(ctx context.Context, part Part) iter.Seq2[Located, error] {
	return func(yield func(Located, error) bool) {
		var offset int64
		for _, ref := range part.Manifest.Lists {
			entries, err := readList(ctx, part.Source, ref)
			if err != nil {
				yield(Located{}, err)
				return
			}
			for _, e := range entries {
				if !yield(Located{Entry: e, Offset: offset}, nil) {
					return
				}
				offset += e.Size
			}
		}
		if offset < part.Manifest.Bytes() {
			yield(Located{}, fmt.Errorf("%w: it has more data than its files", bundle.ErrInvalid))
		}
	}
}

// Size returns a layer's estimated disk usage for the given block size, and its entry count. It
// reads only the file lists.
func (l Layer) Size(ctx context.Context, block int64) (bytes, entries int64, err error) {
	for e, err := range l.Entries(ctx) {
		if err != nil {
			return 0, 0, err
		}
		bytes += (e.Size + block - 1) / block * block
		if e.Type != bundle.File {
			bytes += block
		}
		entries++
	}
	return bytes, entries, nil
}

func readList(ctx context.Context, source Source, ref bundle.Ref) ([]bundle.Entry, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	r, err := source(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()
	object := make([]byte, ref.Size)
	if _, err := io.ReadFull(r, object); err != nil {
		return nil, fmt.Errorf("read object %s: %w", ref.Sum, err)
	}
	return bundle.DecodeList(object)
}

// entryError adds the entry's path to err, replacing any partial or temporary path in it.
func entryError(e bundle.Entry, err error) error {
	if inner, ok := err.(*fs.PathError); ok {
		err = inner.Err
	}
	return fmt.Errorf("create %.200q: %w", e.Path, err)
}

// writer creates entries in a directory.
type writer struct {
	Options
	root    *os.Root
	parents parents
	dirs    []bundle.Entry   // the directories for finishDirs
	newest  map[string]int64 // for each directory, the latest mtime of its descendants
}

// newWriter returns a writer for dir. The caller must close it with parents.closeFrom(0).
func newWriter(dir string, options Options) (*writer, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	if report := options.Progress; report != nil {
		var mu sync.Mutex // guards the calls of report
		options.Progress = func(bytes int64) error {
			mu.Lock()
			defer mu.Unlock()
			return report(bytes)
		}
	}
	return &writer{Options: options, root: root, parents: parents{open: []*os.Root{root}}}, nil
}

// recordTime updates w.newest for an entry's ancestors. Submitted directories carry no mtime, so
// they take their newest descendant's. Using the extraction time would make them look newer than
// everything an earlier attempt wrote.
func (w *writer) recordTime(e bundle.Entry) {
	if w.newest == nil {
		w.newest = map[string]int64{}
	}
	for dir := path.Dir(string(e.Path)); dir != "." && w.newest[dir] < e.Modified; dir = path.Dir(dir) {
		w.newest[dir] = e.Modified
	}
}

func (w *writer) create(ctx context.Context, e bundle.Entry, data *contents) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	parent, name, err := w.parents.of(string(e.Path))
	if err != nil {
		return err
	}
	switch e.Type {
	case bundle.Dir:
		return parent.Mkdir(name, 0o700)
	case bundle.Link:
		if err := parent.Symlink(string(e.Target), name); err != nil {
			return err
		}
		if w.Owner != nil {
			if err := parent.Lchown(name, w.Owner.UID, w.Owner.GID); err != nil {
				return err
			}
		}
		return SetLinkTime(parent, name, e.Modified)
	}
	if e.Size <= smallFile && !e.Sparse {
		return w.writeSmallFile(ctx, parent, name, e, data)
	}
	return w.writeFile(ctx, parent, name, e, data)
}

func (w *writer) writeFile(ctx context.Context, parent *os.Root, name string, e bundle.Entry, data *contents) error {
	f, err := w.createFile(parent, name)
	if err != nil {
		return err
	}
	if err = data.copyTo(ctx, Appender(f, e.Sparse), e.Size, w.Progress); err == nil {
		err = w.setAccess(f, e)
	}
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	if err != nil || e.Modified == 0 {
		return err
	}
	return w.setFileTime(parent, name, e.Modified)
}

func (w *writer) finishDir(e bundle.Entry) error {
	if e.Type != bundle.Dir {
		return nil
	}
	parent, name, err := w.parents.of(string(e.Path))
	if err != nil {
		return err
	}
	if err := setTime(parent, name, cmp.Or(e.Modified, w.newest[string(e.Path)])); err != nil {
		return err
	}
	f, err := parent.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return w.setDirAccess(f, e)
}

func (w *writer) setAccess(f *os.File, e bundle.Entry) error {
	if w.Owner != nil {
		if err := f.Chown(w.Owner.UID, w.Owner.GID); err != nil {
			return err
		}
	}
	return f.Chmod(fs.FileMode(e.Mode))
}

func setTime(parent *os.Root, name string, modified int64) error {
	if modified == 0 {
		return nil
	}
	return parent.Chtimes(name, time.Time{}, time.Unix(0, modified))
}
