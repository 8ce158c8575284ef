package session

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/yamux"

	"rcd/internal/net/progress"
)

const (
	// callPing is the interval between pings on a connection for service requests. The connection
	// is closed if the peer neither sends nor accepts bytes for callPing plus callSilence. That is
	// longer than the timeout of an agent's main session, because interrupted requests cannot
	// resume.
	callPing    = 2 * time.Second
	callSilence = 10 * time.Second
	// callQueue is how long a ping or frame may wait behind other frames on a connection that is
	// still making progress.
	callQueue = 5 * time.Minute
	// callWindow is how many unread bytes the peer may send on one stream. It is the smallest
	// window that yamux allows, because there may be thousands of slow callers.
	callWindow = 256 << 10
	// callBacklog is how many streams may wait to be accepted.
	callBacklog = 1024
	// maxIdleWorkers is how many idle goroutines a session keeps for handling future requests.
	maxIdleWorkers = 64
)

// CallSession is a connection that carries only requests for services, each in a stream of its own: from
// a follower to the leader, or from the leader to a host. Its methods may be called concurrently.
type CallSession struct {
	yamux *yamux.Session
	conn  *batchConn
}

// NewCallSession starts a session on conn. dialed is true if this side opened the connection. The
// caller must call Close, even if the session has already ended.
func NewCallSession(conn net.Conn, dialed bool, logger *slog.Logger) (*CallSession, error) {
	build := yamux.Server
	if dialed {
		build = yamux.Client
	}
	batched := newBatchConn(conn)
	session, err := build(batched, &yamux.Config{
		AcceptBacklog: callBacklog, MaxStreamWindowSize: callWindow,
		EnableKeepAlive: true, KeepAliveInterval: callPing,
		ConnectionWriteTimeout: callQueue, StreamCloseTimeout: streamCloseTimeout,
		Logger: yamuxLog{logger},
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start yamux: %w", err), batched.Close())
	}
	return &CallSession{yamux: session, conn: batched}, nil
}

// Close ends the session, aborts its requests, and closes the connection.
func (s *CallSession) Close() {
	_ = s.yamux.Close() // always nil
	<-s.conn.flushed
}

// Done returns a channel that is closed when the session has ended.
func (s *CallSession) Done() <-chan struct{} { return s.yamux.CloseChan() }

// Ended reports whether the session has ended.
func (s *CallSession) Ended() bool { return s.yamux.IsClosed() }

// Serve calls serve concurrently for each request from the peer, until the session or ctx ends. It
// then cancels the context of those calls, closes the session, and waits for them to return.
func (s *CallSession) Serve(ctx context.Context, serve func(context.Context, *IncomingCall)) error {
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer func() {
		cancel()
		s.Close()
		calls.Wait()
	}()
	// Workers are reused across requests, because a new goroutine spends significant time growing
	// its stack.
	next, idleWorkers := make(chan *yamux.Stream), make(chan struct{}, maxIdleWorkers)
	defer close(next)
	work := func(stream *yamux.Stream) {
		for stream != nil {
			if in, err := readIncoming(stream); err == nil {
				serve(ctx, in)
			}
			abort(stream)
			select {
			case idleWorkers <- struct{}{}:
				stream = <-next
				<-idleWorkers
			default:
				return
			}
		}
	}
	for {
		stream, err := s.yamux.AcceptStreamWithContext(ctx)
		if err != nil {
			return err
		}
		select {
		case next <- stream:
		default:
			calls.Go(func() { work(stream) })
		}
	}
}

// abort closes a stream in both directions. yamux's Close only ends writing, and would leave a Read
// blocked until the peer closes too.
func abort(stream *yamux.Stream) {
	_ = stream.Close() // neither call can fail
	_ = stream.SetReadDeadline(time.Unix(1, 0))
}

// maxBatch is how many bytes a batchConn buffers before Write blocks.
const maxBatch = 256 << 10

// batchConn writes in the background, so that the frames of concurrent requests share a TLS record and
// a system call. yamux writes each header and each body on its own. A failed write closes the connection.
type batchConn struct {
	net.Conn
	flushed chan struct{} // closed when the writing goroutine (flush) has returned

	mu      sync.Mutex // guards the fields below
	changed sync.Cond
	pending []byte
	closed  bool
}

func newBatchConn(conn net.Conn) *batchConn {
	c := &batchConn{Conn: conn, flushed: make(chan struct{})}
	c.changed.L = &c.mu
	go c.flush()
	return c
}

// Write implements net.Conn.
func (c *batchConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.pending) >= maxBatch && !c.closed {
		c.changed.Wait()
	}
	if c.closed {
		return 0, net.ErrClosed
	}
	c.pending = append(c.pending, p...)
	c.changed.Broadcast()
	return len(p), nil
}

// Read implements net.Conn. It times out if the peer neither sends nor accepts bytes.
func (c *batchConn) Read(p []byte) (int, error) {
	c.renewRead()
	return c.Conn.Read(p)
}

func (c *batchConn) renewRead() {
	_ = c.SetReadDeadline(time.Now().Add(callPing + callSilence)) // the next read reports any error
}

// Close implements net.Conn. It discards pending bytes.
func (c *batchConn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.changed.Broadcast()
	c.mu.Unlock()
	return c.Conn.Close()
}

func (c *batchConn) flush() {
	defer close(c.flushed)
	var batch []byte
	out := progress.Writer{W: c.Conn, Piece: writePiece, Renew: func() error { return c.SetWriteDeadline(time.Now().Add(callSilence)) }}
	for c.awaitPending() {
		runtime.Gosched() // let runnable requests add their frames to this batch
		c.mu.Lock()
		batch, c.pending = c.pending, batch[:0]
		c.changed.Broadcast()
		c.mu.Unlock()
		begun := time.Now()
		if _, err := out.Write(batch); err != nil {
			_ = c.Close() // yamux notices when its next read fails
		} else if time.Since(begun) >= slowWrite {
			// The write was slow because it waited for the peer to read. That shows that the peer
			// is alive, so extend the read deadline.
			c.renewRead()
		}
	}
}

// awaitPending waits for bytes to write. It returns false after Close.
func (c *batchConn) awaitPending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.pending) == 0 && !c.closed {
		c.changed.Wait()
	}
	return !c.closed
}
