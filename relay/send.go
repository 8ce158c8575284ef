package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"rcd/internal/net/compress"
	"rcd/wire"
)

// ErrReaderGone means that the connection ended before the stream: the reader closed it, or it
// failed. A sender cannot distinguish these.
var ErrReaderGone = errors.New("reader gone")

// codeSourceFailed is the error code for the reader if the output cannot be read at the moment. A
// retry may succeed.
const codeSourceFailed = "source_failed"

// watchBuffer is the initial buffer for frames from the reader, in bytes.
const watchBuffer = 4 << 10

// MovedError means that this controller no longer serves the stream. If the context or the source
// of a sender ends with it, the sender reports it to the reader, and Receive returns it. Hint is
// the address of the next controller to use, or empty.
type MovedError struct{ Hint string }

// Error returns a message with the hint.
func (e *MovedError) Error() string {
	if e.Hint == "" {
		return "this controller no longer serves the stream"
	}
	return "this controller no longer serves the stream; use " + e.Hint
}

// SendOptions are optional parameters of Send.
type SendOptions struct {
	// Acked, if set, is called with the increasing offsets that the reader acknowledges, every 2 s
	// and every 128 KiB. It is called by a goroutine of Send and must not block.
	Acked func(offset int64)
	// Input, if set, is called by the same goroutine with every frame of input (FrameInput,
	// FrameResize, FrameEOF). The payload is valid until it returns. Send ends with its error.
	// Without Input, such frames are protocol errors.
	Input func(frame wire.Frame) error
	// Compress sends data as wire.FramePacked while the link is slow. The reader must know that type.
	Compress bool
}

// Send writes the records of source, which was opened at offset from, to conn until the End. It
// owns conn. When it returns, conn is closed, and its goroutines and calls of source have ended.
//
// Data is coalesced up to 128 KiB or 5 ms, but data after a pause is sent at once. After 2 s without
// data, a keepalive is sent. A slow reader slows down the sender without a time limit: all data
// from the reader renews the deadline of a blocked write (30 s), and Receive sends some every 2 s,
// also while its sink blocks. A reader that is silent for 30 s is disconnected.
//
// It returns nil when the End was written to conn, which does not mean that it was read. Otherwise
// it returns ErrReaderGone, ErrPeerSilent or ErrProtocol for the connection, the error of the
// source, or the cause with which ctx ended. The reader receives a *wire.StreamError unchanged, a
// *MovedError as a Moved frame, and other errors as an error with Retry.
func Send(ctx context.Context, conn Conn, from int64, source Source, opts SendOptions) error {
	l := newLink(conn, readerTimeout)
	s := &sender{link: l, opts: opts}
	within, cancel := context.WithCancelCause(ctx)
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		cancel(s.watch())
		l.close() // unblocks a write
	}()
	unpart := context.AfterFunc(ctx, func() { l.part(partingGrace) })

	g := newGather(within, source, from)
	err := s.pump(within, g)
	if s.broken && within.Err() != nil {
		// The write failed because ctx ended or watch closed the connection, so report that reason.
		err = context.Cause(within)
	}
	linger := endLinger
	if err != nil {
		linger = partingGrace
		s.sendReason(err)
	}
	if !s.broken {
		// The reader closes first, see endLinger.
		timer := time.NewTimer(linger)
		select {
		case <-watched:
		case <-timer.C:
		}
		timer.Stop()
	}
	cancel(nil)
	l.close()
	unpart()
	g.stop()
	<-watched
	return err
}

// sender is the state of a Send.
type sender struct {
	link   *link
	opts   SendOptions
	flush  func() error // sends buffered frames; nil if link has no buffer
	buf    []byte
	speed  compress.Link
	broken bool // a write failed, so the reader may have received a partial frame
}

