package relay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"rcd/wire"
)

// ErrProtocol means that the other side, or a source, violated the protocol: data after the next
// offset, an end at another length, or an unexpected frame. The connection must not be used any
// more.
var ErrProtocol = errors.New("stream protocol violated")

// Record is a part of the output of a job: Data, Gap or End.
type Record interface {
	// span returns the range of offsets of the record, which is empty for an End.
	span() (from, to int64)
}

// Data is output of Stream (stdout or stderr). Offset is the offset of its first byte; both streams
// share one sequence of offsets. Bytes is never empty. Times contains the times at which the bytes were
// written, in ascending order of offsets; the time before the first one is not known. Stamps outside
// of the bytes are permitted, see Parts.
type Data struct {
	Offset int64
	Stream wire.Stream
	Bytes  []byte
	Times  []wire.Stamp
}

// Gap is a range of offsets, from From (inclusive) to To (exclusive), whose data no longer exists,
// and the cause.
type Gap struct {
	From, To int64
	Cause    string
}

// End is the end of a stream at Length. The embedded fields contain the result.
type End struct {
	Length int64
	wire.StreamEnd
}

const (
	// maxTimes limits the stamps of data that is joined. With it, a FrameTimes is not larger than its
	// data of 128 KiB.
	maxTimes = 2048
	// sameTime is how much two times may differ, in ms, so that joined data has one stamp for both.
	sameTime = 10
)

// Parts returns the data in parts with one time each, and the time in Unix ms, or 0 if it is not
// known. The parts have no Times.
func (d Data) Parts() iter.Seq2[int64, Data] {
	return func(yield func(int64, Data) bool) {
		ms, times := int64(0), d.Times
		d.Times = nil
		for len(d.Bytes) > 0 {
			for len(times) > 0 && times[0].Offset <= d.Offset {
				ms, times = times[0].MS, times[1:]
			}
			part := d
			if len(times) > 0 {
				part.Bytes = d.Bytes[:min(int64(len(d.Bytes)), times[0].Offset-d.Offset)]
			}
			if !yield(ms, part) {
				return
			}
			d.Offset, d.Bytes = d.Offset+int64(len(part.Bytes)), d.Bytes[len(part.Bytes):]
		}
	}
}

// continuedBy reports whether append may add data that begins at the end of d.
func (d *Data) continuedBy(more Data) bool {
	return d.Stream == more.Stream && len(d.Times)+len(more.Times) <= maxTimes
}

// append adds a copy of data that begins at the end of d. Then d has no stamps outside of its bytes.
func (d *Data) append(more Data) {
	for ms, part := range more.Parts() {
		last := int64(0)
		if n := len(d.Times); n > 0 {
			last = d.Times[n-1].MS
		}
		if (ms == 0) != (last == 0) || ms-last >= sameTime || last-ms >= sameTime {
			d.Times = append(d.Times, wire.Stamp{Offset: part.Offset, MS: ms})
		}
	}
	d.Bytes = append(d.Bytes, more.Bytes...)
}

func (d Data) span() (int64, int64) { return d.Offset, d.Offset + int64(len(d.Bytes)) }
func (g Gap) span() (int64, int64)  { return g.From, g.To }
func (e End) span() (int64, int64)  { return e.Length, e.Length }

// Source reads the output of a job from an offset on. Next waits for the next record and returns
// it. Records have no missing offsets between them, and the last one is an End. The first record
// may begin before the requested offset; the reader skips the earlier part.
//
// The bytes of a Data are valid until the next call of Next. Next returns soon after ctx ends. Do
// not call it after an End or an error, or concurrently.
type Source interface {
	Next(ctx context.Context) (Record, error)
}

// Sink receives records, each exactly once and in order, including the End. Take may block, which
// slows down the sender. The bytes of a Data are valid only until Take returns. Take returns soon
// after ctx ends. After an error, the record counts as not taken. Take is not called concurrently.
type Sink interface {
	Take(ctx context.Context, record Record) error
}

// SinkFunc is a function that implements Sink.
type SinkFunc func(ctx context.Context, record Record) error

// Take calls f.
func (f SinkFunc) Take(ctx context.Context, record Record) error { return f(ctx, record) }

