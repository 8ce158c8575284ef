package api

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math"
	"net/http"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/turns"
	"rcd/internal/text/textfmt"
	"rcd/relay"
	"rcd/wire"
)

const (
	// maxTailLines and maxTailBytes limit how far before its end an output is searched for the last
	// lines.
	maxTailLines = 100_000
	maxTailBytes = 16 << 20
	// firstSearchBytes is the size of the first part that is searched from the end, and of the part in
	// which a time is searched byte by byte. It contains hundreds of lines.
	firstSearchBytes = 64 << 10
	// searchStep is the precision with which the length of a growing output is determined, in bytes.
	searchStep = 1 << 20
	// searchTimeout is how long the search waits for a host that does not respond. rc waits 6 s for a
	// response.
	searchTimeout = 2 * time.Second
)

// errEnough ends the reading of an output before its end.
var errEnough = errors.New("enough output")

// search finds a position in an output. It reads the output like other readers, so it finds the
// position wherever the output is stored. If the host does not respond, it searches the copied output.
type search struct {
	server  *server
	request *http.Request
	who     auth.Identity
	want    output
	near    int64 // an offset that the output has reached, at most searchStep before its end
	end     int64 // the output after this offset is ignored
	silent  bool  // the host did not respond in time

	// turn is the request's handle in the read limiter, or nil if there is no limit. The search
	// takes a slot for each part of the output.
	turn *turns.Request
}

func (s *server) newSearch(r *http.Request, who auth.Identity, want output) (*search, error) {
	t := &search{server: s, request: r, who: who, want: want, end: math.MaxInt64}
	if want.job.State.Terminal() && want.job.OutputKnown {
		t.end = int64(want.job.OutputLength)
	}
	t.near = min(s.backend.Copied(want.job), t.end)
	if err := t.findEnd(); err != nil {
		return nil, err
	}
	t.end = min(t.end, t.near+2*searchStep) // a job may write faster than this controller reads
	if t.silent {
		t.end = t.near
	}
	return t, nil
}

// findEnd moves near to at most searchStep before the end.
func (t *search) findEnd() error {
	step := int64(searchStep)
	for growing := true; step >= searchStep && !t.silent; {
		exists := false
		if at := t.near + step; at < t.end {
			next, err := t.read(at, at+1, func(relay.Data) bool { return true })
			if err != nil {
				return err
			}
			exists = next > at
		}
		if exists {
			t.near += step
		}
		if growing = growing && exists; growing {
			step *= 2
		} else {
			step /= 2
		}
	}
	return nil
}

// find returns the offset at which a part begins, and where it ends, or 0 for the end of the output.
func (t *search) find(part logsPart) (from, until int64, err error) {
	if !part.since.IsZero() {
		from, err = t.since(part.since.UnixMilli())
	}
	if err != nil || part.tail < 0 {
		return from, 0, err
	}
	start, end, err := t.lastLines(int(part.tail))
	if !t.want.job.State.Terminal() {
		until = end // the job may write many lines until they are sent
	}
	return max(from, start), until, err
}

// lastLines returns the range of offsets of the last lines of the existing output. A last line
// without a line break counts. It reads backwards from the end, in parts of increasing size. If the
// limit is reached first, there are fewer lines. If the host does not respond, it returns the last
// lines of the copied output, and end is 0 because there may be more.
func (t *search) lastLines(lines int) (start, end int64, err error) {
	for size := int64(firstSearchBytes); ; size *= 4 {
		from := max(t.near-size, 0)
		var starts []int64 // where the last lines begin
		if from == 0 {
			starts = append(starts, 0)
		}
		recent, eraseAbove := uint64(0), binary.BigEndian.Uint64([]byte(textfmt.EraseAbove)) // the last 8 bytes
		next, err := t.read(from, t.end, func(data relay.Data) bool {
			for i, b := range data.Bytes {
				if recent = recent<<8 | uint64(b); recent == eraseAbove && len(starts) > 1 {
					starts = starts[:len(starts)-1]
				}
				if b == '\n' {
					starts = append(starts, data.Offset+int64(i)+1)
				}
			}
			if extra := len(starts) - lines - 1; extra > maxTailLines {
				starts = append(starts[:0], starts[extra:]...)
			}
			return true
		})
		showsCursor := bytes.HasSuffix(binary.BigEndian.AppendUint64(nil, recent), []byte("\n\x1b[?25h")) // as rich does after its bars
		if n := len(starts); n > 0 && (starts[n-1] == next || showsCursor) {
			starts = starts[:n-1] // no line begins at the end
		}
		t.end = next // later parts do not wait for more output
		if end = next; t.silent {
			end = 0
		}
		switch {
		case err != nil:
			return 0, 0, err
		case lines == 0:
			return next, end, nil
		case len(starts) >= lines:
			return starts[len(starts)-lines], end, nil
		case t.silent && next == from: // there is no copy either
			return from, end, nil
		case from > 0 && size < maxTailBytes:
		case len(starts) > 0:
			return starts[0], end, nil
		default:
			return from, end, nil
		}
	}
}

