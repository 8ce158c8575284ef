package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"rcd/internal/fair"
	"rcd/wire"
)

const (
	// bytesWait is how long OpenStream waits for the agent to open a bytes session.
	bytesWait = 3 * time.Second
	// bytesIdle is how long a bytes session without streams is kept.
	bytesIdle = time.Minute
	// bytesRequestInterval is the minimum time between two requests for a bytes session, because an
	// agent opens one for each request.
	bytesRequestInterval = time.Second
	// maxStreams limits the streams of one bytes session.
	maxStreams = 1024
)

// ErrTooManyStreams: the bytes session of the host has the maximum number of streams.
var ErrTooManyStreams = errors.New("too many streams to the host are open")

// errIdle ends an unused bytes session.
var errIdle = errors.New("no stream in use")

// bulkSession is the bytes session of one agent, on the leader.
type bulkSession struct {
	hub      *Hub
	instance string
	through  string // follower that forwards the connection, or ""
	t        *transport
	cancel   context.CancelCauseFunc
	users    *fair.Slots // see OpenStreamFor

	// Guarded by hub.mu.
	streams int
	lastUse time.Time
}

// ServeBytes serves one accepted bytes connection until it ends, and closes it. peerHost is as for
// ServeControl. OpenStream uses the session. It ends with the epoch, when the agent process or the
// session of the host is replaced, or after a minute without streams.
func (h *Hub) ServeBytes(ctx context.Context, conn net.Conn, peerHost string) error {
	defer conn.Close()
	t, err := newTransport(conn, bulkProfile, false, h.log)
	if err != nil {
		return err
	}
	defer t.close()
	hello, err := readBytesHello(ctx, t)
	if err != nil {
		return fmt.Errorf("bytes session of %q: %w", peerHost, err)
	}
	role, _ := h.backend.Role()
	if !hostAllowed(peerHost, hello.Host) || !role.Leading || role.Term != hello.Term {
		return fmt.Errorf("bytes session of %q for host %q and term %d is not for this leader", peerHost, hello.Host, hello.Term)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(context.Canceled)
	defer context.AfterFunc(role.Epoch, func() { cancel(errEpochEnded) })()
	b := &bulkSession{hub: h, instance: hello.Instance, through: throughOf(conn), t: t, cancel: cancel, users: fair.NewSlots(maxStreams, maxStreams), lastUse: time.Now()}
	if !h.attachBytes(hello, b) {
		return fmt.Errorf("bytes session of %q: %w", hello.Host, ErrNotAttached)
	}
	defer h.detachBytes(hello.Host, b)
	return b.waitIdle(ctx, hello.Host)
}

func readBytesHello(ctx context.Context, t *transport) (wire.BytesHello, error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	conn, err := t.accept(ctx)
	if err != nil {
		return wire.BytesHello{}, fmt.Errorf("accept first stream: %w", err)
	}
	defer conn.Close()
	in := &messages{conn: conn}
	msg, err := in.receive(helloTimeout)
	if err != nil {
		return wire.BytesHello{}, fmt.Errorf("read bytes hello: %w", err)
	}
	if msg.BytesHello == nil {
		return wire.BytesHello{}, fmt.Errorf("read bytes hello: got %s", describe(msg))
	}
	return *msg.BytesHello, nil
}

func (h *Hub) attachBytes(hello wire.BytesHello, b *bulkSession) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.hosts[hello.Host]
	if e == nil || e.control == nil || e.instance != hello.Instance {
		return false
	}
	if e.bulk != nil {
		e.bulk.cancel(errReplaced)
	}
	e.bulk = b
	e.wakeReaders()
	return true
}

// wakeReaders lets the callers of OpenStream check the sessions of the host again. The caller holds Hub.mu.
func (e *hostEntry) wakeReaders() {
	if e.bulkArrived != nil {
		close(e.bulkArrived)
		e.bulkArrived = nil
	}
}

func (h *Hub) detachBytes(host string, b *bulkSession) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.hosts[host]; e != nil && e.bulk == b {
		e.bulk = nil
	}
}

