package workdir

import (
	"bytes"
	"context"
	"hash/maphash"
	"io"
	"iter"
	"os"
	"sync"

	"rcd/internal/bundle"
	"rcd/internal/bundle/pack"
	"rcd/internal/bundle/unpack"
)

// After chmod, touch or ln, a file of the submit is a result, so that the next attempt finds it as it was left.
// But it has no work in it, and must not hide an edit in a later submit. So it has bundle.Entry.Submitted.

// cachedSubmit returns as much of the bundle of a directory as the cache has.
func (d *Dirs) cachedSubmit(dir string) unpack.Part {
	o := readOrigin(dir)
	id, err := bundle.ParseSum(o.Bundle)
	if err != nil {
		return unpack.Part{}
	}
	key := cacheKey(o.Cluster, o.Owner, id)
	object, _ := d.cache.Get(key, id)            // what is missing cannot be decoded,
	manifest, _ := bundle.DecodeManifest(object) // and then has no entries
	return unpack.Part{Manifest: manifest, Source: func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		path, err := d.cache.Path(key, ref.Sum)
		if err != nil {
			return nil, err
		}
		return os.Open(path)
	}}
}

// submitIndex has the files and links of a submit, by the hash of their path.
type submitIndex map[uint64]submitEntry

type submitEntry struct{ size, modified, offset int64 }

// indexOf returns the entries as far as they can be read.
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

// markSubmitted sets Submitted where the baseline cannot: after touch, and in a later attempt. It also sets Replaces.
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

// hasData reports whether a file has the bytes at an offset in the data of cachedSubmit.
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

// hasEdited reports whether a result is a file of an earlier submit of which this one has another version.
func (x submitIndex) hasEdited(e bundle.Entry) bool {
	now, ok := x.find(e.Path)
	return ok && (now.size != e.Size || now.modified != e.Submitted)
}

// hasSourceOf reports whether a result hides a file of the submit without a loss: the job has started from that
// version, or it is a fetched copy of the result.
func (x submitIndex) hasSourceOf(e bundle.Entry) bool {
	now, ok := x.find(e.Path)
	same := now.size == e.Size && (now.modified == e.Submitted || now.modified == e.Modified)
	return ok && now.modified != 0 && (same || now.modified+now.size == e.Replaces)
}
