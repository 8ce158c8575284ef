package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/net/mux"
)

// writeChunk is the number of bytes that are written with one timeout.
const writeChunk = 64 << 10

// streams implements raft.StreamLayer on the shared port. Raft's addresses are node IDs here, which
// are resolved for each connection. Raft records votes by address, so a vote belongs to a node ID,
// not to the node that currently has an IP address.
type streams struct {
	listener net.Listener // the Raft channel
	dialer   *mux.Dialer
	resolve  func(id string) (string, error)
	check    func(peer mux.Identity) error // rejects a peer that is not a member
	onLost   func(peerID string)           // called when a peer has closed a connection that it opened
	onLater  func()                        // called when a peer is in a later generation of the cluster
	timeout  time.Duration

	mu     sync.Mutex // guards the next fields
	conns  map[*raftConn]struct{}
	closed bool
	paused chan struct{} // closed at the end of a pause; nil: no pause
}

// errPaused rejects a connection during a pause.
var errPaused = errors.New("this node does not take part in raft at the moment")

// Accept implements net.Listener.
func (s *streams) Accept() (net.Conn, error) {
	for {
		c, err := s.listener.Accept()
		if err != nil {
			return nil, err
		}
		peer := c.(*memberConn).Peer().NodeID
		tracked, err := s.track(&raftConn{Conn: c, owner: s, from: peer, lost: func() { s.onLost(peer) }})
		if !errors.Is(err, errPaused) {
			return tracked, err
		}
	}
}

// Dial implements raft.StreamLayer; address is a node ID.
func (s *streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if pause := s.pausing(); pause != nil {
		select {
		case <-pause:
		case <-ctx.Done():
			return nil, errPaused
		}
	}
	target, err := s.resolve(string(address))
	if err != nil {
		return nil, err
	}
	c, err := s.dialer.Dial(ctx, target, mux.Raft)
	if errors.Is(err, mux.ErrLaterGeneration) {
		s.onLater()
	}
	if err != nil {
		return nil, err
	}
	if got := c.Peer().NodeID; got != string(address) {
		c.Close()
		return nil, fmt.Errorf("%s at %s is node %s", address, target, got)
	}
	if err := s.check(c.Peer()); err != nil {
		c.Close()
		return nil, err
	}
	return s.track(&raftConn{Conn: c, owner: s, to: string(address), lost: func() {}})
}

// Addr implements net.Listener.
func (s *streams) Addr() net.Addr { return s.listener.Addr() }

// Close stops accepting and closes every connection. Raft's transport would keep them open until
// the peer closes them.
func (s *streams) Close() error {
	err := s.listener.Close()
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.resume()
	s.closeAll()
	return err
}

func (s *streams) closeAll() { s.closeIf(func(*raftConn) bool { return true }) }

func (s *streams) closeIf(match func(*raftConn) bool) {
	s.mu.Lock()
	var conns []*raftConn
	for c := range s.conns {
		if match(c) {
			conns = append(conns, c)
			delete(s.conns, c)
		}
	}
	s.mu.Unlock()
	for _, c := range conns {
		c.closed.Store(true)
		c.Conn.Close()
	}
}

// connectedFrom reports whether raft still uses a connection that a peer has opened.
func (s *streams) connectedFrom(peerID string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if c.from == peerID {
			return true
		}
	}
	return false
}

// incoming is a snapshot that the leader sends. Raft's main loop waits for its data, and the node cannot vote
// meanwhile. Therefore, if the leader has vanished, its connections are closed after one timeout. The leader itself
// tolerates the same pause.
type incoming struct {
	io.Reader
	owner *streams
	from  string
}

func (r *incoming) Read(p []byte) (int, error) {
	timer := time.AfterFunc(r.owner.timeout, func() {
		r.owner.closeIf(func(c *raftConn) bool { return c.from == r.from })
	})
	defer timer.Stop()
	return r.Reader.Read(p)
}

// pause stops the traffic of raft in both directions until resume: it closes the connections and rejects new
// ones.
func (s *streams) pause() {
	s.mu.Lock()
	if s.paused == nil {
		s.paused = make(chan struct{})
	}
	s.mu.Unlock()
	s.closeAll()
}

// resume ends a pause.
func (s *streams) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.paused != nil {
		close(s.paused)
		s.paused = nil
	}
}

// pausing returns a channel that is closed at the end of the current pause, or nil without one.
func (s *streams) pausing() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.paused
}

func (s *streams) track(c *raftConn) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		c.Conn.Close()
		return nil, net.ErrClosed
	}
	if s.paused != nil {
		c.Conn.Close()
		return nil, errPaused
	}
	s.conns[c] = struct{}{}
	return c, nil
}

// raftConn measures the deadlines of raft from the last progress instead of the start of an RPC. So
// a slow connection can transfer a large snapshot, and a dead one is still detected within one
// timeout. It also reports connections that the peer has closed.
type raftConn struct {
	net.Conn
	owner  *streams
	from   string // ID of the peer that has opened the connection, or "" if this node has
	to     string // ID of the peer to which this node has opened the connection, or ""
	lost   func()
	closed atomic.Bool // by this node

	write atomic.Int64 // timeout of each chunk, 0: none
	read  atomic.Int64 // timeout of the response after the last chunk
}

// SetDeadline is called by raft before a request and its response.
func (c *raftConn) SetDeadline(t time.Time) error {
	span := spanUntil(t)
	c.read.Store(int64(span))
	c.write.Store(int64(min(span, c.owner.timeout)))
	return c.Conn.SetDeadline(t)
}

// SetWriteDeadline is called by raft before a pipelined request, whose response has its own
// deadline.
func (c *raftConn) SetWriteDeadline(t time.Time) error {
	c.read.Store(0)
	c.write.Store(int64(min(spanUntil(t), c.owner.timeout)))
	return c.Conn.SetWriteDeadline(t)
}

func spanUntil(t time.Time) time.Duration {
	if t.IsZero() {
		return 0
	}
	return max(time.Until(t), 1)
}

func (c *raftConn) Write(p []byte) (written int, err error) {
	for len(p) > 0 && err == nil {
		if span := time.Duration(c.write.Load()); span > 0 {
			if err := c.Conn.SetWriteDeadline(time.Now().Add(span)); err != nil {
				return written, err
			}
		}
		var n int
		n, err = c.Conn.Write(p[:min(len(p), writeChunk)])
		written, p = written+n, p[n:]
	}
	c.report(err)
	if span := time.Duration(c.read.Load()); span > 0 && err == nil {
		err = c.Conn.SetReadDeadline(time.Now().Add(span))
	}
	return written, err
}

func (c *raftConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.report(err)
	return n, err
}

// report calls lost if the error of a read or a write means that the peer has closed the connection.
func (c *raftConn) report(err error) {
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !c.closed.Load() {
		c.lost()
	}
}

func (c *raftConn) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	c.owner.mu.Lock()
	delete(c.owner.conns, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