// Conn is the connection of a stream: a network connection, a multiplexed stream or one end of a
// net.Pipe. Deadlines must also apply to calls that are already blocked.
type Conn interface {
	Read(p []byte) (int, error)
	Write(p []byte) (int, error)
	Close() error
	SetReadDeadline(t time.Time) error
	SetWriteDeadline(t time.Time) error
}

// cursor implements law 8: it accepts only the next offset.
type cursor struct{ next int64 }

// admit returns the part of record from the next offset on, or nil if the record is before it (a
// repetition). It returns ErrProtocol for a record after the next offset, and for an End at any
// other offset. Only advance moves the cursor.
func (c cursor) admit(record Record) (Record, error) {
	from, to := record.span()
	_, isEnd := record.(End)
	switch {
	case from < 0 || to < from || to == from && !isEnd:
		return nil, fmt.Errorf("%w: record from %d to %d", ErrProtocol, from, to)
	case from > c.next:
		return nil, fmt.Errorf("%w: offset %d instead of %d", ErrProtocol, from, c.next)
	case isEnd && from < c.next:
		return nil, fmt.Errorf("%w: end at %d after offset %d", ErrProtocol, from, c.next)
	case to <= c.next && !isEnd:
		return nil, nil
	}
	switch r := record.(type) {
	case Data:
		r.Bytes = r.Bytes[c.next-r.Offset:]
		r.Offset = c.next
		return r, nil
	case Gap:
		r.From = c.next
		return r, nil
	}
	return record, nil
}

// advance moves the cursor to the end of a record that admit returned.
func (c *cursor) advance(record Record) {
	_, c.next = record.span()
}

// Text is a Sink that writes stdout and stderr as plain bytes in the order of their offsets, and a
// gap as the line
//
//	[rc: N bytes missing: CAUSE]
//
// which starts on a new line.
type Text struct {
	W io.Writer
	// Zone, if set, puts the time at which a line was written in front of it, in this time zone. If the
	// line was written in several parts, this is the time of the first.
	Zone *time.Location

	last byte // the last one written, 0: none
}

// Take writes a record. It ignores an End and a Redrawn gap.
func (t *Text) Take(_ context.Context, record Record) error {
	switch r := record.(type) {
	case Data:
		if t.Zone != nil {
			return t.write(t.stamped(r))
		}
		return t.write(r.Bytes)
	case Gap:
		if !r.Redrawn() {
			return t.Missing(fmt.Sprintf("%d bytes", r.To-r.From), r.Cause)
		}
	}
	return nil
}

// Missing writes the line that reports missing output.
func (t *Text) Missing(amount, cause string) error {
	line := fmt.Sprintf("[rc: %s missing: %s]\n", amount, strings.Join(strings.Fields(cause), " "))
	if !t.atStart() {
		line = "\n" + line
	}
	return t.write([]byte(line))
}

func (t *Text) write(p []byte) error {
	t.last = p[len(p)-1]
	_, err := t.W.Write(p)
	return err
}

// atStart reports whether the next byte begins a line.
func (t *Text) atStart() bool { return t.last == 0 || t.last == '\n' }

const (
	// timeFormat is the format of the time in front of a line. Its text order is the order of time.
	timeFormat = "2006-01-02 15:04:05.000 "
	// noTime has the same length.
	noTime = "(time unknown)          "
)

// stamped returns data with the time in front of each line, and of each text that replaces the current
// line, such as that of a progress bar.
func (t *Text) stamped(data Data) []byte {
	var out []byte
	last := t.last
	for ms, part := range data.Parts() {
		stamp := noTime
		if ms != 0 {
			stamp = time.UnixMilli(ms).In(t.Zone).Format(timeFormat)
		}
		for rest := part.Bytes; len(rest) > 0; {
			begins := last == 0 || last == '\n' || last == '\r' && rest[0] != '\n'
			if begins && rest[0] != '\r' {
				out = append(out, stamp...)
			}
			n := bytes.IndexAny(rest, "\r\n") + 1
			if n == 0 {
				n = len(rest)
			}
			out, last, rest = append(out, rest[:n]...), rest[n-1], rest[n:]
		}
	}
	return out
}
