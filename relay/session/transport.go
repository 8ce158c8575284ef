package session

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"rcd/internal/net/progress"
)

// profile contains the parameters of one kind of connection.
type profile struct {
	// write is how long a write may make no progress before the session ends.
	write time.Duration
	// window is how many unread bytes the peer may send on one stream.
	window uint32
	// backlog is how many streams may wait to be accepted.
	backlog int
}

var (
	// controlProfile: one stream of small messages. Three seconds without progress are longer than
	// any pause of a healthy host, and shorter than the read deadline of the peer.
	controlProfile = profile{write: 3 * time.Second, window: 1 << 20, backlog: 8}
	// bulkProfile: many streams of output. The window carries 1 Gbit/s over
	// 30 ms.
	bulkProfile = profile{write: 30 * time.Second, window: 4 << 20, backlog: 256}
)

const (
	// writePiece is the maximum size of a write with one deadline, so that the deadline measures
	// progress and not the size of a message. A frame of output with its times fits into one.
	writePiece = 160 << 10
	// slowWrite is the time from which a write has waited for the network, and not for a CPU.
	slowWrite = 250 * time.Millisecond
	// slowPiece is the size of frames for slowFor after such a write. yamux delivers only complete frames,
	// and streams take turns by frames. With large ones, their readers would time out.
	slowPiece = 8 << 10
	slowFor   = 10 * time.Second
	// streamCloseTimeout ends a stream whose peer does not close it.
	streamCloseTimeout = 30 * time.Second
)

// transport is one yamux session. After a write timeout, the whole session ends.
type transport struct {
	session *yamux.Session
	conn    *deadlineConn

	mu     sync.Mutex     // guards closed, and orders each first Add of a call before Wait
	closed bool           // close has begun to wait
	wait   sync.WaitGroup // calls of open, and their goroutines
}

func newTransport(conn net.Conn, p profile, client bool, logger *slog.Logger) (*transport, error) {
	config := &yamux.Config{
		AcceptBacklog:          p.backlog,
		EnableKeepAlive:        false,
		KeepAliveInterval:      time.Minute, // unused, but must not be zero
		ConnectionWriteTimeout: p.write,
		MaxStreamWindowSize:    p.window,
		StreamOpenTimeout:      p.write,
		StreamCloseTimeout:     streamCloseTimeout,
		Logger:                 yamuxLog{logger},
	}
	guarded := &deadlineConn{Conn: conn, limit: p.write}
	build := yamux.Server
	if client {
		build = yamux.Client
	}
	session, err := build(guarded, config)
	if err != nil {
		return nil, fmt.Errorf("start yamux: %w", err)
	}
	return &transport{session: session, conn: guarded}, nil
}

// close ends the session and every stream in it, and waits for its goroutines.
func (t *transport) close() {
	t.session.Close()
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wait.Wait()
}

// enter counts a call of open, unless the transport is closed.
func (t *transport) enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wait.Add(1)
	}
	return !t.closed
}

func (t *transport) done() <-chan struct{} { return t.session.CloseChan() }

// accept returns the next stream that the peer opened.
func (t *transport) accept(ctx context.Context) (net.Conn, error) {
	s, err := t.session.AcceptStreamWithContext(ctx)
	if err != nil {
		t.checkTimeout(err)
		return nil, err
	}
	return &stream{Stream: s, owner: t}, nil
}

// open returns a new stream. yamux may block for as long as a write, so open returns earlier when
// ctx ends and closes the stream in the background.
func (t *transport) open(ctx context.Context) (net.Conn, error) {
	type result struct {
		s   *yamux.Stream
		err error
	}
	if !t.enter() {
		return nil, yamux.ErrSessionShutdown
	}
	defer t.wait.Done()
	opened := make(chan result, 1)
	t.wait.Add(1)
	go func() {
		defer t.wait.Done()
		s, err := t.session.OpenStream()
		if err == nil && ctx.Err() != nil {
			s.Close()
			err = ctx.Err()
		}
		opened <- result{s, err}
	}()
	select {
	case r := <-opened:
		if r.err != nil {
			t.checkTimeout(r.err)
			return nil, r.err
		}
		return &stream{Stream: r.s, owner: t}, nil
	case <-ctx.Done():
		t.wait.Add(1)
		go func() {
			defer t.wait.Done()
			if r := <-opened; r.err == nil {
				r.s.Close()
			}
		}()
		return nil, ctx.Err()
	}
}

