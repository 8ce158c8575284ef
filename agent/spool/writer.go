package spool

import (
	"crypto/sha256"
	"encoding"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/disk/room"
)

// Limits of a spool, in bytes on disk, including record headers.
const (
	// DefaultBound is the limit for the output of a job.
	DefaultBound = 1 << 30
	// MinBound is the smallest limit, which allows a few segments.
	MinBound = 256 << 10

	// maxSegment is the size of a segment in a large spool, and so the amount that is dropped at a
	// time.
	maxSegment = 8 << 20
	// retryPause is how long a Writer waits after a failed write before it tries the disk again.
	retryPause = 100 * time.Millisecond
	// gapLimit limits the recorded gaps. A disk that is full repeatedly causes one each time. At
	// the limit, the last gap grows over later data, and Readers still deliver the data inside it.
	gapLimit = 1000
)

// Writer appends to a spool. It is not safe for concurrent use: the order of Append calls is the order of the output.
type Writer struct {
	dir     string
	segment int64 // size at which a segment is full
	disk    disk

	digest hash.Hash // nil: a part of the output was never seen, so the digest is not known
	length int64
	buf    []byte

	kept    kept
	current *openSegment

	gaps      []Gap
	gapsStale bool      // the file of gaps is not up to date
	failedAt  time.Time // zero: the disk works
	failure   error     // of the last failed write
}

// openSegment is the segment that is being written.
type openSegment struct {
	file  segmentFile // nil after Pause, until the next append
	name  string
	start int64
	base  int64 // see fitsBase
	size  int64
}

type segmentFile interface {
	io.WriteCloser
	Truncate(size int64) error
}

// disk allows tests to simulate failing writes.
type disk interface {
	create(path string) (segmentFile, error)
	reopen(path string) (segmentFile, error)
	replace(path string, data []byte) error
	// spare returns how many bytes the output of one job may use before the reserve is reached.
	spare(dir string) int64
}

// Create creates a spool in dir, which is created if missing. bound is the maximum size on disk in
// bytes: 0 for DefaultBound, or at least MinBound. The first quarter stores the start of the
// output, the rest its end. It fails if dir contains a spool, because one Writer writes a spool once.
func Create(dir string, bound int64) (*Writer, error) {
	w, err := newWriter(dir, bound)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create spool: %w", err)
	}
	starts, err := segmentStarts(dir)
	if err != nil {
		return nil, err
	}
	if len(starts) > 0 {
		return nil, fmt.Errorf("create spool %q: it exists already", dir)
	}
	return w, nil
}

// newWriter returns a Writer for an empty output.
func newWriter(dir string, bound int64) (*Writer, error) {
	if bound == 0 {
		bound = DefaultBound
	}
	if bound < MinBound {
		return nil, fmt.Errorf("create spool: bound of %d bytes is below %d", bound, MinBound)
	}
	w := &Writer{dir: dir, segment: min(maxSegment, bound/16), disk: realDisk{}, digest: sha256.New()}
	w.kept.headLimit = bound / 4
	w.kept.tailLimit = bound - w.kept.headLimit
	w.kept.floor = math.MaxInt64
	return w, nil
}

// Append appends p to the output, with the current time. Length and digest always include p. An error
// means that p, or an earlier part of the output, is not on disk. Those bytes are a Gap, and a later
// Append tries the disk again after a pause. The Writer does not retain p.
func (w *Writer) Append(stream Stream, p []byte) error {
	stored, err := w.Offer(stream, p)
	if rest := p[stored:]; len(rest) > 0 {
		w.drop(rest)
	}
	return err
}

// drop adds p to the output as a Gap, with the cause of the last failed write.
func (w *Writer) drop(p []byte) {
	cause := CauseWrite
	switch {
	case errors.Is(w.failure, unix.ENOSPC):
		cause = CauseFull
	case errors.Is(w.failure, unix.EDQUOT):
		cause = CauseQuota
	}
	w.miss(w.length, w.length+int64(len(p)), cause)
	w.count(p)
}

