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
	// streamCloseTimeout ends a stream whose peer does not close it.
	streamCloseTimeout = 30 * time.Second
)

// transport is one yamux session. After a write timeout, the whole session ends.
type transport struct {
	session *yamux.Session
	wait    sync.WaitGroup // calls of open whose caller has returned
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
	return &transport{session: session}, nil
}

// close ends the session and every stream in it, and waits for its goroutines.
func (t *transport) close() {
	t.session.Close()
	t.wait.Wait()
}

func (t *transport) done() <-chan struct{} { return t.session.CloseChan() }

// accept returns the next stream that the peer opened.
func (t *transport) accept(ctx context.Context) (net.Conn, error) {
	s, err := t.session.AcceptStreamWithContext(ctx)
	if err != nil {
		t.checkTimeout(err)
		return nil, err
	}
	return &stream{s, t}, nil
}

// open returns a new stream. yamux may block for as long as a write, so open returns earlier when
// ctx ends and closes the stream in the background.
func (t *transport) open(ctx context.Context) (net.Conn, error) {
	type result struct {
		s   *yamux.Stream
		err error
	}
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
		return &stream{r.s, t}, nil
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
	owner *transport
}

func (s *stream) Read(b []byte) (int, error) {
	n, err := s.Stream.Read(b)
	if err != nil {
		s.owner.checkTimeout(err)
	}
	return n, err
}

func (s *stream) Write(b []byte) (int, error) {
	n, err := s.Stream.Write(b)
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
		if err := c.Conn.SetWriteDeadline(time.Now().Add(c.limit)); err != nil {
			return 0, err
		}
		if _, err := c.Conn.Write(piece); err != nil {
			return 0, err
		}
	}
	return written, nil
}

// yamuxLog logs the messages of yamux at the debug level, because each is followed by an error that
// is handled here.
type yamuxLog struct{ logger *slog.Logger }

func (l yamuxLog) Print(v ...any) { l.logger.Debug("yamux", "text", fmt.Sprint(v...)) }
func (l yamuxLog) Printf(format string, v ...any) {
	l.logger.Debug("yamux", "text", fmt.Sprintf(format, v...))
}
func (l yamuxLog) Println(v ...any) { l.logger.Debug("yamux", "text", fmt.Sprint(v...)) }
