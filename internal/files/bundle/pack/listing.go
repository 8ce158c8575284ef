package pack

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"runtime"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/files/bundle"
)

// maxReaders limits the concurrency of Listing.Hash, which competes with jobs for memory and CPU.
const maxReaders = 8

// ReadFunc fills buf with the concatenated contents of files, starting at offset in the first file.
// It is called concurrently. Its error wraps ErrChanged if a file is missing or too short.
type ReadFunc func(files []bundle.Entry, offset int64, buf []byte) error

// Listing builds a bundle from a stream of entries using little memory. Unlike a Snapshot, it holds
// only compressed file lists. It does not cache checksums in an index, because a job can modify a
// memory-mapped file without updating its timestamps.
type Listing struct {
	Files, Bytes int64 // Files includes links

	read   ReadFunc
	lists  []packedList
	pieces []span

	mu      sync.Mutex // guards current and decoded, which cache one decoded list
	current int
	decoded []bundle.Entry
}

// packedList is a compressed list object.
type packedList struct {
	bundle.Ref
	end      int // index in the whole listing of the first entry after this list
	deflated []byte
}

// span describes one data object: the small files in a range of entries, or a chunk of one large
// file.
type span struct {
	from, to     int // half-open range of entry indexes
	offset, size int64
}

// List divides entries into objects without reading any files. It returns the first error from
// entries, or wraps ErrTooLarge if the files exceed maxBytes. A maxBytes of 0 means no limit.
func List(entries iter.Seq2[bundle.Entry, error], read ReadFunc, maxBytes int64) (*Listing, error) {
	l := &Listing{read: read, current: -1}
	lists := cutter[bundle.Entry]{limit: maxList, emit: l.listWriter()}
	small := cutter[int]{limit: maxShared, emit: func(numbers []int, size int64) {
		l.pieces = append(l.pieces, span{from: numbers[0], to: numbers[len(numbers)-1] + 1, size: size})
	}}
	number := 0
	for e, err := range entries {
		if err != nil {
			return nil, err
		}
		if e.Type != bundle.Dir {
			l.Files++
		}
		l.Bytes += e.Size
		overLimit := maxBytes > 0 && l.Bytes > maxBytes
		if e.Size > bundle.MaxFile || overLimit {
			return nil, fmt.Errorf("the files are %w: they have at least %d bytes", ErrTooLarge, l.Bytes)
		}
		pathRank := rank(string(e.Path))
		lists.add(e, pathRank, int64(len(e.Path)+len(e.Target)+entryBytes))
		if e.Size >= largeFile {
			small.flush()
			for offset := int64(0); offset < e.Size; offset += bundle.MaxObject {
				l.pieces = append(l.pieces, span{number, number + 1, offset, min(bundle.MaxObject, e.Size-offset)})
			}
		} else if e.Size > 0 {
			small.add(number, pathRank, e.Size)
		}
		number++
	}
	lists.flush()
	small.flush()
	return l, nil
}

// listWriter returns a function that encodes and compresses entries, and appends them to l.lists.
func (l *Listing) listWriter() func([]bundle.Entry, int64) {
	// Allocate the compressor lazily: it is large, and most preempted jobs have no results.
	var deflater *flate.Writer
	var deflated bytes.Buffer
	end := 0
	return func(entries []bundle.Entry, _ int64) {
		if deflater == nil {
			deflater, _ = flate.NewWriter(nil, flate.BestSpeed) // the level is valid
		}
		object := bundle.EncodeList(entries)
		deflated.Reset()
		deflater.Reset(&deflated)
		_, _ = deflater.Write(object) // writing to a buffer cannot fail
		_ = deflater.Close()
		end += len(entries)
		l.lists = append(l.lists, packedList{bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}, end, slices.Clone(deflated.Bytes())})
	}
}

// cutter is the streaming counterpart of split. When the buffered items exceed limit, it cuts
// before the item with the lowest rank. An item that ranks below all its neighbors starts a group
// regardless of where the previous group started, so an edit moves few boundaries.
type cutter[T any] struct {
	limit int64
	emit  func(group []T, size int64) // must not keep the slice

	items []T
	ranks []uint64
	sizes []int64
	size  int64
}

func (c *cutter[T]) add(item T, rank uint64, size int64) {
	c.items, c.ranks, c.sizes = append(c.items, item), append(c.ranks, rank), append(c.sizes, size)
	for c.size += size; c.size > c.limit && len(c.items) > 1; {
		c.cut(1 + slices.Index(c.ranks[1:], slices.Min(c.ranks[1:])))
	}
}

func (c *cutter[T]) flush() {
	if len(c.items) > 0 {
		c.cut(len(c.items))
	}
}

// cut emits the first n items.
func (c *cutter[T]) cut(n int) {
	var size int64
	for _, each := range c.sizes[:n] {
		size += each
	}
	c.emit(c.items[:n], size)
	c.items, c.ranks, c.sizes = slices.Delete(c.items, 0, n), slices.Delete(c.ranks, 0, n), slices.Delete(c.sizes, 0, n)
	c.size -= size
}

// IsEmpty reports whether the listing has no entry, not even a directory.
func (l *Listing) IsEmpty() bool { return len(l.lists) == 0 }