// Offer appends as much of p as the disk can store, and returns that number of bytes. The rest has
// no effect, not even a Gap, and the caller may offer it again. The error is why data was not
// stored. After a failure, the disk is tried again after a pause. For order and ownership, see
// Append.
func (w *Writer) Offer(stream Stream, p []byte) (int, error) {
	return w.OfferAt(time.Now().UnixMilli(), stream, p)
}

// OfferAt is Offer for data that was written at another time, in Unix ms; 0 if it is not known.
func (w *Writer) OfferAt(ms int64, stream Stream, p []byte) (int, error) {
	stored := 0
	for part := range slices.Chunk(p, maxPayload) {
		if err := w.store(max(ms, 0), stream, part); err != nil {
			return stored, err
		}
		w.count(part) // after store, because a segment header contains the digest of what precedes it
		stored += len(part)
	}
	return stored, nil
}

// Keep prevents the Writer from dropping data at or after from, which a reader still needs. The
// spool may exceed its limit by that amount. By default, nothing is kept in this way.
func (w *Writer) Keep(from int64) { w.kept.floor = from }

// Length returns the number of appended bytes, including dropped ones.
func (w *Writer) Length() int64 { return w.length }

// Digest returns the SHA-256 of all appended bytes, including dropped ones, in lower-case hex. It
// returns "" after a Skip, and after a Resume that could not determine it.
func (w *Writer) Digest() string {
	if w.digest == nil {
		return ""
	}
	return hex.EncodeToString(w.digest.Sum(nil))
}

// count adds p to the length and the digest.
func (w *Writer) count(p []byte) {
	w.length += int64(len(p))
	if w.digest != nil {
		_, _ = w.digest.Write(p)
	}
}

func (w *Writer) store(ms int64, stream Stream, p []byte) error {
	if !w.failedAt.IsZero() {
		if time.Since(w.failedAt) < retryPause {
			return fmt.Errorf("append to spool %q: waiting for the disk: %w", w.dir, w.failure)
		}
		w.failedAt = time.Time{}
	}
	size := int64(recordHeaderSize + len(p))
	if w.current != nil && (w.full(size) || !fitsBase(w.current.base, ms)) {
		w.closeSegment()
	}
	if w.current == nil {
		if w.gapsStale {
			// Write the gaps before the segment, so that a Reader that sees the gap knows its
			// cause. After an error, the next segment and Sync try again.
			_ = w.writeGaps()
		}
		if err := w.openSegment(ms); err != nil {
			w.failedAt, w.failure = time.Now(), err
			return err
		}
	}
	if w.current.file == nil {
		file, err := w.disk.reopen(w.current.name)
		if err != nil {
			w.failedAt, w.failure = time.Now(), err
			return fmt.Errorf("append to spool: %w", err)
		}
		w.current.file = file
	}
	w.buf = appendRecord(w.buf[:0], w.length, ms-w.current.base, stream, p)
	if _, err := w.current.file.Write(w.buf); err != nil {
		w.failedAt, w.failure = time.Now(), err
		w.cutSegment()
		return fmt.Errorf("append to spool: %w", err)
	}
	w.current.size += size
	w.kept.grow(size)
	return nil
}

// full reports whether a record of that size no longer fits into the current segment.
func (w *Writer) full(size int64) bool {
	if w.current.size+size > w.segment {
		return true
	}
	return w.kept.headIsFull(size)
}

