package unpack

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"slices"

	"rcd/internal/files/bundle"
	"rcd/internal/text/slashpath"
)

// Layer is a set of files to extract, merged from one or more bundles by Entries.
type Layer struct {
	Parts []Part
	// Only, if set, restricts extraction to this path and its descendants.
	Only string
	// Within, if set, restricts extraction to these bundle paths, their descendants and their
	// parent directories.
	Within []string
	// Path is the destination of the layer's root, or of Only if that is set. It is clean, relative
	// and slash-separated. It defaults to the target directory, or to the base name of Only.
	Path string
	// Skip, if set, reports whether to omit an entry. It receives the destination path.
	Skip func(bundle.Entry) bool
	// Written, if set, is called for each entry created, and Hidden for each entry that a later
	// layer overrides. Both receive the destination path. A directory that occurs in several layers
	// is merged, and counts as written.
	Written, Hidden func(bundle.Entry)
}

// Layers extracts a stack of layers into dir, with later layers taking precedence. It extracts the
// last layer first, so it never overwrites a file. Existing files in dir take precedence over all
// layers.
func Layers(ctx context.Context, layers []Layer, dir string, options Options) error {
	w, err := newWriter(dir, options)
	if err != nil {
		return err
	}
	defer w.parents.closeFrom(0)
	for _, l := range slices.Backward(layers) {
		if err := w.createLayer(ctx, l); err != nil {
			return err
		}
	}
	// Apply directory metadata last, because a read-only directory would block extraction.
	for _, l := range layers {
		if err := w.finishLayer(ctx, l); err != nil {
			return err
		}
	}
	return nil
}

// Data returns, for each part, the data objects in the order in which Layers would open them if no
// entry were hidden.
func (l Layer) Data(ctx context.Context) ([][]bundle.Ref, error) {
	needed := make([][]bundle.Ref, len(l.Parts))
	// For each part, track the index and offset of the first object not yet examined.
	next, starts := make([]int, len(l.Parts)), make([]int64, len(l.Parts))
	for e, err := range l.Entries(ctx) {
		if err != nil {
			return nil, err
		}
		if e.Size == 0 {
			continue
		}
		p := e.Part
		for data := l.Parts[p].Manifest.Data; next[p] < len(data) && starts[p] < e.Offset+e.Size; next[p]++ {
			starts[p] += data[next[p]].Size
			if starts[p] > e.Offset {
				needed[p] = append(needed[p], data[next[p]])
			}
		}
	}
	return needed, nil
}

// Entries yields the directories leading to Path, then the layer's entries with their destination
// paths.
func (l Layer) Entries(ctx context.Context) iter.Seq2[Located, error] {
	return func(yield func(Located, error) bool) {
		to, above := l.Path, l.Path
		if l.Only != "" {
			to = cmp.Or(l.Path, path.Base(l.Only))
			above = path.Dir(to)
		}
		if to != "" && (to == "." || !fs.ValidPath(to)) && to != path.Base(l.Only) {
			yield(Located{}, fmt.Errorf("%w: path %.200q of a layer", bundle.ErrInvalid, to))
			return
		}
		// Synthesize the destination's parent directories.
		for i, c := range []byte(above + "/") {
			if c != '/' || above == "" || above == "." {
				continue
			}
			if !yield(Located{Entry: bundle.Entry{Path: []byte(above[:i]), Type: bundle.Dir, Mode: 0o755}}, nil) {
				return
			}
		}
		// Filter the entries, and translate their paths to the destination.
		for e, err := range Locate(ctx, l.Parts) {
			switch {
			case err == nil && !l.includes(e.Entry):
				continue
			case err != nil, to == "":
			case l.Only == "":
				e.Path = slices.Concat([]byte(to+"/"), e.Path)
			case slashpath.Within(string(e.Path), l.Only):
				e.Path = slices.Concat([]byte(to), e.Path[len(l.Only):])
			default:
				continue
			}
			if err == nil && l.Skip != nil && l.Skip(e.Entry) {
				continue
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

func (l Layer) includes(e bundle.Entry) bool {
	return len(l.Within) == 0 || slices.ContainsFunc(l.Within, func(p string) bool {
		if slashpath.WithinRelative(string(e.Path), p) {
			return true
		}
		return e.Type == bundle.Dir && slashpath.Within(p, string(e.Path)) // a parent of p
	})
}

func (w *writer) createLayer(ctx context.Context, l Layer) error {
	b := w.newBatch(l.Parts, func(e Located, taken bool) {
		report := l.Written
		if taken && !w.hasDir(e.Entry) {
			report = l.Hidden
		}
		if report != nil {
			report(e.Entry)
		}
	})
	defer closeAll(b.data)
	for e, err := range l.Entries(ctx) {
		if err != nil {
			return err
		}
		if err := b.add(ctx, e); err != nil {
			return err
		}
	}
	return b.flush(ctx)
}

// place creates a file with Part.Place, then sets its owner, mode and modification time.
func (w *writer) place(e Located, from Part) error {
	parent, name, err := w.parents.of(string(e.Path))
	if err != nil {
		return err
	}
	dir, err := parent.Open(".")
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	if err = from.Place(e.Offset, dir, name); err == nil && w.Owner != nil {
		err = parent.Lchown(name, w.Owner.UID, w.Owner.GID)
	}
	if err != nil {
		return err
	}
	return cmp.Or(parent.Chmod(name, fs.FileMode(e.Mode)), setTime(parent, name, e.Modified))
}

// hasDir reports whether an entry is a directory both in the bundle and on disk.
func (w *writer) hasDir(e bundle.Entry) bool {
	if e.Type != bundle.Dir {
		return false
	}
	parent, name, err := w.parents.of(string(e.Path))
	if err != nil {
		return false
	}
	info, err := parent.Lstat(name)
	return err == nil && info.IsDir()
}

// finishLayer applies directory metadata, parents first. A parent's mode cannot block access to its
// children, because the parent was readable when the bundle was created.
func (w *writer) finishLayer(ctx context.Context, l Layer) error {
	for e, err := range l.Entries(ctx) {
		if err != nil {
			return err
		}
		if !w.hasDir(e.Entry) {
			continue
		}
		if err := w.finishDir(e.Entry); err != nil {
			return entryError(e.Entry, err)
		}
	}
	return nil
}