// checkTimeout ends the session after a write timeout. yamux would continue after a partial frame,
// and the peer would wait forever.
func (t *transport) checkTimeout(err error) {
	if errors.Is(err, yamux.ErrConnectionWriteTimeout) {
		t.session.Close()
	}
}

// stream is a stream that ends its session after a write timeout.
type stream struct {
	*yamux.Stream
	owner   *transport
	writing sync.Mutex // held during Write, so that the pieces of two calls do not mix
}

func (s *stream) Read(b []byte) (int, error) {
	n, err := s.Stream.Read(b)
	if err != nil {
		s.owner.checkTimeout(err)
	}
	return n, err
}

func (s *stream) Write(b []byte) (int, error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	out := progress.Writer{W: s.Stream, Piece: len(b), Renew: func() error { return nil }}
	if s.owner.conn.slow.Left(slowFor) > 0 {
		out.Piece = slowPiece
	}
	n, err := out.Write(b)
	if err != nil {
		s.owner.checkTimeout(err)
	}
	return n, err
}

func (s *stream) Close() error {
	err := s.Stream.Close()
	if err != nil {
		s.owner.checkTimeout(err)
	}
	return err
}

// deadlineConn sets a deadline for each part of a write. yamux ends the session after a timeout.
//
// yamux writes the header of a frame before its data. Together they are one TLS record less, and the peer wakes up
// once. Only the goroutine of yamux that sends calls Write.
type deadlineConn struct {
	net.Conn
	limit time.Duration
	piece []byte // begins with a header that is not written yet

	waited time.Duration // in writes, for the last sent bytes
	sent   int
	slow   progress.Mark // when a writePiece of bytes has last taken slowWrite
}

const (
	// yamuxHeader is the length of a header. Its second byte is the type, and the last four are the length of the data
	// for yamuxData.
	yamuxHeader = 12
	yamuxData   = 0
)

func (c *deadlineConn) Write(b []byte) (int, error) {
	if len(c.piece) == 0 && len(b) == yamuxHeader && b[1] == yamuxData && binary.BigEndian.Uint32(b[8:]) > 0 {
		c.piece = append(c.piece, b...)
		return len(b), nil
	}
	written := 0
	for written < len(b) {
		piece := b[written:min(len(b), written+writePiece-len(c.piece))]
		written += len(piece)
		if len(c.piece) > 0 {
			c.piece = append(c.piece, piece...)
			piece, c.piece = c.piece, c.piece[:0]
		}
		begun := time.Now()
		if err := c.Conn.SetWriteDeadline(begun.Add(c.limit)); err != nil {
			return 0, err
		}
		if _, err := c.Conn.Write(piece); err != nil {
			return 0, err
		}
		c.measure(len(piece), time.Since(begun))
	}
	return written, nil
}

// measure adds up writes, because each small one is quick on a slow link too.
func (c *deadlineConn) measure(n int, took time.Duration) {
	c.sent, c.waited = c.sent+n, c.waited+took
	if c.waited >= slowWrite {
		c.slow.Touch()
	}
	if c.waited >= slowWrite || c.sent >= writePiece {
		c.sent, c.waited = 0, 0
	}
}

// yamuxLog logs the messages of yamux at the debug level, because each is followed by an error that
// is handled here.
type yamuxLog struct{ logger *slog.Logger }

func (l yamuxLog) Print(v ...any) { l.logger.Debug("yamux", "text", fmt.Sprint(v...)) }
func (l yamuxLog) Printf(format string, v ...any) {
	l.logger.Debug("yamux", "text", fmt.Sprintf(format, v...))
}
func (l yamuxLog) Println(v ...any) { l.logger.Debug("yamux", "text", fmt.Sprint(v...)) }