// openSegment starts a segment at the current length, for records of about this time. The file gets its
// name only after its header is complete, because readers search by name.
func (w *Writer) openSegment(ms int64) error {
	// The start of an output, small outputs, and data for which a reader waits may use the reserve.
	if w.length > 0 && w.segment == maxSegment && w.kept.floor == math.MaxInt64 && w.disk.spare(w.dir) < maxSegment {
		return fmt.Errorf("append to spool: the disk of %q is nearly full: %w", w.dir, unix.ENOSPC)
	}
	name := filepath.Join(w.dir, segmentName(w.length))
	file, err := w.disk.create(name + tempSuffix)
	if err != nil {
		return fmt.Errorf("append to spool: %w", err)
	}
	if _, err = file.Write(encodeSegmentHeader(w.length, ms, w.digestState())); err == nil {
		err = os.Rename(name+tempSuffix, name)
	}
	if err != nil {
		_ = file.Close()
		_ = os.Remove(name + tempSuffix)
		return fmt.Errorf("append to spool: %w", err)
	}
	w.current = &openSegment{file: file, name: name, start: w.length, base: ms, size: segmentHeaderSize}
	w.dropOldest(w.kept.begin(w.length, segmentHeaderSize, w.segment))
	return nil
}

// digestState returns the hash state to store in a segment header. It lets the output's digest be
// recovered after a crash.
func (w *Writer) digestState() (state []byte) {
	if known, ok := w.digest.(encoding.BinaryMarshaler); ok {
		state, _ = known.MarshalBinary()
	}
	return state
}

// dropOldest removes segments beyond the limit. It records the gap first, so that no reader finds
// missing data without a cause.
func (w *Writer) dropOldest(drop []span) {
	for _, s := range drop {
		w.miss(s.from, s.to, CauseBound)
	}
	if len(drop) > 0 {
		_ = w.writeGaps()
	}
	for _, s := range drop {
		_ = os.Remove(filepath.Join(w.dir, segmentName(s.from)))
	}
}

func (w *Writer) closeSegment() {
	// Start to write the data to disk without waiting, so that the sync at the end of a large
	// output is short.
	if f, ok := w.current.file.(*os.File); ok {
		_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	}
	w.Pause()
	w.kept.end(w.length)
	w.current = nil
}

// cutSegment removes the data of a failed write from the end of the current segment and closes it.
// A segment without records is deleted.
func (w *Writer) cutSegment() {
	_ = w.current.file.Truncate(w.current.size)
	if w.current.size > segmentHeaderSize {
		w.closeSegment()
		return
	}
	_ = w.current.file.Close()
	_ = os.Remove(w.current.name)
	w.kept.undo()
	w.current = nil
}

// miss records that a range is not on disk.
func (w *Writer) miss(from, to int64, cause string) {
	w.gapsStale = true
	for i := range w.gaps {
		// All dropped segments form one gap, because everything between two of them is missing too.
		if g := &w.gaps[i]; g.Cause == cause && (g.To == from || cause == CauseBound) {
			g.From, g.To = min(g.From, from), max(g.To, to)
			w.swallow(i)
			return
		}
	}
	if len(w.gaps) >= gapLimit {
		w.gaps[len(w.gaps)-1].To = to
		return
	}
	w.gaps = append(w.gaps, Gap{From: from, To: to, Cause: cause})
}

// swallow removes gaps that are now inside of gap i, such as failed writes in a dropped range.
func (w *Writer) swallow(i int) {
	grown := w.gaps[i]
	rest := w.gaps[:0]
	for j, g := range w.gaps {
		if j == i || g.From < grown.From || g.From >= grown.To {
			rest = append(rest, g)
		}
	}
	w.gaps = rest
}

func (w *Writer) writeGaps() error {
	if err := w.disk.replace(filepath.Join(w.dir, gapsName), encodeGaps(w.gaps)); err != nil {
		w.gapsStale = true
		return fmt.Errorf("record gaps: %w", err)
	}
	w.gapsStale = false
	return nil
}

