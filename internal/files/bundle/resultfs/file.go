package resultfs

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"rcd/internal/files/bundle"
)

// part provides the concatenated file contents of one results bundle.
type part struct {
	bundle string // its ID; empty for OpenServed
	fetch  func(ctx context.Context, sum string) ([]byte, error)
	data   []bundle.Ref
	ends   []int64 // the end offset of each object
	// last caches the most recently read object, because small files share objects. It can be nil.
	last *request
}

func newPart(data []bundle.Ref, fetch func(context.Context, string) ([]byte, error)) *part {
	p := &part{fetch: fetch, data: data}
	var end int64
	for _, ref := range data {
		end += ref.Size
		p.ends = append(p.ends, end)
	}
	return p
}

// indexOf returns the index of the object that contains offset, or len(p.data) if there is none.
func (p *part) indexOf(offset int64) int {
	i, _ := slices.BinarySearch(p.ends, offset+1)
	return i
}

// Extent is the range [From, Until) of a data object.
type Extent struct {
	Bundle      string
	Object      bundle.Ref
	From, Until int64
}

// Extents returns where the contents of a regular file are, in order, for a caller that downloads the
// objects itself. It returns nothing for any other name, and too little if the bundle is invalid.
// Unlike a read, it is safe for concurrent use.
func (r *Results) Extents(name string) (extents []Extent) {
	e, err := r.find("open", name, false)
	if err != nil || e.Type != bundle.File {
		return nil
	}
	for done := int64(0); done < e.Size; {
		at := r.placeOf(e.Part, e.Offset+done)
		n := min(e.Size-done, at.object.Size-at.inObject)
		if n == 0 {
			break
		}
		extents = append(extents, Extent{at.part.bundle, at.object, at.inObject, at.inObject + n})
		done += n
	}
	return extents
}

// file is an open file.
type file struct {
	*io.SectionReader
	info info
	part *part
	end  int64 // the file's end offset within the part

	queue *queue
	// shared is set if queue belongs to Results.ReadAhead, and so outlives the file.
	shared bool
	// inSequence is set if the reader opened this file in the expected order, without skipping the
	// previous one. The reader is then likely to read the next file too.
	inSequence bool
}

// open returns a file that fetches only its own objects.
func (p *part) open(ctx context.Context, about info, offset int64) *file {
	q := newQueue(ctx, p)
	q.add(offset, about.Size())
	return q.open(about, offset)
}

func (f *file) Stat() (fs.FileInfo, error) { return f.info, nil }

func (f *file) Close() error {
	if !f.shared {
		f.queue.stop()
	}
	return nil
}

// contents is an io.ReaderAt whose offsets are relative to the part, not the file.
type contents struct{ *file }

func (c contents) ReadAt(buf []byte, offset int64) (n int, err error) {
	for p := c.part; n < len(buf); {
		at := offset + int64(n)
		i := p.indexOf(at)
		if i == len(p.data) {
			return n, fmt.Errorf("%w: it has less data than its files", bundle.ErrInvalid)
		}
		object, err := c.object(i)
		if err != nil {
			return n, err
		}
		n += copy(buf[n:], object[p.data[i].Size-(p.ends[i]-at):])
	}
	return n, nil
}

// object returns the part's object at index, and starts prefetching the next objects.
func (f *file) object(index int) ([]byte, error) {
	p := f.part
	if p.last != nil && p.last.index == index {
		return p.last.object, nil
	}
	final := p.indexOf(f.end - 1)
	if f.inSequence && f.queue.fast {
		final = len(p.data)
	}
	r := f.queue.await(index, final)
	if r.err != nil {
		return nil, r.err
	}
	p.last = r
	return r.object, nil
}
