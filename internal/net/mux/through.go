package mux

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"rcd/internal/net/progress"
)

// An agent that cannot connect to the leader reaches it through a follower:
//
//	agent ── ToLeader ──> follower ── FromFollower ──> leader
//
// The follower connects to the leader, sends it the address of the agent in a frame, and reports to
// the agent in another frame that the way is open, or why it is not. From then on it only copies
// bytes. In them, the agent and the leader run their usual handshake, with TLS of their own. So the
// leader checks the agent as on a direct connection, and the follower cannot read or change the data.

// forwardTimeout limits each step of the connect of a follower to the leader. The agent waits longer.
const forwardTimeout = time.Second

// ForwardedAddr is the remote address of an agent that is connected through a follower.
type ForwardedAddr struct {
	Host     string // address of the agent's host without a port, as the follower reports it; may be ""
	Follower string // ID of the follower
}

// Network implements net.Addr.
func (ForwardedAddr) Network() string { return "tcp" }

// String returns the address of the host with port 0, because only the follower has a connection to
// it.
func (a ForwardedAddr) String() string { return net.JoinHostPort(a.Host, "0") }

// DialThrough is Dial to the leader, through the follower at an address. The peer of the connection
// is the leader. If the follower cannot connect to the leader, the error contains its reason.
func (d *Dialer) DialThrough(ctx context.Context, follower string, kind Type) (*Conn, error) {
	outer, err := d.Dial(ctx, follower, ToLeader)
	if err != nil {
		return nil, err
	}
	err = awaitForward(ctx, outer)
	if err == nil {
		var inner *Conn
		if inner, err = d.shake(ctx, outer, kind, d.Self()); err == nil {
			return inner, nil
		}
	}
	outer.Close()
	return nil, fmt.Errorf("dial %s through %s: %w", kind, follower, err)
}

// awaitForward waits until the follower has connected to the leader.
func awaitForward(ctx context.Context, outer *Conn) error {
	stop := context.AfterFunc(ctx, func() { outer.Close() })
	_ = outer.SetReadDeadline(time.Now().Add(handshakeTimeout)) // an error repeats in the read
	frame, err := readFrame(outer)
	if !stop() {
		return fmt.Errorf("wait for the leader: %w", ctx.Err())
	}
	if err != nil {
		return fmt.Errorf("wait for the leader: %w", err)
	}
	v, err := parseVerdict(frame)
	if err == nil && v.status != statusOK {
		err = &v.refusal
	}
	return err
}

// Forward connects an accepted ToLeader connection to the leader at an address, and copies bytes until
// one of the two connections or ctx ends. host is the address of the agent's host. The agent receives
// the reason if the leader cannot be reached. Forward closes both connections.
func (d *Dialer) Forward(ctx context.Context, agent net.Conn, host, leader string) error {
	dialCtx, cancel := progress.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	onward, err := d.Dial(dialCtx, leader, FromFollower)
	if err == nil {
		defer onward.Close()
		err = writeFrame(onward, appendString(nil, host[:min(len(host), maxIdentityField)]))
	}
	if err != nil {
		RejectForward(agent, err)
		return err
	}
	defer agent.Close()
	if err := answerForward(agent, verdict{}); err != nil {
		return err
	}
	return join(ctx, agent, onward)
}

// RejectForward reports to an agent why its ToLeader connection is not forwarded, and closes it.
func RejectForward(agent net.Conn, why error) {
	_ = answerForward(agent, verdict{refusal: refusal{statusNotServed, why.Error()}}) // the agent tries the next controller anyway
	agent.Close()
}

func answerForward(agent net.Conn, v verdict) error {
	if err := agent.SetWriteDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	if err := writeFrame(agent, v.encode()); err != nil {
		return err
	}
	return agent.SetWriteDeadline(time.Time{})
}

// join copies bytes in both directions until one connection or ctx ends, and closes both. It has no
// timeout of its own: the agent and the leader end a connection on which they receive nothing.
func join(ctx context.Context, a, b net.Conn) error {
	end := func() { a.Close(); b.Close() }
	defer context.AfterFunc(ctx, end)()
	ended := make(chan error, 2)
	pump := func(to, from net.Conn) {
		// Half the default buffer, which is as much as one TLS record. There can be thousands of them.
		_, err := io.CopyBuffer(to, from, make([]byte, 16<<10))
		end()
		ended <- err
	}
	go pump(a, b)
	go pump(b, a)
	err := <-ended
	<-ended
	return err
}

// ServeForwarded serves an accepted FromFollower connection as if the agent had connected to this
// listener: it runs the handshake with the agent and passes the connection to the channel of its
// type. It returns after the handshake. follower is the ID of the peer.
func (l *Listener) ServeForwarded(conn net.Conn, follower string) {
	host, err := readForwardedHost(conn)
	if err != nil {
		l.said.refused(conn.RemoteAddr(), fmt.Errorf("connection of an agent through %s: %w", follower, err), time.Now())
		conn.Close()
		return
	}
	raw, err := l.inner.(*limited).add(&forwardedConn{conn, ForwardedAddr{host, follower}})
	if err != nil {
		return // the listener is closed
	}
	l.serve(raw.(*Limited))
}

func readForwardedHost(conn net.Conn) (string, error) {
	if err := conn.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return "", err
	}
	frame, err := readFrame(conn)
	if err != nil {
		return "", err
	}
	p := parser{rest: frame}
	host := p.string()
	return host, errors.Join(p.end(), conn.SetReadDeadline(time.Time{}))
}

// forwardedConn is a connection with the address of the agent.
type forwardedConn struct {
	net.Conn
	remote ForwardedAddr
}

func (c *forwardedConn) RemoteAddr() net.Addr { return c.remote }
