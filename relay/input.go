package relay

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"rcd/internal/net/backlog"
	"rcd/wire"
)

const (
	// inputPiece limits the input in one frame, in bytes.
	inputPiece = 64 << 10
	// copyPiece replaces it in the window of a copy, because each frame wakes up every process on
	// its way. With its headers, it fits into buffers of 256 KiB.
	copyPiece = 255 << 10
	// leastRoom is the free space in the window that is required before more input is read, so that
	// bulk input is not sent in tiny frames. The window of a copy must have room for a copyPiece.
	leastRoom = 8 << 10
)

// InputOptions configure an Input.
type InputOptions struct {
	// In reads the next input, blocking if necessary, and returns soon after ctx ends. io.EOF ends
	// the input; a terminal ignores that. It is called by one goroutine.
	In func(ctx context.Context, p []byte) (int, error)
	// Whole means that In returns all input of the job from its first byte. Input that another
	// client has already sent is skipped.
	Whole bool
	// TakenOver, if not nil, is called once when another client has become the writer. Further
	// input is discarded.
	TakenOver func()
	// Sent, if not nil, is called when In has ended and the host has acknowledged all input.
	Sent func()
}

// Input sends the input of a job over connections that may fail. It keeps unacknowledged input, at
// most wire.CopyInputWindow bytes, and sends it again on the next connection. Safe for concurrent
// use.
type Input struct {
	options InputOptions
	nudge   chan struct{} // wakes Send; capacity 1
	room    chan struct{} // wakes Read; capacity 1

	mu      sync.Mutex        // guards the fields below
	conn    Conn              // current connection, may be nil
	known   bool              // the first ack on conn was received
	writer  uint64            // our writer number, 0 before the first ack
	base    int64             // offset of buf
	window  int64             // permitted bytes after base on conn; buf may contain more from an earlier connection
	sent    int64             // offset of the first byte that was not written to conn
	size    wire.StreamResize // of the client's terminal, zero if it has none
	resize  bool              // size was not written to conn yet
	ended   bool              // In has returned io.EOF
	eofSent bool              // the end was written to conn
	over    bool              // the host accepts no further input from us
	taken   bool              // over, because another client is the writer
	lost    bool              // input was discarded
	late    bool              // no connection for longer than wire.StdinTimeout, and no ack since
	skip    int64             // number of bytes from In that the job already has
	buf     backlog.Bytes     // unacknowledged input
	piece   []byte            // payload of the last frame of due
}

// NewInput returns an Input without a connection. Run Read and Send while a Follow reads the
// connections. Set FollowOptions.Input to HandleFrame, and call SetLink for each new connection.
func NewInput(o InputOptions) *Input {
	return &Input{options: o, nudge: make(chan struct{}, 1), room: make(chan struct{}, 1), window: wire.InputWindow}
}

// Writer returns the writer number for the next connection (0 to take over the input), and whether
// the host accepts no further input from us.
func (i *Input) Writer() (number uint64, over bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.writer, i.over
}

// SetLink sets the connection to write to, and how long there was none. Nothing is written before
// its first ack, which contains the offset to continue at.
func (i *Input) SetLink(conn Conn, away time.Duration) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.conn, i.known, i.resize, i.eofSent = conn, false, i.size != wire.StreamResize{}, false
	i.late = i.late || i.writer > 0 && away > wire.StdinTimeout
}

// HandleFrame processes an ack or the end of the input from the host of the job.
func (i *Input) HandleFrame(frame wire.Frame) {
	taken := false
	i.mu.Lock()
	if frame.Type == wire.FrameEOF && !i.over {
		i.over, i.lost = true, i.late && i.buf.Len() > 0
	} else if ack, err := frame.Ack(); err == nil && !i.over {
		taken = !i.acked(frame.Offset, ack)
		i.over, i.taken, i.lost = taken, taken, taken && i.buf.Len() > 0
	}
	i.mu.Unlock()
	signal(i.nudge)
	signal(i.room)
	if taken && i.options.TakenOver != nil {
		i.options.TakenOver()
	}
}

