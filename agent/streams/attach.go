package streams

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"

	"rcd/agent/shim"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// attachment is one stream that is attached to a job. It forwards the acks of the reader to the
// job's shim, and its input if it writes.
type attachment struct {
	server *Server
	source *output
	conn   net.Conn
	open   wire.StreamOpen
	writes bool
	// endInput records that another stream has taken over the input.
	endInput func()

	mu     sync.Mutex
	window int64       // guarded by mu; max. bytes of input without an ack
	input  *shim.Input // guarded by mu; nil until the shim accepts the writer, and without input
	closed bool        // guarded by mu; discard further input
}

// serveAttached serves a stream that attaches to the terminal or the pipe of a job. It sends
// output, and receives input if the stream names a writer. A writer must wait for the first ack of
// input, which has the offset to continue from and the number of the writer. A higher number in a
// later ack means that another writer has taken over.
func (srv *Server) serveAttached(ctx context.Context, conn net.Conn, source *output, open wire.StreamOpen) {
	source.opened = make(chan struct{})
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &attachment{server: srv, source: source, conn: conn, open: open, writes: open.TakeOver || open.Writer > 0, window: wire.InputWindow}
	source.silent = open.InputOnly
	// The reader has received everything before the offset, but its last ack may be lost with the
	// previous connection.
	source.joined = func() {
		s.acked(source.offset)
		_ = wire.WriteFrame(conn, wire.Frame{Type: wire.FrameLive, Offset: source.handle.Status().Output}) // fails if the connection is lost
	}
	endInput, detach, ok := srv.attach(source.job, open)
	if !ok {
		_ = relay.Refuse(conn, wire.StreamError{Code: wire.CodeInputInUse, // the client may have disconnected
			Message: "another client sends the input of " + open.Job + "; omit if_free to take over"})
		return
	}
	s.endInput = endInput
	defer func() {
		detach()
		s.acked(0) // if this was the last writer, the acks of the other readers count now
	}()
	options := relay.SendOptions{Acked: s.acked}
	feeding := make(chan struct{})
	if s.writes {
		options.Input = s.receive
		go func() {
			defer close(feeding)
			if err := s.feed(ctx); err != nil {
				cancel(err)
			}
		}()
	} else {
		close(feeding)
	}
	err := relay.Send(ctx, conn, source.offset, source, options)
	cancel(nil)
	<-feeding
	if err != nil {
		srv.log.Debug("attached stream ended", "job", source.job, "err", err)
	}
}

// acked reports to the shim how far the output was read, so that the job can continue. While there
// is a writer only its acks count: its screen must show all output.
func (s *attachment) acked(offset int64) {
	select {
	case <-s.source.opened:
	default:
		return
	}
	switch {
	case s.open.InputOnly:
	case s.writes && offset > 0:
		s.source.handle.Consumed(offset)
	default:
		s.source.handle.Consumed(s.server.observerAcked(s.source.job, offset))
	}
}

// feed opens the input and sends an ack for each part that the shim accepts. The stream ends with
// the error, if there is one.
func (s *attachment) feed(ctx context.Context) error {
	handle, ok := s.source.waitOpened(ctx)
	if !ok {
		return nil
	}
	in, err := s.openInput(ctx, handle)
	if err != nil {
		holder := s.open.Writer
		if holder > 0 {
			holder++ // any higher number means that another writer has taken over
		}
		return s.inputEnded(ctx, err, holder, 0)
	}
	defer in.Close()
	ack := wire.StreamAck{Writer: in.Writer()}
	s.mu.Lock()
	s.input = in
	if s.open.Window > 0 {
		s.window = inputWindow(handle, s.open.Window)
		ack.Window = uint32(s.window)
	}
	s.mu.Unlock()
	at := in.Accepted()
	for {
		if err := wire.WriteFrame(s.conn, wire.AckFrame(wire.StreamStdin, at, ack)); err != nil {
			return nil // the reading side fails, too
		}
		next, err := in.WaitAccepted(ctx, at)
		if err != nil {
			return s.inputEnded(ctx, err, in.Holder(), next)
		}
		at = next
	}
}

// inputWindow returns the window for a writer that requests one. A terminal always has the default
// window.
func inputWindow(handle *shim.Handle, requested uint32) int64 {
	if handle.Spec().Stdio == model.StdioTTY {
		return wire.InputWindow
	}
	if handle.Spec().Kind == model.KindCopy && requested >= wire.MaxInputWindow {
		return wire.CopyInputWindow // older clients use only what they have requested
	}
	return max(wire.InputWindow, min(int64(requested), wire.MaxInputWindow))
}

func (s *attachment) openInput(ctx context.Context, handle *shim.Handle) (*shim.Input, error) {
	if s.open.TakeOver {
		// The stream may be an earlier try of the client that has the input now. Then its connection has
		// ended, which ends ctx.
		if s.server.Inputs(s.source.job) > 1 {
			if err := clock.Sleep(ctx, s.server.TakeOverPause); err != nil {
				return nil, err
			}
		}
		return handle.TakeInput(ctx)
	}
	return handle.Input(ctx, s.open.Writer)
}

// inputEnded reports to the writer why its input is rejected. The stream continues with output if
// possible.
func (s *attachment) inputEnded(ctx context.Context, err error, holder uint64, at int64) error {
	s.mu.Lock()
	s.closed, s.input = true, nil // frees the buffer: the stream may stay open for long
	s.mu.Unlock()
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, shim.ErrOtherWriter) && holder == 0: // another writer took over at the same time
		return &wire.StreamError{Code: "input_failed", Message: err.Error(), Retry: true}
	case errors.Is(err, shim.ErrOtherWriter):
		s.endInput()
		_ = wire.WriteFrame(s.conn, wire.AckFrame(wire.StreamStdin, at, wire.StreamAck{Writer: holder})) // fails if the connection is lost
	case errors.Is(err, shim.ErrInputGone):
		_ = wire.WriteFrame(s.conn, wire.Frame{Type: wire.FrameEOF, Stream: wire.StreamStdin, Offset: at}) // as above
	case errors.Is(err, shim.ErrNoInput):
		return &wire.StreamError{Code: wire.CodeNotAttachable, Message: "the job accepts no input"}
	default:
		return &wire.StreamError{Code: "input_failed", Message: err.Error(), Retry: true}
	}
	return nil
}

// receive forwards one frame of input to the shim. It does not block: the window is not larger than
// the buffer of the shim.
func (s *attachment) receive(frame wire.Frame) error {
	s.mu.Lock()
	in, closed, window := s.input, s.closed, s.window
	s.mu.Unlock()
	switch {
	case closed:
		return nil
	case in == nil:
		return fmt.Errorf("%w: %s frame before the first ack of input", relay.ErrProtocol, frame.Type)
	case frame.Offset+int64(len(frame.Payload)) > in.Accepted()+window:
		return fmt.Errorf("%w: more than %d bytes of input without an ack", relay.ErrProtocol, window)
	}
	var err error
	switch frame.Type {
	case wire.FrameResize:
		var size wire.StreamResize
		if size, err = frame.Resize(); err == nil {
			in.Resize(shim.Size{Cols: size.Cols, Rows: size.Rows})
		}
	case wire.FrameEOF:
		err = in.CloseInput(frame.Offset)
	default:
		err = in.Write(s.server.ctx, frame.Offset, frame.Payload)
	}
	if errors.Is(err, shim.ErrInputOffset) || errors.Is(err, wire.ErrFrameMalformed) {
		return fmt.Errorf("%w: %w", relay.ErrProtocol, err)
	}
	return nil // feed reports why the input has ended
}
