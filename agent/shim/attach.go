package shim

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"rcd/internal/codec"
)

// attachment has the input of a job and the progress of its readers.
type attachment struct {
	readers readers // of the output; the job waits for them
	feeder  *feeder // writes the input
}

// newAttachment returns nil for a job without input.
func newAttachment(spec Spec, log *slog.Logger) (*attachment, error) {
	if !spec.hasInput() {
		return nil, nil
	}
	f, err := newFeeder(spec, log)
	if err != nil {
		return nil, err
	}
	return &attachment{feeder: f}, nil
}

// size returns the initial size of the job's terminal.
func (a *attachment) size() Size {
	if a == nil {
		return Size{}
	}
	return a.feeder.sizeNow()
}

// end closes the input and notifies the writers.
func (a *attachment) end() {
	if a != nil {
		a.feeder.stop()
	}
}

// line is the state of one connection: first it carries statuses and orders, and after an open
// message the input of a writer.
type line struct {
	open   bool
	writer uint64
	opened chan struct{} // receives a value when open is set
	raw    []byte        // the last input that followed its message
}

// readRaw reads the input that follows a message into its body. The data is valid until the next
// call.
func (l *line) readRaw(conn net.Conn, body *inputBody) error {
	if body == nil || body.Raw == 0 {
		return nil
	}
	if body.Raw < 0 || body.Raw > rawChunk {
		return codec.ErrTooLarge
	}
	l.raw = slices.Grow(l.raw[:0], body.Raw)[:body.Raw]
	body.Data = l.raw
	_, err := io.ReadFull(conn, l.raw)
	return err
}

// handleAttached handles a message about the input or output of an attached job. It returns false
// for other messages and for invalid ones.
func (s *server) handleAttached(l *line, m message) bool {
	if s.attached == nil {
		return false
	}
	f := s.attached.feeder
	switch {
	case m.Type == typeConsumed && m.Consumed != nil:
		s.attached.readers.advance(min(m.Consumed.Offset, s.board.now().Output))
	case m.Type == typeOpenInput && m.OpenInput != nil && !l.open:
		l.open, l.writer = true, m.OpenInput.Writer
		f.open(l.writer)
		l.opened <- struct{}{}
	case !l.open:
		return false
	case m.Type == typeInput && m.Input != nil:
		return f.take(l.writer, m.Input.Offset, m.Input.Data)
	case m.Type == typeEndInput && m.EndInput != nil:
		return f.end(l.writer, m.EndInput.Offset)
	case m.Type == typeResize && m.Resize != nil:
		f.resize(l.writer, Size{m.Resize.Cols, m.Resize.Rows})
	default:
		return false
	}
	return true
}

// sendInputState sends the state of the input to a writer until the input ends or the writer
// disconnects.
func (s *server) sendInputState(ctx context.Context, conn net.Conn, writer uint64) {
	ticker := time.NewTicker(keepalive)
	defer ticker.Stop()
	for {
		state, changed := s.attached.feeder.state(writer)
		if send(conn, message{Type: typeInputState, InputState: &state}) != nil || state.Code != "" {
			return
		}
		select {
		case <-changed:
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
