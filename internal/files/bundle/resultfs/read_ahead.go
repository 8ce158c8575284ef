package resultfs

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"rcd/internal/files/bundle"
)

const (
	// readAhead is the number of objects that a reader fetches concurrently, to hide latency. The
	// client must keep at least as many idle connections.
	readAhead = 8
	// If an object takes slowObject or longer, read-ahead stops at the end of the current file. On so
	// slow a link, later files would take bandwidth from this one, and the copy could time out.
	slowObject = 5 * time.Second
)

// ReadAhead is like WithContext, for a reader that opens the wanted files in the order of List. It
// prefetches across files, but never an object that no wanted file uses. Other files can still be
// read. The caller must call stop after the last read: it cancels the remaining requests and waits
// for them.
func (r *Results) ReadAhead(ctx context.Context, wanted func(name string) bool) (view *Results, stop func()) {
	s := &sequence{positions: map[string]int{}}
	for _, p := range r.parts {
		s.queues = append(s.queues, newQueue(ctx, p))
	}
	for _, e := range r.entries {
		if e.Type == bundle.File && e.Size > 0 && wanted(string(e.Path)) {
			position := len(s.positions)
			s.positions[string(e.Path)] = position
			s.queues[e.Part].add(e.Offset, e.Size)
		}
	}
	view = r.WithContext(ctx)
	view.sequence = s
	return view, func() {
		for _, q := range s.queues {
			q.stop()
		}
	}
}

// sequence tracks the reader's position among the files that the caller of ReadAhead wants.
type sequence struct {
	queues    []*queue       // one for each part
	positions map[string]int // each wanted file's position, by path; omits empty files
	next      int            // the position of the file that should be opened next
}

// open opens a file of a part. It returns false if the file is not wanted.
func (s *sequence) open(part int, about info, offset int64) (*file, bool) {
	position, ok := s.positions[string(about.entry.Path)]
	if !ok {
		return nil, false
	}
	f := s.queues[part].open(about, offset)
	f.shared = true
	f.inSequence = position == s.next
	s.next = position + 1
	return f, true
}

// request is the download of one object. The fields after done are valid once it is closed.
type request struct {
	index  int
	done   chan struct{}
	object []byte
	took   time.Duration
	err    error
}

// queue downloads the objects of one part for one reader, and owns the goroutines that do so.
type queue struct {
	part    *part
	plan    []int      // the indexes of the objects that the reader wants, ascending
	pending []*request // started but not yet read; they match consecutive elements of plan
	fast    bool       // the last object arrived within slowObject

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
}

func newQueue(ctx context.Context, p *part) *queue {
	q := &queue{part: p}
	q.ctx, q.cancel = context.WithCancel(ctx)
	return q
}

// add extends the plan with the objects that hold size bytes at offset in the part's data.
func (q *queue) add(offset, size int64) {
	final := min(q.part.indexOf(offset+size-1), len(q.part.data)-1)
	for index := q.part.indexOf(offset); index <= final; index++ {
		if at, found := slices.BinarySearch(q.plan, index); !found {
			q.plan = slices.Insert(q.plan, at, index)
		}
	}
}

// open returns a file that reads through q. Its range must have been passed to add.
func (q *queue) open(about info, offset int64) *file {
	f := &file{info: about, part: q.part, end: offset + about.Size(), queue: q}
	f.SectionReader = io.NewSectionReader(contents{f}, offset, about.Size())
	return f
}

// stop cancels all requests and waits for them.
func (q *queue) stop() {
	q.cancel()
	q.work.Wait()
}

// await returns the finished request for the object at index, which must be in the plan. It also
// requests the next objects of the plan, up to the index final.
func (q *queue) await(index, final int) *request {
	skipped := slices.IndexFunc(q.pending, func(r *request) bool { return r.index == index })
	if skipped < 0 {
		skipped = len(q.pending)
	}
	q.pending = slices.Delete(q.pending, 0, skipped)
	prefetched := len(q.pending) > 0
	at, _ := slices.BinarySearch(q.plan, index)
	for _, next := range q.plan[at+len(q.pending):] {
		if len(q.pending) == readAhead || next > final {
			break
		}
		q.pending = append(q.pending, q.start(next))
	}
	r := q.pending[0]
	q.pending = slices.Delete(q.pending, 0, 1)
	<-r.done
	q.fast = r.err == nil && r.took < slowObject
	ranAlone := !prefetched && len(q.pending) == 0
	if r.err != nil && !ranAlone && q.ctx.Err() == nil {
		return q.retryAlone(index)
	}
	return r
}

// retryAlone requests an object again after the pending requests have ended. Reading ahead must not
// fail a download: parallel requests can fill a slow link so that one of them cannot connect, and
// an early request can fail in an outage that is over when its object is needed.
func (q *queue) retryAlone(index int) *request {
	for _, other := range q.pending {
		<-other.done
	}
	r := q.start(index)
	<-r.done
	return r
}

func (q *queue) start(index int) *request {
	r := &request{index: index, done: make(chan struct{})}
	q.work.Go(func() {
		defer close(r.done)
		ref, begun := q.part.data[index], time.Now()
		r.object, r.err = q.part.fetch(q.ctx, ref.Sum.String())
		r.took = time.Since(begun)
		if r.err == nil && int64(len(r.object)) != ref.Size {
			r.err = fmt.Errorf("%w: object %s has another size than in the manifest", bundle.ErrInvalid, ref.Sum)
		}
	})
	return r
}