// pump sends records until the End or an error.
func (s *sender) pump(ctx context.Context, g *gather) error {
	for {
		record, err := g.next(ctx, time.Now().Add(keepAliveEvery))
		if err != nil {
			return err
		}
		switch r := record.(type) {
		case nil:
			err = s.write(wire.Frame{Type: wire.FrameKeepAlive})
		case Data:
			data := s.dataFrame(r)
			if len(r.Times) > 0 {
				err = s.write(wire.TimesFrame(r.Offset, r.Times), data)
			} else {
				err = s.write(data)
			}
		case Gap:
			err = s.write(wire.GapFrame(r.From, wire.StreamGap{To: r.To, Cause: r.Cause}))
		case End:
			return s.write(wire.EndFrame(r.Length, r.StreamEnd))
		}
		if err != nil {
			return err
		}
		if s.flush == nil {
			continue
		}
		if err := s.flush(); err != nil {
			s.broken = true
			return s.gone(err)
		}
	}
}

func (s *sender) dataFrame(d Data) wire.Frame {
	frame := wire.Frame{Type: wire.FrameData, Stream: d.Stream, Offset: d.Offset, Payload: d.Bytes}
	if s.opts.Compress {
		if payload, packed := s.speed.Pack(d.Bytes); packed {
			frame.Type, frame.Payload = wire.FramePacked, payload
		}
	}
	return frame
}

// write writes frames in one call.
func (s *sender) write(frames ...wire.Frame) error {
	s.buf = s.buf[:0]
	for _, frame := range frames {
		var err error
		if s.buf, err = wire.AppendFrame(s.buf, frame); err != nil {
			return fmt.Errorf("source: %w: %w", ErrProtocol, err)
		}
	}
	if _, err := s.link.Write(s.buf); err != nil {
		s.broken = true
		return s.gone(err)
	}
	return nil
}

// gone converts an error of a read or write to an error about the reader. The result is the same
// for both, because either may fail first.
func (s *sender) gone(err error) error {
	if err = s.link.explain(err); errors.Is(err, ErrPeerSilent) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrReaderGone, err)
}

// sendReason sends the reader a last frame with the reason why the stream ends early.
func (s *sender) sendReason(err error) {
	var refusal *wire.StreamError
	var moved *MovedError
	switch {
	case s.broken, errors.Is(err, ErrReaderGone), errors.Is(err, ErrPeerSilent):
		s.broken = true // the reader is disconnected
		return
	case errors.As(err, &refusal):
		err = s.write(wire.ErrorFrame(*refusal))
	case errors.As(err, &moved):
		err = s.write(wire.MovedFrame(wire.StreamMoved{Hint: moved.Hint}))
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		err = s.write(wire.MovedFrame(wire.StreamMoved{}))
	default:
		err = s.write(wire.ErrorFrame(wire.StreamError{Code: codeSourceFailed, Message: err.Error(), Retry: true}))
	}
	s.broken = err != nil
}

// watch reads the frames of the reader until the connection ends, and returns the reason for the
// end.
func (s *sender) watch() error {
	buf := make([]byte, watchBuffer)
	for {
		frame, err := wire.ReadFrame(s.link, buf)
		switch {
		case isFrameError(err):
			return fmt.Errorf("%w: %w", ErrProtocol, err)
		case err != nil:
			return s.gone(err)
		}
		if cap(frame.Payload) > cap(buf) { // the client sends bulk input
			buf = frame.Payload
		}
		switch frame.Type {
		case wire.FrameKeepAlive:
		case wire.FrameAck:
			if s.opts.Acked != nil && frame.Stream == wire.StreamNone {
				s.opts.Acked(frame.Offset)
			}
		case wire.FrameInput, wire.FrameResize, wire.FrameEOF:
			if s.opts.Input == nil { // only readers are attached to this stream
				return fmt.Errorf("%w: %s frame from a reader", ErrProtocol, frame.Type)
			}
			if err := s.opts.Input(frame); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: %s frame from a reader", ErrProtocol, frame.Type)
		}
	}
}

// isFrameError distinguishes an invalid frame from a failed connection.
func isFrameError(err error) bool {
	return errors.Is(err, wire.ErrFrameVersion) || errors.Is(err, wire.ErrFrameUnknown) ||
		errors.Is(err, wire.ErrFrameTooLarge) || errors.Is(err, wire.ErrFrameMalformed)
}