// since returns the offset of the first line of which a part was written at or after a time, in Unix ms,
// or the end of the existing output. If the clock of the host was set back, the output may have passed that time
// more than once, and this is one of these places. It returns a refusal if the times are not known.
func (t *search) since(at int64) (int64, error) {
	// The output at low is earlier, or low is 0. The output at high is not, or high is near.
	low, high := int64(0), t.near
	for high-low > firstSearchBytes {
		middle := low + (high-low)/2
		earlier := false
		if _, err := t.readTimes(middle, high, func(_, ms int64) bool { earlier = ms < at; return false }); err != nil {
			return 0, err
		}
		if earlier {
			low = middle
		} else {
			high = middle
		}
	}
	found := int64(-1)
	next, err := t.readTimes(low, t.end, func(offset, ms int64) bool {
		if ms >= at {
			found = offset
		}
		return found < 0
	})
	switch {
	case err != nil:
		return 0, err
	case found < 0 && !t.want.follow:
		return next, nil
	case found < 0: // the next output may continue the last line
		found = next
	}
	return t.lineStart(found)
}

// lineStart returns where the line that contains an offset begins. If the line is longer than
// firstSearchBytes, or its beginning no longer exists, it returns a later offset.
func (t *search) lineStart(offset int64) (int64, error) {
	from := max(offset-firstSearchBytes, 0)
	if offset == 0 {
		return 0, nil
	}
	start, last := offset, from // last is the end of the data so far
	if from == 0 {
		start = 0
	}
	_, err := t.read(from, offset, func(data relay.Data) bool {
		if data.Offset > last { // the output before it is lost
			start = data.Offset
		}
		if i := bytes.LastIndexByte(data.Bytes, '\n'); i >= 0 {
			start = data.Offset + int64(i) + 1
		}
		last = data.Offset + int64(len(data.Bytes))
		return true
	})
	if last < offset {
		start = offset
	}
	return start, err
}

// readTimes calls visit for each part of the output between two offsets that was written at one time.
// See read.
func (t *search) readTimes(from, to int64, visit func(offset, ms int64) bool) (next int64, err error) {
	unknown := false
	next, err = t.read(from, to, func(data relay.Data) bool {
		for ms, part := range data.Parts() {
			if unknown = ms == 0; unknown || !visit(part.Offset, ms) {
				return false
			}
		}
		return true
	})
	if err == nil && unknown {
		err = refuse(wire.CodeTimesUnknown, "the logs of %s have no timestamps, because its host ran an older version; use tail instead of since", t.want.job.ID())
	}
	return next, err
}

// read calls visit for the existing data between two offsets, until it returns false. It returns the
// offset at which the reading ended.
func (t *search) read(from, to int64, visit func(relay.Data) bool) (next int64, err error) {
	ctx, cancel := context.WithCancelCause(t.request.Context())
	defer cancel(nil)
	idle := time.AfterFunc(searchTimeout, func() { cancel(errEnough) })
	defer idle.Stop()
	next = from
	connected, enough := false, false
	want := t.want
	want.follow = false
	dial := t.server.dialOutput(t.request.WithContext(ctx), t.who, want, func() { connected = true })
	_, _, err = relay.Follow(ctx, dial, from, relay.SinkFunc(func(_ context.Context, record relay.Record) error {
		idle.Stop() // the wait for a slot is not the host's fault
		if err := t.turn.Wait(ctx); err != nil {
			return err
		}
		defer t.turn.Release(0)
		idle.Reset(searchTimeout)
		switch r := record.(type) {
		case relay.Gap:
			next = min(r.To, to)
		case relay.Data:
			r.Bytes = r.Bytes[:min(int64(len(r.Bytes)), to-r.Offset)]
			next = r.Offset + int64(len(r.Bytes))
			enough = !visit(r)
		}
		if enough = enough || next >= to; enough {
			return errEnough
		}
		return nil
	}), relay.FollowOptions{})
	switch {
	case !errors.Is(err, errEnough):
	case connected:
		err, t.silent = nil, t.silent || !enough
	default:
		err = t.server.noLeader(t.request.Context())
	}
	return next, err
}

// dialOutput returns a function that opens an output for a reader on this controller, and calls
// connected each time that it succeeds.
func (s *server) dialOutput(r *http.Request, who auth.Identity, want output, connected func()) relay.DialFunc {
	return func(ctx context.Context, offset int64) (relay.Conn, error) {
		want.offset = offset
		serve, done, err := s.open(ctx, r, who, want)
		if refused, ok := errors.AsType[*refusal](err); ok && refused.status != http.StatusServiceUnavailable {
			return nil, relay.Permanent(err)
		}
		if err != nil {
			return nil, err
		}
		connected()
		return piped(serve, done), nil
	}
}
