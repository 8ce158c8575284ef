package relay

import (
	"bufio"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/net/compress"
	"rcd/wire"
)

// readBuffer is the size of the read buffer of Receive. Larger frames bypass it.
const readBuffer = 64 << 10

// readers contains unused read buffers. Most streams are much shorter than one.
var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, readBuffer) }}

// ackAfter is the maximum amount of data between two acks. A job with a slow reader pauses while 1
// MiB is unread, and must not wait for the next periodic ack.
const ackAfter = 128 << 10

// SinkError wraps an error of a sink, to distinguish it from a failed connection. A retry does not
// help.
type SinkError struct{ Err error }

// Error returns the error of the sink with its context.
func (e *SinkError) Error() string { return fmt.Sprintf("deliver output: %v", e.Err) }

// Unwrap returns the error of the sink.
func (e *SinkError) Unwrap() error { return e.Err }

// Receive reads one connection and passes its records to sink, from offset from on and each exactly
// once: it skips earlier data and rejects data after the next offset. It owns conn. When it
// returns, conn is closed and all its goroutines have ended. Every 2 s it sends an ack or a
// keepalive, also while the sink blocks, and it sends an ack after each 128 KiB.
//
// It returns the next offset; the sink has taken everything before it. The error is nil after the
// End; then the sink has taken the End, and next is its Length. Other errors: ErrPeerSilent after 5
// s without data, ErrLinkLost, ErrProtocol, a *MovedError, a *wire.StreamError from the other side,
// a *SinkError, or the cause with which ctx ended. Follow retries after some of them.
func Receive(ctx context.Context, conn Conn, from int64, sink Sink) (next int64, end End, err error) {
	return receive(ctx, conn, from, sink, func() {}, nil)
}

// receive is Receive with two callbacks: contact is called for each frame, input is
// FollowOptions.Input.
func receive(ctx context.Context, conn Conn, from int64, sink Sink, contact func(), input func(wire.Frame)) (int64, End, error) {
	l := newLink(conn, senderTimeout)
	unwatch := context.AfterFunc(ctx, l.close)
	r := &receiver{link: l, at: cursor{next: from}, sink: sink, contact: contact, input: input, ackDue: make(chan struct{}, 1)}
	r.taken.Store(from)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		r.sendAcks(stop)
	}()
	end, err := r.run(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	unwatch()
	close(stop)
	l.close()
	<-stopped
	return r.at.next, end, err
}

// receiver is the state of a Receive.
type receiver struct {
	link      *link
	at        cursor
	sink      Sink
	contact   func()
	input     func(wire.Frame) // nil: the caller sends no input
	taken     atomic.Int64     // at.next, for the goroutine that sends acks
	ackDue    chan struct{}    // capacity 1; wakes that goroutine
	signalled int64            // taken at the last wake-up
	times     []wire.Stamp     // for the next data
}

func (r *receiver) run(ctx context.Context) (End, error) {
	in := readers.Get().(*bufio.Reader)
	in.Reset(r.link)
	defer func() {
		in.Reset(nil)
		readers.Put(in)
	}()
	buf := make([]byte, 4<<10) // grows to the size of the largest frame
	for {
		frame, err := wire.ReadFrame(in, buf)
		switch {
		case isFrameError(err):
			return End{}, fmt.Errorf("%w: %w", ErrProtocol, err)
		case err != nil:
			return End{}, r.link.explain(err)
		}
		if cap(frame.Payload) > cap(buf) {
			buf = frame.Payload
		}
		r.contact()
		if r.input != nil && (frame.Type == wire.FrameAck && frame.Stream == wire.StreamStdin || frame.Type == wire.FrameEOF || frame.Type == wire.FrameLive) {
			r.input(frame)
			continue
		}
		if frame.Type == wire.FrameTimes {
			if r.times, err = frame.AppendTimes(r.times[:0]); err != nil {
				return End{}, fmt.Errorf("%w: %w", ErrProtocol, err)
			}
			continue
		}
		record, err := recordOf(frame)
		if err != nil {
			return End{}, err
		}
		if record == nil {
			continue
		}
		if data, isData := record.(Data); isData && len(r.times) > 0 {
			data.Times, r.times = r.times, r.times[:0] // used again after Take
			record = data
		}
		if record, err = r.at.admit(record); err != nil {
			return End{}, err
		}
		if record == nil {
			continue
		}
		if err := r.sink.Take(ctx, record); err != nil {
			return End{}, &SinkError{Err: err}
		}
		r.at.advance(record)
		r.taken.Store(r.at.next)
		if r.at.next-r.signalled >= ackAfter {
			r.signalled = r.at.next
			signal(r.ackDue)
		}
		if end, isEnd := record.(End); isEnd {
			return end, nil
		}
	}
}

// sendAcks sends acks and keepalives. It returns after a write error without reporting it, because
// the reader will detect the failure and may still find the rest of the stream in its buffers.
func (r *receiver) sendAcks(stop <-chan struct{}) {
	ticker := time.NewTicker(keepAliveEvery)
	defer ticker.Stop()
	acked := r.taken.Load()
	for {
		select {
		case <-ticker.C:
		case <-r.ackDue:
		case <-stop:
			return
		}
		frame := wire.Frame{Type: wire.FrameKeepAlive}
		if taken := r.taken.Load(); taken > acked {
			acked = taken
			frame = wire.AckFrame(wire.StreamNone, taken, wire.StreamAck{})
		}
		if err := wire.WriteFrame(r.link, frame); err != nil {
			return
		}
	}
}

// recordOf returns the record in a frame, nil for a frame without one, or the error that the other
// side reports.
func recordOf(f wire.Frame) (Record, error) {
	wrong := func(err error) error { return fmt.Errorf("%w: %w", ErrProtocol, err) }
	switch f.Type {
	case wire.FrameData:
		return Data{Offset: f.Offset, Stream: f.Stream, Bytes: f.Payload}, nil
	case wire.FramePacked:
		payload, err := compress.Unpack(f.Payload, wire.MaxFramePayload)
		if err != nil {
			return nil, wrong(err)
		}
		return Data{Offset: f.Offset, Stream: f.Stream, Bytes: payload}, nil
	case wire.FrameGap:
		gap, err := f.Gap()
		if err != nil {
			return nil, wrong(err)
		}
		return Gap{From: f.Offset, To: gap.To, Cause: gap.Cause}, nil
	case wire.FrameEnd:
		end, err := f.End()
		if err != nil {
			return nil, wrong(err)
		}
		return End{Length: f.Offset, StreamEnd: end}, nil
	case wire.FrameMoved:
		moved, err := f.Moved()
		if err != nil {
			return nil, wrong(err)
		}
		return nil, &MovedError{Hint: moved.Hint}
	case wire.FrameError:
		failure, err := f.Failure()
		if err != nil {
			return nil, wrong(err)
		}
		return nil, &failure
	case wire.FrameKeepAlive, wire.FrameAck, wire.FrameLive:
		return nil, nil
	}
	return nil, fmt.Errorf("%w: %s frame from a sender", ErrProtocol, f.Type)
}