// waitIdle waits until the session ends or has been idle for too long.
func (b *bulkSession) waitIdle(ctx context.Context, host string) error {
	timer := time.NewTimer(bytesIdle)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-b.t.done():
			return errors.New("bytes connection ended")
		case <-timer.C:
			left := b.idleLeft(host)
			if left <= 0 {
				return errIdle
			}
			timer.Reset(left)
		}
	}
}

// idleLeft returns the remaining time until the session is idle for too long. If that is over, it
// also removes the session from the hub.
func (b *bulkSession) idleLeft(host string) time.Duration {
	b.hub.mu.Lock()
	defer b.hub.mu.Unlock()
	if b.streams > 0 {
		return bytesIdle
	}
	left := bytesIdle - time.Since(b.lastUse)
	if e := b.hub.hosts[host]; left <= 0 && e != nil && e.bulk == b {
		e.bulk = nil
	}
	return left
}

// OpenStream opens a new byte stream to the agent of a host. If the host has no bytes session, the
// agent has three seconds to open one. The caller closes the stream. Errors are ErrNotAttached,
// ErrNoBytes, ErrTooManyStreams, the cause with which ctx ended, or an error of the session. A
// retry may succeed after any of them.
func (h *Hub) OpenStream(ctx context.Context, host string) (net.Conn, error) {
	b, err := h.bytesSession(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("stream to %s: %w", host, err)
	}
	return b.open(ctx, host, b.release)
}

// OpenStreamFor is OpenStream for the job of a user. Users share the streams of a host by the rule of
// package fair.
func (h *Hub) OpenStreamFor(ctx context.Context, host, user string) (net.Conn, error) {
	b, err := h.bytesSession(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("stream to %s: %w", host, err)
	}
	if !b.users.Acquire(user) {
		b.release()
		return nil, fmt.Errorf("stream to %s: %w", host, ErrTooManyStreams)
	}
	return b.open(ctx, host, func() {
		b.users.Release(user)
		b.release()
	})
}

// open opens a stream that is already counted. It calls release after an error, or when the stream is
// closed.
func (b *bulkSession) open(ctx context.Context, host string, release func()) (net.Conn, error) {
	conn, err := b.t.open(ctx)
	if err != nil {
		release()
		return nil, fmt.Errorf("stream to %s: %w", host, err)
	}
	return &bulkStream{Conn: conn, release: sync.OnceFunc(release)}, nil
}

// bytesSession returns the session of the host and counts a new stream in it.
func (h *Hub) bytesSession(ctx context.Context, host string) (*bulkSession, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, bytesWait, ErrNoBytes)
	defer cancel()
	for {
		b, arrived, err := h.acquireBytes(host)
		if b != nil || err != nil {
			return b, err
		}
		select {
		case <-arrived:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// acquireBytes returns the session, or a channel that is closed when there may be one. It requests a
// session from the agent if no other caller has just done so.
func (h *Hub) acquireBytes(host string) (*bulkSession, <-chan struct{}, error) {
	h.mu.Lock()
	e := h.hosts[host]
	if e == nil || e.control == nil {
		h.mu.Unlock()
		return nil, nil, ErrNotAttached
	}
	// If the host now connects in another way, the bytes session follows with the next stream. The old
	// way may be dead without an error. The open streams resume in the new session.
	if b := e.bulk; b != nil && b.through == e.control.through && !b.t.session.IsClosed() {
		defer h.mu.Unlock()
		if b.streams >= maxStreams {
			return nil, nil, ErrTooManyStreams
		}
		b.streams++
		return b, nil, nil
	}
	if e.bulkArrived == nil {
		e.bulkArrived = make(chan struct{})
	}
	arrived, control := e.bulkArrived, e.control
	request := time.Since(e.bulkRequested) >= bytesRequestInterval
	if request {
		e.bulkRequested = time.Now()
	}
	h.mu.Unlock()
	if !request {
		return nil, arrived, nil
	}
	if err := control.orderSession(wire.OrderBytes); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrNotAttached, err)
	}
	return nil, arrived, nil
}

func (b *bulkSession) release() {
	b.hub.mu.Lock()
	defer b.hub.mu.Unlock()
	b.streams--
	b.lastUse = time.Now()
}

// bulkStream updates the number of streams when it is closed.
type bulkStream struct {
	net.Conn
	release func()
}

func (s *bulkStream) Close() error {
	defer s.release()
	return s.Conn.Close()
}
