package workdir

import (
	"bytes"
	"context"
	"hash/maphash"
	"io"
	"iter"
	"os"
	"sync"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/pack"
	"rcd/internal/files/bundle/unpack"
)

// A submitted file becomes a result after chmod, touch or ln, so that the next attempt sees the
// change. Its contents are unchanged, though, so it must not override an edit in a later
// submission. bundle.Entry.Submitted marks such files.

// cachedSubmit returns whatever remains of a directory's submitted bundle in the cache.
func (d *Dirs) cachedSubmit(dir string) unpack.Part {
	o := readOrigin(dir)
	id, err := bundle.ParseSum(o.Bundle)
	if err != nil {
		return unpack.Part{}
	}
	key := cacheKey(o.Cluster, o.Owner, id)
	object, _ := d.cache.Get(key, id)            // a missing manifest fails to decode below
	manifest, _ := bundle.DecodeManifest(object) // on error, the part is empty
	return unpack.Part{Manifest: manifest, Source: func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		path, err := d.cache.Path(key, ref.Sum)
		if err != nil {
			return nil, err
		}
		return os.Open(path)
	}}
}

// submitIndex holds the submitted files and symlinks, keyed by path hash.
type submitIndex map[uint64]submitEntry

type submitEntry struct{ size, modified, offset int64 }

// indexOf indexes the submitted files. After a read error, it returns a partial index.
func indexOf(ctx context.Context, submit ...unpack.Part) submitIndex {
	index := submitIndex{}
	for e, err := range unpack.Locate(ctx, submit) {
		if err == nil && e.Type != bundle.Dir {
			index[maphash.Bytes(pathSeed, e.Path)] = submitEntry{e.Size, e.Modified, e.Offset}
		}
	}
	return index
}

func (x submitIndex) find(path []byte) (submitEntry, bool) {
	e, ok := x[maphash.Bytes(pathSeed, path)]
	return e, ok
}

// markSubmitted sets Submitted on files whose contents match the submitted version, which the
// baseline cannot detect after touch or in a later attempt. It sets Replaces on the other files.
func markSubmitted(ctx context.Context, files iter.Seq2[file, error], submit unpack.Part, read pack.ReadFunc) iter.Seq2[file, error] {
	index := sync.OnceValue(func() submitIndex { return indexOf(ctx, submit) })
	return mapFiles(files, func(f *file) error {
		if f.Type != bundle.File || f.Submitted != 0 {
			return nil
		}
		if old, ok := index().find(f.Path); ok && old.size == f.Size && hasData(ctx, f.Entry, read, submit, old.offset) {
			f.Submitted = old.modified
		} else {
			f.Replaces = old.modified + old.size
		}
		return nil
	})
}

// hasData reports whether e's contents equal the bytes at offset in submit, which must come from
// cachedSubmit.
func hasData(ctx context.Context, e bundle.Entry, read pack.ReadFunc, submit unpack.Part, offset int64) bool {
	var done int64
	for data := submit.Manifest.Data; len(data) > 0 && done < e.Size; data = data[1:] {
		if offset >= data[0].Size {
			offset -= data[0].Size
			continue
		}
		object, err := submit.Source(ctx, data[0])
		if err != nil {
			return false
		}
		n := min(data[0].Size-offset, e.Size-done)
		old, now := make([]byte, n), make([]byte, n)
		_, err = object.(io.ReaderAt).ReadAt(old, offset)
		_ = object.Close()
		if err != nil || read([]bundle.Entry{e}, done, now) != nil || !bytes.Equal(old, now) {
			return false
		}
		done, offset = done+n, 0
	}
	return done == e.Size
}

// hasEdited reports whether e, a file from an earlier submission, differs in this submission.
func (x submitIndex) hasEdited(e bundle.Entry) bool {
	now, ok := x.find(e.Path)
	return ok && (now.size != e.Size || now.modified != e.Submitted)
}

// hasSourceOf reports whether result e can replace a submitted file without losing an edit: either
// the job started from that version, or the submitted file is a downloaded copy of e.
func (x submitIndex) hasSourceOf(e bundle.Entry) bool {
	now, ok := x.find(e.Path)
	same := now.size == e.Size && (now.modified == e.Submitted || now.modified == e.Modified)
	return ok && now.modified != 0 && (same || now.modified+now.size == e.Replaces)
}