// acked processes an ack. It returns false if another client is the writer. The caller holds mu.
func (i *Input) acked(offset int64, ack wire.StreamAck) bool {
	if i.writer == 0 {
		i.writer, i.base = ack.Writer, offset
		if i.options.Whole {
			known := min(offset, int64(i.buf.Len()))
			i.buf.Drop(int(known))
			i.skip = offset - known
		}
	}
	done := offset - i.base
	if ack.Writer != i.writer || done > int64(i.buf.Len()) {
		return false
	}
	if done > 0 {
		i.buf.Drop(int(done))
		i.base = offset
	}
	i.window = max(wire.InputWindow, min(int64(ack.Window), wire.CopyInputWindow))
	if !i.known {
		i.known, i.late, i.sent = true, false, i.base
	}
	i.sent = max(i.sent, i.base)
	return true
}

// Read reads input as long as the window permits, until In or ctx ends. It returns the error of In.
func (i *Input) Read(ctx context.Context) error {
	p := make([]byte, inputPiece)
	for {
		i.mu.Lock()
		room, least, over := int(i.window)-i.buf.Len(), leastRoom, i.over
		if i.window > wire.MaxInputWindow {
			least = copyPiece
		}
		i.mu.Unlock()
		if least > len(p) {
			p = make([]byte, least)
		}
		if over {
			room = inputPiece // input to discard
		}
		if room < least {
			select {
			case <-i.room:
			case <-ctx.Done():
				return nil
			}
			continue
		}
		n, err := i.options.In(ctx, p[:min(room, len(p))]) // discarded if over
		i.mu.Lock()
		skip := min(i.skip, int64(n))
		i.skip -= skip
		if !i.over {
			i.buf.Add(p[skip:n])
		}
		i.lost = i.lost || i.taken && n > 0
		i.ended = i.ended || errors.Is(err, io.EOF)
		i.mu.Unlock()
		signal(i.nudge)
		switch {
		case errors.Is(err, io.EOF), err != nil && ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		}
	}
}

// Missing reports whether the job may have received less input than it needed.
func (i *Input) Missing() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.lost || i.late && !i.over && i.buf.Len() > 0
}

// Send writes pending input to the current connection until ctx ends.
func (i *Input) Send(ctx context.Context) {
	var buf []byte
	for {
		conn, frame, due := i.due()
		if due {
			var err error
			if buf, err = wire.AppendFrame(buf[:0], frame); err == nil {
				_, err = conn.Write(buf)
			}
			if err == nil {
				continue
			}
			i.mu.Lock()
			if i.conn == conn {
				i.conn = nil // the reader of the connection detects the failure and opens the next one
			}
			i.mu.Unlock()
		} else if i.options.Sent != nil && i.sentAll() {
			i.options.Sent()
		}
		select {
		case <-i.nudge:
		case <-ctx.Done():
			return
		}
	}
}

func (i *Input) sentAll() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.eofSent && !i.over && i.buf.Len() == 0
}

// due returns the next frame, which is valid until the next call, and marks it as sent.
func (i *Input) due() (Conn, wire.Frame, bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.conn == nil || !i.known || i.over {
		return nil, wire.Frame{}, false
	}
	if i.resize {
		i.resize = false
		return i.conn, wire.ResizeFrame(i.sent, i.size), true
	}
	end := i.base + int64(i.buf.Len())
	allowed := min(end, i.base+i.window)
	switch {
	case i.sent < allowed:
		from, most := i.sent, int64(inputPiece)
		if i.window > wire.MaxInputWindow {
			most = copyPiece
		}
		i.piece = i.buf.Append(i.piece[:0], int(from-i.base), int(min(most, allowed-from)))
		i.sent += int64(len(i.piece))
		return i.conn, wire.Frame{Type: wire.FrameInput, Stream: wire.StreamStdin, Offset: from, Payload: i.piece}, true
	case i.ended && !i.eofSent && i.sent == end:
		i.eofSent = true
		return i.conn, wire.Frame{Type: wire.FrameEOF, Stream: wire.StreamStdin, Offset: end}, true
	}
	return nil, wire.Frame{}, false
}

// Resize sends the size of the client's terminal now and on each later connection.
func (i *Input) Resize(size wire.StreamResize) {
	i.mu.Lock()
	i.size, i.resize = size, true
	i.mu.Unlock()
	signal(i.nudge)
}
