package session

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/yamux"

	"rcd/internal/codec"
	"rcd/wire"
)

// The stream of a request has these bytes towards the program:
//
//	wire.ServiceCall, the whole request, and after the response perhaps keepConnection; or
//	wire.ServiceCall, and after the admission the bytes for the program
//
// The caller closes the stream when it needs no more. In the other direction there are frames: a kind, a
// length of two bytes and a payload. The first one is frameRefused, or else means that the request was admitted.

// frameKind is part of the protocol: append only.
type frameKind byte

const (
	frameRefused  frameKind = 1 // wire.ServiceRefusal
	frameAdmitted frameKind = 2 // only if the request follows its admission
	frameData     frameKind = 3 // bytes of the program
	// frameEnd: the program has closed the connection. A stream that ends without it was cut.
	frameEnd frameKind = 4
)

const (
	// keepConnection reports that the response is complete, and allows another request on its connection.
	keepConnection = 'K'

	frameHeader = 3
	// MaxWholeRequest limits a request that is sent before its admission, in bytes. It fits into the
	// window of a stream, so a refusal never waits for it.
	MaxWholeRequest = 192 << 10
	// maxCallMessage limits an encoded wire.ServiceCall or wire.ServiceRefusal, in bytes.
	maxCallMessage = 16 << 10
)

// ErrCallCut means that a request was sent and no response has arrived, so the program may have received it.
var ErrCallCut = errors.New("the connection was lost after the request was sent")

// callBuffer holds a frame. With its headers, it fits into two TLS records.
type callBuffer [32<<10 - 64]byte

var callBuffers = sync.Pool{New: func() any { return new(callBuffer) }}

// CallStream is an admitted request. Read returns the bytes of the program: with io.EOF if it has closed
// the connection, and with another error if they were cut. One goroutine may read while another writes,
// and any may close.
type CallStream struct {
	stream *yamux.Stream
	whole  bool
	kind   frameKind // of the current frame
	left   int       // unread bytes of its payload
	header [frameHeader]byte
}

// Call sends a request and returns when it is admitted. whole is the whole request, of at most
// MaxWholeRequest bytes; then the admission arrives with the response. With nil, the caller writes the
// request afterwards. ctx limits only this call. Unless the error wraps ErrCallCut, the program has
// received nothing. A refusal of the peer is a *wire.ServiceRefusal.
func (s *CallSession) Call(ctx context.Context, call wire.ServiceCall, whole []byte) (*CallStream, error) {
	call.Length = len(whole)
	stream, err := s.yamux.OpenStream()
	if err != nil {
		s.Close() // also if it has used all its numbers for streams
		return nil, fmt.Errorf("open a stream: %w", err)
	}
	c := &CallStream{stream: stream, whole: whole != nil}
	defer context.AfterFunc(ctx, func() { abort(stream) })()
	if err = writeOpening(stream, &call, whole); err == nil {
		err = c.nextFrame()
	}
	if err == nil && c.kind != frameRefused {
		return c, nil
	}
	defer abort(stream)
	switch {
	case err == nil:
		return nil, c.readRefusal()
	case c.whole:
		return nil, fmt.Errorf("%w: %w", ErrCallCut, err)
	}
	return nil, err
}

// writeOpening writes the first message and the request with one frame of yamux.
func writeOpening(stream *yamux.Stream, call *wire.ServiceCall, whole []byte) error {
	buffer := callBuffers.Get().(*callBuffer)
	defer callBuffers.Put(buffer)
	opening := bytes.NewBuffer(buffer[:0])
	if err := codec.WriteMessage(opening, call, maxCallMessage); err != nil {
		return err
	}
	_, err := stream.Write(append(opening.Bytes(), whole...))
	return err
}

func (c *CallStream) nextFrame() error {
	if _, err := io.ReadFull(c.stream, c.header[:]); err != nil {
		return unexpected(err)
	}
	c.kind, c.left = frameKind(c.header[0]), int(binary.BigEndian.Uint16(c.header[1:]))
	return nil
}

// unexpected replaces io.EOF, which yamux also returns when the session has failed.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (c *CallStream) readRefusal() error {
	payload, refusal := make([]byte, c.left), new(wire.ServiceRefusal)
	if _, err := io.ReadFull(c.stream, payload); err != nil {
		return fmt.Errorf("read a refusal: %w", err)
	}
	if err := codec.UnmarshalKnown(payload, refusal); err != nil {
		return fmt.Errorf("decode a refusal: %w", err)
	}
	return refusal
}

