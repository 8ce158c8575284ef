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

	"rcd/internal/bundle"
)

// maxReaders limits the goroutines of Listing.Hash, and so its buffers and its share of a host that runs jobs.
const maxReaders = 8

// ReadFunc fills buf with the contents of files, one after the other, from an offset in the first. It is called
// concurrently. Its error wraps ErrChanged if a file is missing or too short.
type ReadFunc func(files []bundle.Entry, offset int64, buf []byte) error

// Listing is a sequence of entries as a bundle, for a process that must stay small. Unlike a Snapshot, it keeps
// only its lists, compressed. It has no index either, because a program can change a mapped file without
// changing its times.
type Listing struct {
	Files, Bytes int64 // Files includes links

	read   ReadFunc
	lists  []packedList
	pieces []span

	mu      sync.Mutex // guards the last list that was decoded
	current int
	decoded []bundle.Entry
}

// packedList is a list.
type packedList struct {
	bundle.Ref
	end      int // the number of the entry after its last
	deflated []byte
}

// span is an object with data: the small files among some entries, or a part of one large file.
type span struct {
	from, to     int // numbers of entries
	offset, size int64
}

// List divides entries into objects, without reading a file. The error is that of entries, or wraps ErrTooLarge if
// the files have more than maxBytes; 0: no limit.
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

// listWriter returns a function that appends a list.
func (l *Listing) listWriter() func([]bundle.Entry, int64) {
	var deflater *flate.Writer // large, and most jobs that are preempted have no results
	var deflated bytes.Buffer
	end := 0
	return func(entries []bundle.Entry, _ int64) {
		if deflater == nil {
			deflater, _ = flate.NewWriter(nil, flate.BestSpeed) // the level is valid
		}
		object := bundle.EncodeList(entries)
		deflated.Reset()
		deflater.Reset(&deflated)
		_, _ = deflater.Write(object) // a buffer has no errors
		_ = deflater.Close()
		end += len(entries)
		l.lists = append(l.lists, packedList{bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}, end, slices.Clone(deflated.Bytes())})
	}
}

// cutter is split for a stream. It ends a group before the item with the lowest rank within the limit. An item
// with a lower rank than all near it begins a group wherever the one before began, so an edit moves few cuts.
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

// object returns an object by its position in the manifest: lists, then data. It uses buf if that has room.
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

// Unhashed returns the listing as a manifest and its objects, for a copy on this host. The names of its objects
// are only their positions, so it reads each file once and has no limit.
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

// manifest returns a manifest without the sums of data.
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

// Hashed is a Listing whose objects have their names.
type Hashed struct {
	*Listing
	Manifest []byte
	ID       bundle.Sum

	positions map[bundle.Sum]int
}

// Hash reads all files. Each edit after it has begun to read one changes the times of that. The error is that of
// ctx or of the ReadFunc, or wraps ErrTooLarge.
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

// Object returns a list or data, which it reads again. The error wraps ErrChanged if the files differ now. It is
// safe for concurrent use.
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
