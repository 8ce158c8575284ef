package spool

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
)

// ErrNothingYet means that the Writer has not written more data yet, as far as the disk shows.
var ErrNothingYet = errors.New("nothing in the spool yet")

// readAhead is the number of bytes that a Reader reads at a time. A complete record fits into it.
const readAhead = 256 << 10

// firstRead replaces readAhead until a read is this large, because most outputs are short.
const firstRead = 4 << 10

// Record is a part of the output, or a gap.
type Record struct {
	Offset int64
	Stream Stream
	MS     int64  // when the data was written, in Unix ms; 0 if it is not known
	Data   []byte // empty for a gap; valid until the next call
	Gap    *Gap   // nil for data
}

// End returns the offset after the record.
func (r Record) End() int64 {
	if r.Gap != nil {
		return r.Gap.To
	}
	return r.Offset + int64(len(r.Data))
}

// Reader reads a spool from an offset. It may read while a Writer in any process appends, and after
// that process has ended. It is not safe for concurrent use.
type Reader struct {
	dir    string
	offset int64
	final  int64 // length of the output if known, or -1
	cur    *cursor
	memory memoryReader
}

// cursor reads the records of one segment in sequence.
type cursor struct {
	file   *os.File
	start  int64
	base   int64  // see fitsBase
	offset int64  // offset of the record at pos
	pos    int64  // position in the file of the unread part of buf
	buf    []byte // unread
	room   []byte
}

// HasGaps reports whether output after an offset is missing in a spool.
func HasGaps(dir string, from int64) bool {
	gaps, err := readGaps(dir)
	return err != nil || slices.ContainsFunc(gaps, func(g Gap) bool { return g.To > from })
}

// Open returns a Reader at an offset, which may be beyond the current output. The directory must
// exist, but needs no segment yet.
func Open(dir string, offset int64) (*Reader, error) {
	if offset < 0 {
		return nil, fmt.Errorf("open spool: offset %d", offset)
	}
	if info, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("open spool: %w", err)
	} else if !info.IsDir() {
		return nil, fmt.Errorf("open spool: %q is not a directory", dir)
	}
	return &Reader{dir: dir, offset: offset, final: -1}, nil
}

// Offset returns the offset of the next record.
func (r *Reader) Offset() int64 { return r.offset }

// Finish sets the final length of the output, after the Writer has ended. From then on, missing
// data is a Gap, and the end is io.EOF.
func (r *Reader) Finish(length int64) { r.final = length }

// Close ends the Reader.
func (r *Reader) Close() error {
	r.leave()
	r.memory.close()
	return nil
}

// Next returns the record at the current offset and advances: data of one stream, or a Gap, without
// the part before the offset. It returns ErrNothingYet if the Writer has not written this offset
// yet, and io.EOF at the length set by Finish; then the offset does not change. Other errors come
// from the disk and may be temporary.
func (r *Reader) Next() (Record, error) {
	if r.final >= 0 && r.offset >= r.final {
		return Record{}, io.EOF
	}
	r.memory.connect()
	if r.memory.recent {
		return r.nextWithRecent()
	}
	if r.memory.file != nil {
		rec, err := r.memory.read(r.offset)
		if err == nil {
			r.offset = rec.End()
		}
		if !errors.Is(err, ErrNothingYet) || r.final < 0 { // the disk has more only after the end
			return rec, err
		}
	}
	return r.nextOnDisk()
}

// nextWithRecent is Next for an output with a Recent, which fills the gaps of the disk.
func (r *Reader) nextWithRecent() (Record, error) {
	offset := r.offset
	stored, storedErr := r.nextOnDisk()
	isMissing := stored.Gap != nil || errors.Is(storedErr, ErrNothingYet)
	if !isMissing {
		return stored, storedErr
	}
	rec, err := r.memory.read(offset)
	if err != nil {
		return stored, storedErr
	}
	switch {
	case rec.Gap == nil:
	case stored.Gap != nil:
		rec.Gap.To, rec.Gap.Cause = min(rec.Gap.To, stored.Gap.To), stored.Gap.Cause
	default: // a full disk cannot record its gaps
		rec.Gap.Cause = CauseFull
	}
	r.offset = rec.End()
	return rec, nil
}

func (r *Reader) nextOnDisk() (Record, error) {
	rec, err := r.read()
	if err == nil {
		return rec, nil
	}
	if !errors.Is(err, ErrNothingYet) {
		return Record{}, err
	}
	// The current segment does not contain the offset. Read this segment again after the search for
	// a later one, because the Writer may have appended to it and started others meanwhile.
	next, err := r.segmentAfter(r.offset)
	if err != nil {
		return Record{}, err
	}
	rec, err = r.read()
	if err == nil || !errors.Is(err, ErrNothingYet) {
		return rec, err
	}
	return r.missing(next)
}

