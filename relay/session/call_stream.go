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

// Each HTTP request for a service has its own stream. The side that opens the stream sends one of:
//
//   - A wire.ServiceCall followed at once by the whole request. After reading the response, it may
//     also send keepConnection.
//   - A wire.ServiceCall alone. It sends the request only after the other side has accepted it.
//
// The opening side closes the stream when it is done. The other side replies with frames, each with
// a kind byte, a two-byte length and a payload. Unless the first frame is frameRefused, the request
// was accepted ("admitted").

// frameKind values are part of the protocol, so only add new ones.
type frameKind byte

const (
	frameRefused  frameKind = 1 // the payload is a wire.ServiceRefusal
	frameAdmitted frameKind = 2 // the request is accepted; sent only if the caller has yet to send it
	frameData     frameKind = 3 // the payload is part of the program's response
	// frameEnd means that the service's program closed its connection. A stream that ends without
	// this frame was interrupted.
	frameEnd frameKind = 4
)

const (
	// keepConnection is a byte sent to the host after a complete response. It tells the host that
	// it may reuse its connection to the service's program for another request.
	keepConnection = 'K'

	frameHeader = 3
	// MaxWholeRequest is the size limit, in bytes, of a service request that is sent without first
	// waiting for the host to accept it. Such a request fits in a stream's flow control window, so
	// the sender never blocks on the write, and sees at once if the host declines the request.
	MaxWholeRequest = 192 << 10
	// maxCallMessage limits an encoded wire.ServiceCall or wire.ServiceRefusal, in bytes.
	maxCallMessage = 16 << 10
)

// ErrCallCut means that a request was sent and no response has arrived, so the program may have received it.
var ErrCallCut = errors.New("the connection was lost after the request was sent")

// callBuffer is a buffer for one frame of a service request or response. Its size lets the frame
// fit into two 16 KiB TLS records even after protocol headers are added.
type callBuffer [32<<10 - 64]byte

var callBuffers = sync.Pool{New: func() any { return new(callBuffer) }}

// CallStream is a service request that the peer has accepted ("admitted"). Read returns the service
// program's response, followed by io.EOF if the program closed the connection, or by another error
// if the response was interrupted. One goroutine may read while another writes, and any goroutine
// may close the stream.
type CallStream struct {
	stream *yamux.Stream
	whole  bool
	kind   frameKind // of the current frame
	left   int       // unread bytes of its payload
	header [frameHeader]byte
}

// Call sends a service request and returns once the peer has accepted it. If whole is not nil, it
// is the entire request, of at most MaxWholeRequest bytes, and the start of the response signals
// acceptance. Otherwise the caller writes the request to the returned stream. ctx applies only
// until Call returns. After an error, the service's program has received nothing, unless the error
// wraps ErrCallCut. If the peer refuses the request, the error is a *wire.ServiceRefusal.
func (s *CallSession) Call(ctx context.Context, call wire.ServiceCall, whole []byte) (*CallStream, error) {
	call.Length = len(whole)
	stream, err := s.yamux.OpenStream()
	if err != nil {
		s.Close() // the session is unusable, even if it has only run out of stream IDs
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

// writeOpening writes the wire.ServiceCall and the request in a single yamux frame.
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

// unexpected converts io.EOF to io.ErrUnexpectedEOF, because yamux also returns io.EOF when the
// session fails.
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

// Whole reports whether CallSession.Call has already sent the entire HTTP request. If so, Write
// must not be called.
func (c *CallStream) Whole() bool { return c.whole }

// Write sends part of the HTTP request to the service's program.
func (c *CallStream) Write(p []byte) (int, error) { return c.stream.Write(p) }

// Keep is like Close, but lets the host reuse its connection to the service's program. Call it only
// after reading a complete HTTP response that permits keep-alive.
func (c *CallStream) Keep() {
	if c.whole && c.left == 0 {
		_, _ = c.stream.Write([]byte{keepConnection}) // on failure, the host just closes the connection
	}
	abort(c.stream)
}

// Close ends the request. The host closes its connection to the program.
func (c *CallStream) Close() error {
	abort(c.stream)
	return nil
}

// IncomingCall is a service request from the peer that has not yet been accepted or refused.
type IncomingCall struct {
	wire.ServiceCall
	Whole  []byte // the entire HTTP request, or nil if the peer sends it only after acceptance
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

// writeFrame fills in a frame's header and writes the frame. The payload must start at
// frame[frameHeader].
func (in *IncomingCall) writeFrame(kind frameKind, frame []byte) error {
	frame[0] = byte(kind)
	binary.BigEndian.PutUint16(frame[1:], uint16(len(frame)-frameHeader))
	_, err := in.stream.Write(frame)
	return err
}

func (in *IncomingCall) refuse(r wire.ServiceRefusal) {
	if payload, err := codec.Marshal(&r); err == nil && len(payload) <= maxCallMessage {
		_ = in.writeFrame(frameRefused, append(make([]byte, frameHeader), payload...)) // fails only if the caller is gone
	}
}

// Relay runs on the leader. It passes a service request that a follower has forwarded on to the
// service's host, and copies data both ways until the request ends. connect must return a stream on
// which the host has accepted the request, or an error like those of CallSession.Call. The context
// passed to connect is canceled when the follower closes its stream. Relay sends in.Whole to the
// host unless connect has already done so.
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
		// The follower sends nothing more until the host has accepted the request. Until then, this
		// read serves only to detect that the follower has closed the stream.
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
		// The host treats everything on this stream as request data. Forward nothing else from the
		// follower, or its keepConnection byte would reach the service's program.
		connected <- nil
		_, _ = host.Write(in.Whole) // the next read reports any error
	} else {
		connected <- host
	}
	head := host.header[:]
	// head is the header of the host's first frame, which Call has already read. If the frame has
	// no payload, forward it now, because the follower waits for it before sending the request.
	if host.left == 0 {
		if _, err := in.stream.Write(head); err != nil {
			return
		}
		head = nil
	}
	pipe(in.stream, host.stream, head)
}

// pipe copies data until a read or write fails, or the reader reaches EOF. It prepends head to the
// first write.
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
