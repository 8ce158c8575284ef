package unpack

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"unique"

	"rcd/internal/files/bundle"
)

// maxDraftFile is the size of the largest file that NewDraft extracts. Larger files would take much
// disk space and save little time.
const maxDraftFile = 256 << 10

// A Draft is a directory with some of the files of one bundle, which Complete turns into another
// bundle. If the two are similar, that is much faster than creating every file. Nothing else may
// modify the directory in between.
type Draft struct {
	dir     string
	entries map[string]fingerprint // by path

	// Complete sets Entries to the size of the new bundle, and Reused to the number of regular files
	// that it did not have to write.
	Entries, Reused int
}

// fingerprint is equal for two entries only if extracting them gives the same result. Contents are
// identified by their position in objects with known checksums, never by modification time.
type fingerprint struct {
	kind           bundle.Type
	mode           uint32
	size, modified int64
	objects        unique.Handle[bundle.Sum] // see sumOfAll
	offset         int64                     // within the first object
}

// fingerprinter computes the fingerprints of a bundle's entries, which it must receive in order.
type fingerprinter struct {
	objects []bundle.Ref // the remaining data objects
	start   int64        // the data offset of objects[0]
}

// of returns an entry's fingerprint, or false if a Draft cannot contain the entry.
func (f *fingerprinter) of(e Located) (fingerprint, bool) {
	if e.Type == bundle.Dir {
		return fingerprint{kind: bundle.Dir}, true // Complete sets its metadata
	}
	if e.Type != bundle.File {
		return fingerprint{}, false
	}
	id := fingerprint{kind: bundle.File, mode: e.Mode, size: e.Size, modified: e.Modified}
	if e.Size == 0 {
		return id, true
	}
	for len(f.objects) > 0 && e.Offset >= f.start+f.objects[0].Size {
		f.start += f.objects[0].Size
		f.objects = f.objects[1:]
	}
	end := f.start
	for i, object := range f.objects {
		end += object.Size
		if e.Offset+e.Size <= end {
			id.objects, id.offset = unique.Make(sumOfAll(f.objects[:i+1])), e.Offset-f.start
			return id, true
		}
	}
	return fingerprint{}, false
}

// sumOfAll returns a checksum that identifies a sequence of objects.
func sumOfAll(objects []bundle.Ref) bundle.Sum {
	if len(objects) == 1 {
		return objects[0].Sum
	}
	var all []byte
	for _, object := range objects {
		all = binary.LittleEndian.AppendUint64(append(all, object.Sum[:]...), uint64(object.Size))
	}
	return bundle.SumOf(all)
}

// DraftOf returns the Draft for a directory that the caller has filled. It must contain exactly the
// given paths, which are directories or regular files as Tree extracts them from the bundle.
func DraftOf(ctx context.Context, from Part, dir string, paths map[string]bool) (*Draft, error) {
	d := &Draft{dir: dir, entries: make(map[string]fingerprint, len(paths))}
	fingerprints := fingerprinter{objects: from.Manifest.Data}
	for e, err := range allEntries(ctx, from) {
		if err != nil {
			return nil, err
		}
		if id, ok := fingerprints.of(e); ok && paths[string(e.Path)] {
			d.entries[string(e.Path)] = id
		}
	}
	if len(d.entries) != len(paths) {
		return nil, errors.New("the directory has entries that the bundle lacks")
	}
	return d, nil
}

// NewDraft extracts a bundle's directories and small files into the empty directory dir. It calls
// more before each entry, and returns a smaller but valid Draft if that returns false.
func NewDraft(ctx context.Context, from Part, dir string, owner *Owner, more func(bundle.Entry) bool) (*Draft, error) {
	w, err := newWriter(dir, Options{Owner: owner})
	if err != nil {
		return nil, err
	}
	defer w.parents.closeFrom(0)
	data := contents{source: from.Source, objects: from.Manifest.Data}
	defer data.close()
	d := &Draft{dir: dir, entries: map[string]fingerprint{}}
	fingerprints := fingerprinter{objects: from.Manifest.Data}
	for e, err := range allEntries(ctx, from) {
		if err != nil {
			return nil, err
		}
		id, ok := fingerprints.of(e)
		if !ok || e.Size > maxDraftFile {
			continue
		}
		if !more(e.Entry) {
			break
		}
		data.wanted = e.Offset
		if err := w.create(ctx, e.Entry, &data); err != nil {
			return nil, entryError(e.Entry, err)
		}
		d.entries[string(e.Path)] = id
	}
	return d, nil
}

// Complete leaves the draft's directory as Tree would have created it. options must have the
// draft's Owner. A draft can be completed only once.
func (d *Draft) Complete(ctx context.Context, to Part, options Options) error {
	w, err := newWriter(d.dir, options)
	if err != nil {
		return err
	}
	defer w.parents.closeFrom(0)
	missing, err := d.match(ctx, w, to)
	if err != nil {
		return err
	}
	// Remove before creating anything, while the directory still has no symlinks to follow.
	// Reverse order puts children before their parents.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(d.entries))) {
		if err := w.root.Remove(name); err != nil {
			return err
		}
	}
	b := w.newBatch([]Part{to}, nil)
	defer closeAll(b.data)
	for _, e := range missing {
		if err := b.add(ctx, e); err != nil {
			return err
		}
	}
	if err := b.flush(ctx); err != nil {
		return err
	}
	return w.finishDirs()
}

// match returns the entries of a bundle that the draft lacks, and leaves only obsolete entries in
// d.entries. It also gives w what it needs to finish the directories.
func (d *Draft) match(ctx context.Context, w *writer, to Part) (missing []Located, _ error) {
	fingerprints := fingerprinter{objects: to.Manifest.Data}
	for e, err := range allEntries(ctx, to) {
		if err != nil {
			return nil, err
		}
		d.Entries++
		if e.Type == bundle.Dir {
			w.dirs = append(w.dirs, e.Entry)
		}
		if id, ok := fingerprints.of(e); !ok || id != d.entries[string(e.Path)] {
			missing = append(missing, e)
			continue
		}
		delete(d.entries, string(e.Path))
		w.recordTime(e.Entry)
		if e.Type == bundle.File {
			d.Reused++
		}
	}
	return missing, nil
}