// Sync returns once all stored data survives a power failure.
func (w *Writer) Sync() error {
	if w.length == 0 {
		return nil
	}
	var failed error
	if w.gapsStale {
		failed = w.writeGaps()
	}
	starts, err := segmentStarts(w.dir)
	failed = errors.Join(failed, err)
	for _, start := range starts {
		failed = errors.Join(failed, syncPath(filepath.Join(w.dir, segmentName(start))))
	}
	if len(w.gaps) > 0 {
		failed = errors.Join(failed, syncPath(filepath.Join(w.dir, gapsName)))
	}
	if failed = errors.Join(failed, syncPath(w.dir)); failed != nil {
		return fmt.Errorf("sync spool: %w", failed)
	}
	return nil
}

// Close syncs and closes the Writer.
func (w *Writer) Close() error {
	err := w.Sync()
	w.Pause()
	w.current = nil
	return err
}

func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return f.Sync()
}

type realDisk struct{}

func (realDisk) create(path string) (segmentFile, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY|os.O_APPEND, 0o600)
}

func (realDisk) reopen(path string) (segmentFile, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0o600)
}

func (realDisk) replace(path string, data []byte) error {
	if err := os.WriteFile(path+tempSuffix, data, 0o600); err != nil {
		return err
	}
	return os.Rename(path+tempSuffix, path)
}

func (realDisk) spare(dir string) int64 {
	d, err := room.Stat(dir)
	if err != nil {
		return math.MaxInt64
	}
	return d.Available().Bytes
}

// span is a range of offsets in a segment file and its size on disk.
type span struct {
	from, to int64 // offsets
	size     int64 // bytes on disk
}

// kept decides which segments stay. The head grows to its limit and then never changes. The tail
// drops its oldest segment when the next one might not fit.
type kept struct {
	headLimit, tailLimit int64
	floor                int64 // no segment that ends after this offset is dropped

	headSize int64
	headDone bool
	tail     []span
	tailSize int64
}

// headIsFull reports whether a record of that size no longer fits into the head. After that, the
// tail is written.
func (k *kept) headIsFull(size int64) bool {
	if !k.headDone && k.headSize+size > k.headLimit {
		k.headDone = true
		return true
	}
	return false
}

// begin adds a new segment with its header. It returns the segments to drop, oldest first, so that
// the new one can grow to its full size.
func (k *kept) begin(start, header, full int64) []span {
	if !k.headDone && k.headSize+header >= k.headLimit {
		k.headDone = true
	}
	if !k.headDone {
		k.headSize += header
		return nil
	}
	var drop []span
	for len(k.tail) > 0 && k.tailSize+full > k.tailLimit && k.tail[0].to <= k.floor {
		drop = append(drop, k.tail[0])
		k.tailSize -= k.tail[0].size
		k.tail = k.tail[1:]
	}
	k.tail = append(k.tail, span{from: start, to: start, size: header})
	k.tailSize += header
	return drop
}

// grow adds a record to the newest segment.
func (k *kept) grow(size int64) {
	if len(k.tail) == 0 {
		k.headSize += size
		return
	}
	k.tail[len(k.tail)-1].size += size
	k.tailSize += size
}

// end sets the end of the newest segment.
func (k *kept) end(at int64) {
	if len(k.tail) > 0 {
		k.tail[len(k.tail)-1].to = at
	}
}

// undo removes the newest segment, which has no record.
func (k *kept) undo() {
	if len(k.tail) == 0 {
		k.headSize -= segmentHeaderSize
		return
	}
	k.tailSize -= k.tail[len(k.tail)-1].size
	k.tail = k.tail[:len(k.tail)-1]
}

// restore adds the segments of an earlier Writer, ascending. The first ones that fit into the head
// are the head.
func (k *kept) restore(left []span) {
	next := int64(0)
	for _, s := range left {
		if !k.headDone && s.from == next && k.headSize+s.size <= k.headLimit {
			k.headSize += s.size
			next = s.to
			continue
		}
		k.headDone = true
		k.tail = append(k.tail, s)
		k.tailSize += s.size
	}
}
