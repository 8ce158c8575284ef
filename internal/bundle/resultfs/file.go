package resultfs

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"

	"rcd/internal/bundle"
)

// readAhead is the number of objects that a file fetches concurrently, to hide latency.
const readAhead = 8

// part provides the concatenated file contents of one results bundle.
type part struct {
	fetch func(ctx context.Context, sum string) ([]byte, error)
	data  []bundle.Ref
	ends  []int64 // the end offset of each object
	// last caches the most recently read object, because small files share objects. It can be nil.
	last *request
}

// request is the download of one object. object and err are valid once done is closed.
type request struct {
	index  int
	done   chan struct{}
	object []byte
	err    error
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

// file is an open file.
type file struct {
	*io.SectionReader
	info info
	part *part
	end  int64 // the file's end offset within the part

	ctx     context.Context
	cancel  context.CancelFunc
	work    sync.WaitGroup
	pending []*request // read-ahead requests for consecutive objects
}

func (p *part) open(ctx context.Context, about info, offset int64) *file {
	f := &file{info: about, part: p, end: offset + about.Size()}
	f.ctx, f.cancel = context.WithCancel(ctx)
	f.SectionReader = io.NewSectionReader(contents{f}, offset, about.Size())
	return f
}

func (f *file) Stat() (fs.FileInfo, error) { return f.info, nil }

func (f *file) Close() error {
	f.cancel()
	f.work.Wait()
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

// object returns the part's object at index, and starts prefetching the file's next objects.
func (f *file) object(index int) ([]byte, error) {
	p := f.part
	if p.last != nil && p.last.index == index {
		return p.last.object, nil
	}
	if len(f.pending) > 0 && f.pending[0].index != index { // after a seek
		f.pending = nil
	}
	final := min(index+readAhead-1, p.indexOf(f.end-1), len(p.data)-1)
	for i := index + len(f.pending); i <= final; i++ {
		r := &request{index: i, done: make(chan struct{})}
		f.pending = append(f.pending, r)
		f.work.Go(func() {
			defer close(r.done)
			r.object, r.err = p.fetch(f.ctx, p.data[i].Sum.String())
		})
	}
	r := f.pending[0]
	f.pending = f.pending[1:]
	<-r.done
	switch {
	case r.err != nil:
		return nil, r.err
	case int64(len(r.object)) != p.data[index].Size:
		return nil, fmt.Errorf("%w: object %s has another size than in the manifest", bundle.ErrInvalid, p.data[index].Sum)
	}
	p.last = r
	return r.object, nil
}