// Read implements io.Reader.
func (c *CallStream) Read(p []byte) (int, error) {
	for c.left == 0 {
		if c.kind == frameEnd {
			return 0, io.EOF
		}
		if err := c.nextFrame(); err != nil {
			return 0, err
		}
	}
	if c.kind != frameData {
		return 0, fmt.Errorf("unexpected frame of kind %d", c.kind)
	}
	n, err := c.stream.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, unexpected(err)
}

// Whole reports whether the request was sent with the call. Then Write must not be used.
func (c *CallStream) Whole() bool { return c.whole }

// Write sends bytes to the program.
func (c *CallStream) Write(p []byte) (int, error) { return c.stream.Write(p) }

// Keep is Close after a complete response that allows another request on its connection.
func (c *CallStream) Keep() {
	if c.whole && c.left == 0 {
		_, _ = c.stream.Write([]byte{keepConnection}) // without it, the host closes the connection
	}
	abort(c.stream)
}

// Close ends the request. The host closes its connection to the program.
func (c *CallStream) Close() error {
	abort(c.stream)
	return nil
}

// IncomingCall is a request of the peer that is neither admitted nor refused yet.
type IncomingCall struct {
	wire.ServiceCall
	Whole  []byte // the request; nil if it follows the admission
	stream *yamux.Stream
}

func readIncoming(stream *yamux.Stream) (*IncomingCall, error) {
	in := &IncomingCall{stream: stream}
	if err := codec.ReadMessage(stream, &in.ServiceCall, maxCallMessage); err != nil {
		return nil, err
	}
	if in.Length < 0 || in.Length > MaxWholeRequest {
		return nil, fmt.Errorf("a request of %d bytes", in.Length)
	}
	if in.Length == 0 {
		return in, nil
	}
	in.Whole = make([]byte, in.Length)
	_, err := io.ReadFull(stream, in.Whole)
	return in, err
}

// writeFrame writes a frame whose payload follows the room for its header in frame.
func (in *IncomingCall) writeFrame(kind frameKind, frame []byte) error {
	frame[0] = byte(kind)
	binary.BigEndian.PutUint16(frame[1:], uint16(len(frame)-frameHeader))
	_, err := in.stream.Write(frame)
	return err
}

func (in *IncomingCall) refuse(r wire.ServiceRefusal) {
	if payload, err := codec.Marshal(&r); err == nil && len(payload) <= maxCallMessage {
		_ = in.writeFrame(frameRefused, append(make([]byte, frameHeader), payload...)) // the caller is gone
	}
}

// Relay serves the request of a follower, on the leader. connect returns the admitted request on the host,
// or an error as CallSession.Call does. Its context ends when the follower closes the stream. Relay
// sends Whole unless connect has, and returns when the request has ended.
func (in *IncomingCall) Relay(ctx context.Context, connect func(context.Context) (*CallStream, error)) {
	ctx, cancel := context.WithCancel(ctx)
	connected := make(chan *CallStream, 1)
	var upstream sync.WaitGroup
	defer func() {
		close(connected)
		cancel()
		abort(in.stream)
		upstream.Wait()
	}()
	upstream.Go(func() {
		defer cancel()
		// A follower sends nothing more before the admission, so this read only notices that it is gone.
		var first [1]byte
		if _, err := io.ReadFull(in.stream, first[:]); err != nil {
			return
		}
		if host := <-connected; host != nil {
			if _, err := host.stream.Write(first[:]); err == nil && !host.whole {
				pipe(host.stream, in.stream, nil)
			}
		}
	})
	host, err := connect(ctx)
	if refusal, ok := errors.AsType[*wire.ServiceRefusal](err); ok {
		in.refuse(*refusal)
	}
	if err != nil {
		return
	}
	defer abort(host.stream)
	defer context.AfterFunc(ctx, func() { abort(host.stream); abort(in.stream) })()
	if in.Whole != nil && !host.whole {
		connected <- nil            // the host would pass keepConnection to the program
		_, _ = host.Write(in.Whole) // an error repeats in the read
	} else {
		connected <- host
	}
	head := host.header[:]
	if host.left == 0 { // no payload follows, and the follower waits for this frame
		if _, err := in.stream.Write(head); err != nil {
			return
		}
		head = nil
	}
	pipe(in.stream, host.stream, head)
}

// pipe copies until one side fails or ends. It writes head together with the first bytes.
func pipe(to io.Writer, from io.Reader, head []byte) {
	buffer := callBuffers.Get().(*callBuffer)
	defer callBuffers.Put(buffer)
	for at := copy(buffer[:], head); ; at = 0 {
		n, err := from.Read(buffer[at:])
		if n > 0 {
			if _, err := to.Write(buffer[:at+n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}
