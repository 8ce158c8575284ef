package spool

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// ReservedSize is the size in bytes of the file that Backlog.Finish needs. It fits a long traceback.
const ReservedSize = 32 << 10

// backlogLimit is the size of the records that fit into that file.
const backlogLimit = ReservedSize - segmentHeaderSize

// Backlog appends to a Writer, and keeps the newest output in memory while the disk rejects it. The
// end of the output usually says why a job failed. It is not safe for concurrent use.
type Backlog struct {
	writer  *Writer
	records []Record // oldest first, without offsets
	size    int      // the bytes that records would take in a segment
}

// NewBacklog returns an empty Backlog. Nothing else may append to w while output is waiting.
func NewBacklog(w *Writer) *Backlog { return &Backlog{writer: w} }

// Waiting reports whether output is in memory. Writer.Length does not include that output.
func (b *Backlog) Waiting() bool { return len(b.records) > 0 }

// Fits reports whether n more bytes can wait without turning older output into a Gap.
func (b *Backlog) Fits(n int) bool { return b.size+recordHeaderSize+n <= backlogLimit }

// Append appends p to the output. After an error, p is waiting, and older output may have become a
// Gap. The Backlog does not retain p.
func (b *Backlog) Append(stream Stream, p []byte) error {
	ms := time.Now().UnixMilli()
	err := b.Flush()
	if err == nil {
		var stored int
		stored, err = b.writer.OfferAt(ms, stream, p)
		p = p[stored:]
	}
	if len(p) > 0 {
		b.records = append(b.records, Record{Stream: stream, MS: ms, Data: bytes.Clone(p)})
		b.size += recordHeaderSize + len(p)
	}
	for b.size > backlogLimit {
		b.dropOldest(min(b.size-backlogLimit, len(b.records[0].Data)))
	}
	return err
}

// Flush stores the waiting output, as far as the disk accepts it.
func (b *Backlog) Flush() error {
	for b.Waiting() {
		r := b.records[0]
		stored, err := b.writer.OfferAt(r.MS, r.Stream, r.Data)
		b.advance(stored)
		if err != nil {
			return err
		}
	}
	return nil
}

// Finish stores the waiting output. If the disk is still full, it overwrites reserved, a file of
// ReservedSize on the same file system, and moves it into the spool. After an error, the output is a Gap.
func (b *Backlog) Finish(reserved string) error {
	b.writer.failedAt = time.Time{} // skip the retry pause, because this is the last attempt
	if b.Flush() == nil {
		return nil
	}
	err := b.writer.appendReserved(reserved, b.records)
	if err == nil {
		b.records, b.size = nil, 0
	}
	for b.Waiting() {
		b.dropOldest(len(b.records[0].Data))
	}
	return err
}

// dropOldest turns the first n bytes of the oldest record into a Gap.
func (b *Backlog) dropOldest(n int) {
	b.writer.drop(b.records[0].Data[:n])
	b.advance(n)
}

// advance removes the first n bytes of the oldest record.
func (b *Backlog) advance(n int) {
	b.records[0].Data = b.records[0].Data[n:]
	b.size -= n
	if len(b.records[0].Data) == 0 {
		b.records = b.records[1:]
		b.size -= recordHeaderSize
	}
}

// appendReserved appends records as a new segment, in the space of a reserved file.
func (w *Writer) appendReserved(reserved string, records []Record) error {
	if w.current != nil {
		w.closeSegment()
	}
	base, offset := records[len(records)-1].MS, w.length
	data := encodeSegmentHeader(offset, base, w.digestState())
	for _, r := range records {
		data = appendRecord(data, offset, min(max(r.MS-base, -maxSince), maxSince-1), r.Stream, r.Data)
		offset += int64(len(r.Data))
	}
	if err := fillReserved(reserved, filepath.Join(w.dir, segmentName(w.length)), data); err != nil {
		return fmt.Errorf("append to spool: %w", err)
	}
	w.dropOldest(w.kept.begin(w.length, int64(len(data)), w.segment))
	w.kept.end(offset)
	for _, r := range records {
		w.count(r.Data)
	}
	return nil
}

// RecordGapsIn is for a Writer whose Sync or Close found the disk full. It records the gaps by
// overwriting reserved, a file on the same file system, and moving it into the spool.
func (w *Writer) RecordGapsIn(reserved string) error {
	if err := fillReserved(reserved, filepath.Join(w.dir, gapsName), encodeGaps(w.gaps)); err != nil {
		return fmt.Errorf("record gaps: %w", err)
	}
	w.gapsStale = false
	return nil
}

// fillReserved writes data over the blocks of an existing file, and then renames it to path. Unlike
// deleting the file first, this gives no other program a chance to take the space.
func fillReserved(reserved, path string, data []byte) error {
	file, err := os.OpenFile(reserved, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if _, err = file.Write(data); err == nil {
		err = file.Truncate(int64(len(data)))
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	return os.Rename(reserved, path)
}
