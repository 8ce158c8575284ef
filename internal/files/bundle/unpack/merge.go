package unpack

import (
	"context"
	"iter"
	"os"

	"rcd/internal/files/bundle"
	"rcd/internal/files/rankcopy"
	"rcd/internal/text/slashpath"
)

// Part is one bundle in a layer. If a layer has several parts, each must be sorted by
// bundle.ComparePaths, as results are.
type Part struct {
	Manifest bundle.Manifest
	Source   Source
	// Place, if set, is called by Layers instead of reading data objects. It creates the file whose
	// contents start at offset, and fails with fs.ErrExist if name exists in dir. It is not called
	// for empty files.
	Place func(offset int64, dir *os.File, name string) error
	// Attempt is the job attempt that produced the files, starting at 1, or 0 if unknown.
	Attempt uint32
}

// Copy is one rank's version of a file that several ranks have.
type Copy = rankcopy.Copy

// Entries yields the entries of all parts, parents first. Copy.Replaces chooses among entries with
// the same path. It reads only file lists, one per part at a time, and stops after an error.
func Entries(ctx context.Context, parts []Part) iter.Seq2[bundle.Entry, error] {
	return func(yield func(bundle.Entry, error) bool) {
		for e, err := range Locate(ctx, parts) {
			if !yield(e.Entry, err) {
				return
			}
		}
	}
}

// Located is an entry together with the location of its contents.
type Located struct {
	bundle.Entry
	Part   int   // index of the part that contains the entry
	Offset int64 // where the contents start in that part's data
}

// cursor is a position in the lists of a part.
type cursor struct {
	lists   []bundle.Ref   // not yet read
	entries []bundle.Entry // unconsumed entries of the current list
	offset  int64          // data offset of entries[0]
	attempt uint32
}

func (c *cursor) head() Copy {
	return Copy{Received: c.entries[0].Received, Modified: c.entries[0].Modified, Attempt: c.attempt}
}

// load reads file lists until an entry is available or the part is exhausted.
func (c *cursor) load(ctx context.Context, source Source) (err error) {
	for len(c.entries) == 0 && len(c.lists) > 0 && err == nil {
		c.entries, err = readList(ctx, source, c.lists[0])
		c.lists = c.lists[1:]
	}
	return err
}

// Locate is like Entries, but also yields the location of each entry's contents.
func Locate(ctx context.Context, parts []Part) iter.Seq2[Located, error] {
	return func(yield func(Located, error) bool) {
		cursors := make([]cursor, len(parts))
		for i, p := range parts {
			cursors[i] = cursor{lists: p.Manifest.Lists, attempt: p.Attempt}
		}
		// leaf is the last file or symlink yielded. If another part has a directory at that path,
		// the directory's contents are skipped.
		leaf := ""
		for {
			for i := range cursors {
				if err := cursors[i].load(ctx, parts[i].Source); err != nil {
					yield(Located{}, err)
					return
				}
			}
			e, ok := popFirst(cursors)
			if !ok {
				return
			}
			if leaf != "" && slashpath.Within(string(e.Path), leaf) {
				continue
			}
			if e.Type != bundle.Dir {
				leaf = string(e.Path)
			}
			if !yield(e, nil) {
				return
			}
		}
	}
}

// popFirst advances all cursors past the smallest path, and returns the entry that takes precedence
// for that path. ok is false if all cursors are exhausted.
func popFirst(cursors []cursor) (first Located, ok bool) {
	for i, c := range cursors {
		if len(c.entries) == 0 {
			continue
		}
		order := -1
		if ok {
			order = bundle.ComparePaths(c.entries[0].Path, first.Path)
		}
		winsTie := order == 0 && c.head().Replaces(cursors[first.Part].head())
		if order < 0 || winsTie {
			first, ok = Located{c.entries[0], i, c.offset}, true
		}
	}
	for i := range cursors {
		if c := &cursors[i]; len(c.entries) > 0 && string(c.entries[0].Path) == string(first.Path) {
			c.offset += c.entries[0].Size
			c.entries = c.entries[1:]
		}
	}
	return first, ok
}