// object returns the object at a manifest position, counting lists first and then data. It reuses
// buf if buf is large enough.
func (l *Listing) object(position int, buf []byte) ([]byte, error) {
	if position < len(l.lists) {
		list := &l.lists[position]
		buf = slices.Grow(buf[:0], int(list.Size))[:list.Size]
		_, err := io.ReadFull(flate.NewReader(bytes.NewReader(list.deflated)), buf)
		return buf, err
	}
	piece := l.pieces[position-len(l.lists)]
	files, err := l.filesOf(piece)
	if err != nil {
		return nil, err
	}
	buf = slices.Grow(buf[:0], int(piece.size))[:piece.size]
	return buf, l.read(files, piece.offset, buf)
}

// filesOf returns the entries whose contents are in a piece.
func (l *Listing) filesOf(piece span) (files []bundle.Entry, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number := piece.from; number < piece.to; number++ {
		i := sort.Search(len(l.lists), func(i int) bool { return l.lists[i].end > number })
		if i != l.current {
			object, err := l.object(i, nil)
			if err != nil {
				return nil, err
			}
			decoded, err := bundle.DecodeList(object)
			if err != nil {
				return nil, err
			}
			l.current, l.decoded = i, decoded
		}
		if e := l.decoded[len(l.decoded)-(l.lists[i].end-number)]; e.Size > 0 {
			files = append(files, e)
		}
	}
	return files, nil
}

// Unhashed returns a manifest and a function that opens its objects, for copying files within this
// host. Objects are identified by position instead of checksum, so each file is read only once and
// bundle.MaxObjects does not apply.
func (l *Listing) Unhashed() (bundle.Manifest, func(context.Context, bundle.Ref) (io.ReadCloser, error)) {
	m := l.manifest()
	for position := range len(m.Lists) + len(m.Data) {
		binary.LittleEndian.PutUint64(refAt(m, position).Sum[:], uint64(position))
	}
	return m, func(_ context.Context, ref bundle.Ref) (io.ReadCloser, error) {
		object, err := l.object(int(binary.LittleEndian.Uint64(ref.Sum[:])), nil)
		return io.NopCloser(bytes.NewReader(object)), err
	}
}

// manifest returns a manifest in which the data checksums are still zero.
func (l *Listing) manifest() bundle.Manifest {
	m := bundle.Manifest{Lists: make([]bundle.Ref, len(l.lists)), Data: make([]bundle.Ref, len(l.pieces))}
	for i := range l.lists {
		m.Lists[i] = l.lists[i].Ref
	}
	for i := range l.pieces {
		m.Data[i].Size = l.pieces[i].size
	}
	return m
}

func refAt(m bundle.Manifest, position int) *bundle.Ref {
	if position < len(m.Lists) {
		return &m.Lists[position]
	}
	return &m.Data[position-len(m.Lists)]
}

// Hashed is a Listing whose object checksums have been computed.
type Hashed struct {
	*Listing
	Manifest []byte
	ID       bundle.Sum

	positions map[bundle.Sum]int
}

// Hash reads all files and computes their object checksums. It first waits one file system clock
// tick, so that a write during or after the read changes the file's timestamps. Errors come from
// ctx or the ReadFunc, or wrap ErrTooLarge.
func (l *Listing) Hash(ctx context.Context) (*Hashed, error) {
	if n := len(l.lists) + len(l.pieces); n > bundle.MaxObjects {
		return nil, fmt.Errorf("the files are %w: they need %d objects, and the limit is %d", ErrTooLarge, n, bundle.MaxObjects)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if len(l.pieces) > 0 {
		time.Sleep(tick)
	}
	m := l.manifest()
	var next atomic.Int64
	var readers sync.WaitGroup
	for range min(maxReaders, runtime.GOMAXPROCS(0), len(l.pieces)) {
		readers.Go(func() {
			var object []byte
			for i := int(next.Add(1)) - 1; i < len(l.pieces) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				var err error
				if object, err = l.object(len(l.lists)+i, object); err != nil {
					fail(err)
				}
				m.Data[i].Sum = bundle.SumOf(object)
			}
		})
	}
	readers.Wait()
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	h := &Hashed{Listing: l, Manifest: m.Encode(), positions: map[bundle.Sum]int{}}
	h.ID = bundle.SumOf(h.Manifest)
	for position := range len(m.Lists) + len(m.Data) {
		h.positions[refAt(m, position).Sum] = position
	}
	return h, nil
}

// Object returns a list or data object, rereading data from the files. The error wraps ErrChanged
// if the files have changed since Hash. It is safe for concurrent use.
func (h *Hashed) Object(sum bundle.Sum) ([]byte, error) {
	position, ok := h.positions[sum]
	if !ok {
		return nil, fmt.Errorf("bundle %s has no object %s", h.ID, sum)
	}
	object, err := h.object(position, nil)
	if err != nil || bundle.SumOf(object) == sum {
		return object, err
	}
	files, err := h.filesOf(h.pieces[position-len(h.lists)])
	if err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("%q or a file after it %w", files[0].Path, ErrChanged)
}
