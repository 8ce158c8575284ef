package mux

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"time"
)

// queueTimeout limits how long a handshake waits for a slot. It exceeds the timeouts of agents and
// rc, so that the peer decides when to give up.
const queueTimeout = 10 * time.Second

var (
	errQueueTimeout = errors.New("the controller is overloaded: too many handshakes are waiting")
	errHungUp       = fmt.Errorf("the peer has given up: %w", io.EOF)
)

// paced reports whether handshakes of type t must wait for a slot. Handshakes between controllers
// do not, except for FromFollower, because a follower opens one such connection for each agent
// connection that it relays.
func (t Type) paced() bool { return !t.Controllers() || t == FromFollower }

// pacer limits how many TLS handshakes use the CPU at once, by giving each a slot. Without it,
// thousands of handshakes would fill the Go scheduler's run queue, and Raft heartbeats would wait
// there for seconds.
//
// Connection types take turns. Within a type, the newest handshake goes first: peers give up after
// about a second, so a long first-in, first-out queue would serve every peer too late. A pacer is
// safe for concurrent use.
type pacer struct {
	mu      sync.Mutex          // guards the next fields
	free    int                 // unused slots; 0 while any handshake is waiting
	waiting map[Type]*list.List // of chan struct{}, which is closed to pass on a slot; newest last
	order   []Type              // the types with waiting handshakes, next first
}

// newPacer returns a pacer that leaves half of the CPUs to other work.
func newPacer() *pacer {
	return &pacer{free: max(runtime.GOMAXPROCS(0)/2, 1), waiting: map[Type]*list.List{}}
}

// acquire waits for a slot. It fails after queueTimeout, or when gone is closed.
func (p *pacer) acquire(kind Type, gone <-chan struct{}) (err error) {
	p.mu.Lock()
	if p.free > 0 {
		p.free--
		p.mu.Unlock()
		return nil
	}
	if p.waiting[kind] == nil {
		p.waiting[kind] = list.New()
		p.order = append(p.order, kind)
	}
	granted := make(chan struct{})
	place := p.waiting[kind].PushBack(granted)
	p.mu.Unlock()

	timeout := time.NewTimer(queueTimeout)
	defer timeout.Stop()
	select {
	case <-granted:
		return nil
	case <-gone:
		err = errHungUp
	case <-timeout.C:
		err = errQueueTimeout
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-granted:
		return nil
	default:
		p.remove(kind, place)
		return err
	}
}

// release passes a slot to the next handshake.
func (p *pacer) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.order) == 0 {
		p.free++
		return
	}
	kind := p.order[0]
	p.order = append(p.order[1:], kind)
	next := p.waiting[kind].Back()
	p.remove(kind, next)
	close(next.Value.(chan struct{}))
}

// remove removes a waiting handshake. The caller holds mu.
func (p *pacer) remove(kind Type, place *list.Element) {
	p.waiting[kind].Remove(place)
	if p.waiting[kind].Len() == 0 {
		delete(p.waiting, kind)
		p.order = slices.DeleteFunc(p.order, func(t Type) bool { return t == kind })
	}
}

// pacedConn is the accepted connection underneath a TLS connection. It holds a slot from receiving
// the ClientHello until it writes the response. That period covers the expensive key exchange and
// signature, and never includes waiting for the peer.
type pacedConn struct {
	*Limited
	holdsSlot bool // changed only by the goroutine of the handshake
}

type pacedConnKey struct{}

// handshake runs the TLS handshake of conn, which wraps c. The TLS configuration of conn must call
// awaitSlot.
func (c *pacedConn) handshake(conn *tls.Conn) error {
	defer c.releaseSlot()
	return conn.HandshakeContext(context.WithValue(context.Background(), pacedConnKey{}, c))
}

// awaitSlot waits until the handshake of a ClientHello may continue, and restarts its deadline.
func awaitSlot(hello *tls.ClientHelloInfo, kind Type) error {
	c := hello.Context().Value(pacedConnKey{}).(*pacedConn)
	var err error
	if kind.paced() {
		err = c.owner.pacer.acquire(kind, c.gone)
		c.holdsSlot = err == nil
	}
	if err == nil && c.PeerClosed() {
		err = errHungUp
	}
	if err != nil {
		// Close the connection before crypto/tls sends an alert. An agent would take the alert to
		// mean that this port does not accept agents.
		_ = c.Close()
		return err
	}
	return c.SetDeadline(time.Now().Add(handshakeTimeout))
}

func (c *pacedConn) releaseSlot() {
	if c.holdsSlot {
		c.holdsSlot = false
		c.owner.pacer.release()
	}
}

// Write implements net.Conn.
func (c *pacedConn) Write(p []byte) (int, error) {
	c.releaseSlot()
	return c.Limited.Write(p)
}