// missing handles an offset that no segment contains. next is the start of a later segment, or -1.
func (r *Reader) missing(next int64) (Record, error) {
	gaps, err := readGaps(r.dir)
	if err != nil && !errors.Is(err, errFormat) {
		return Record{}, err
	}
	i := slices.IndexFunc(gaps, func(g Gap) bool { return g.From <= r.offset && r.offset < g.To })
	to, cause := int64(-1), ""
	switch {
	case i >= 0:
		to, cause = gaps[i].To, gaps[i].Cause
	case next >= 0:
		to, cause = next, CauseCorrupt
	case r.final >= 0:
		to, cause = r.final, CauseLost
	default:
		return Record{}, ErrNothingYet
	}
	// Do not skip a segment inside the range, nor a recorded gap after an unrecorded one, which has
	// its own cause.
	if next >= 0 {
		to = min(to, next)
	}
	if r.final >= 0 {
		to = min(to, r.final)
	}
	for _, g := range gaps {
		if i < 0 && g.From > r.offset {
			to = min(to, g.From)
		}
	}
	rec := Record{Offset: r.offset, Gap: &Gap{From: r.offset, To: to, Cause: cause}}
	r.offset = to
	r.leave() // the next offset is in another segment
	return rec, nil
}

// read returns the record at the current offset if a segment contains it.
func (r *Reader) read() (Record, error) {
	for {
		if r.cur != nil {
			rec, err := r.cur.next(r.offset)
			if err == nil {
				r.offset = rec.End()
				return rec, nil
			}
			if !errors.Is(err, errTorn) {
				return Record{}, err
			}
		}
		moved, err := r.enter()
		if err != nil {
			return Record{}, err
		}
		if !moved {
			return Record{}, ErrNothingYet
		}
	}
}

// enter opens the segment that may contain the current offset. It returns false if that is the open
// one.
func (r *Reader) enter() (bool, error) {
	start := r.offset // after sequential reads, the next segment has exactly this name
	if _, err := os.Lstat(filepath.Join(r.dir, segmentName(start))); errors.Is(err, os.ErrNotExist) {
		if r.cur != nil && !r.memory.recent { // reads from a Recent can pass the start of a segment
			return false, nil
		}
		starts, err := segmentStarts(r.dir)
		if err != nil {
			return false, err
		}
		i, found := slices.BinarySearch(starts, r.offset)
		if !found {
			i--
		}
		if i < 0 {
			return false, nil
		}
		start = starts[i]
	} else if err != nil {
		return false, fmt.Errorf("read spool: %w", err)
	}
	file, err := os.Open(filepath.Join(r.dir, segmentName(start)))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil // dropped meanwhile; the gap is recorded
	}
	if err != nil {
		return false, fmt.Errorf("read spool: %w", err)
	}
	if r.cur != nil && r.cur.start == start && sameFile(r.cur.file, file) {
		_ = file.Close()
		return false, nil
	}
	header := make([]byte, segmentHeaderSize)
	if _, err := file.ReadAt(header, 0); err != nil {
		_ = file.Close()
		if errors.Is(err, io.EOF) {
			return false, nil // incomplete after a power failure
		}
		return false, fmt.Errorf("read spool: %w", err)
	}
	at, base, _, err := decodeSegmentHeader(header)
	if err != nil || at != start {
		_ = file.Close()
		return false, nil // unreadable; its content becomes a gap
	}
	next := &cursor{file: file, start: start, base: base, offset: start, pos: segmentHeaderSize}
	if r.cur != nil {
		next.room = r.cur.room
	}
	r.leave()
	r.cur = next
	return true, nil
}

func (r *Reader) leave() {
	if r.cur != nil {
		_ = r.cur.file.Close()
		r.cur = nil
	}
}

// segmentAfter returns the start of the first segment after offset, or -1.
func (r *Reader) segmentAfter(offset int64) (int64, error) {
	starts, err := segmentStarts(r.dir)
	if err != nil {
		return -1, err
	}
	if i, _ := slices.BinarySearch(starts, offset+1); i < len(starts) {
		return starts[i], nil
	}
	return -1, nil
}

// next returns the record that contains offset and skips earlier ones. It returns errTorn if the
// segment does not contain the offset, or not yet.
func (c *cursor) next(offset int64) (Record, error) {
	for {
		record, size, short, err := decodeRecord(c.buf, c.offset, c.base)
		if short {
			more, ferr := c.fill()
			if ferr != nil {
				return Record{}, ferr
			}
			if more {
				continue
			}
		}
		if err != nil {
			// The data may be an incomplete record that the Writer is completing or removing: read
			// it again next time.
			c.buf = nil
			return Record{}, err
		}
		c.buf = c.buf[size:]
		c.pos += int64(size)
		c.offset = record.End()
		if c.offset <= offset {
			continue
		}
		if record.Offset < offset {
			record.Data = record.Data[offset-record.Offset:]
			record.Offset = offset
		}
		return record, nil
	}
}

// fill reads more data after the unread part. It returns false if there is none.
func (c *cursor) fill() (bool, error) {
	if c.room == nil {
		c.room = make([]byte, firstRead)
	}
	have := copy(c.room, c.buf)
	n, err := c.file.ReadAt(c.room[have:], c.pos+int64(have))
	c.buf = c.room[:have+n]
	if len(c.buf) == len(c.room) && len(c.room) < readAhead {
		c.room = make([]byte, readAhead)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read spool: %w", err)
	}
	return n > 0, nil
}

func sameFile(a, b *os.File) bool {
	x, err := a.Stat()
	if err != nil {
		return false
	}
	y, err := b.Stat()
	return err == nil && os.SameFile(x, y)
}
