package mux

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"rcd/internal/net/pki"
	"rcd/internal/net/progress"
	"rcd/internal/net/socket"
)

const connectTimeout = 10 * time.Second

// Dialer opens authenticated connections. It is safe for concurrent use. Do not change the fields
// after the first call.
type Dialer struct {
	// Self returns the identity of the dialer. It is called for each connection.
	Self func() Identity
	// TLS checks the listener: the result of pki.Keyring.Client for a controller, or of
	// pki.Pin.Config for an agent.
	TLS *tls.Config
	// Token is the token of an agent.
	Token string
	// DialContext opens a connection; nil uses TCP.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Check can reject the identity of the listener; nil accepts every identity. The cluster ID and
	// generation of Raft, Forward, Members and FromFollower connections are always checked.
	Check func(kind Type, peer Identity) error
}

// Dial opens a connection of this type, except API. A rejection wraps an error of this package, and
// a failed connect the error of the network, so that errors.Is(err, syscall.ECONNREFUSED) works. ctx
// applies to the connect and the handshake, not to the connection. They also have timeouts of their
// own, 10 s and 5 s. Their steps are reported to ctx as progress.
func (d *Dialer) Dial(ctx context.Context, address string, kind Type) (*Conn, error) {
	self := d.Self()
	err := self.check()
	if err == nil && len(d.Token) > maxToken {
		err = fmt.Errorf("a token of %d bytes, at most %d", len(d.Token), maxToken)
	}
	if err != nil {
		return nil, fmt.Errorf("dial %s at %s: %w", kind, address, err)
	}
	raw, err := d.Connect(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("dial %s at %s: %w", kind, address, err)
	}
	conn, err := d.shake(ctx, raw, kind, self)
	if err != nil {
		raw.Close()
		return nil, fmt.Errorf("dial %s at %s: %w", kind, address, err)
	}
	return conn, nil
}

// Connect opens a connection without a handshake, to check whether a process listens at the
// address. It has a timeout of 10 s, because an http.Transport dials with a context that outlives
// the request.
func (d *Dialer) Connect(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := progress.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if d.DialContext != nil {
		return d.DialContext(ctx, "tcp", address)
	}
	var plain net.Dialer
	return plain.DialContext(ctx, "tcp", address)
}

func (d *Dialer) shake(ctx context.Context, raw net.Conn, kind Type, self Identity) (*Conn, error) {
	deadline := time.Now().Add(handshakeTimeout)
	if limit, ok := ctx.Deadline(); ok && limit.Before(deadline) {
		deadline = limit
	}
	if err := raw.SetDeadline(deadline); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	config := d.TLS.Clone()
	config.NextProtos = []string{types[kind]}
	conn := &Conn{Conn: socket.Client(raw, config), raw: raw}
	progress.Report(ctx)
	defer conn.OnReceive(func() { progress.Report(ctx) })()
	err := d.introduce(conn, kind, self)
	if !stop() {
		return nil, fmt.Errorf("handshake: %w", ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	return conn, raw.SetDeadline(time.Time{})
}

// introduce exchanges the frames and sets the peer of c.
func (d *Dialer) introduce(c *Conn, kind Type, self Identity) error {
	if err := writeFrame(c, hello{version, self, d.Token}.encode()); errors.Is(err, pki.ErrNotMember) {
		if kind.sameCluster() {
			return fmt.Errorf("%w: %w: %w", ErrOtherCluster, ErrUnauthorized, err)
		}
		return fmt.Errorf("%w: %w", ErrUnauthorized, err)
	} else if err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	frame, err := readFrame(c)
	if err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	v, err := parseVerdict(frame)
	if err != nil {
		return err
	}
	if v.status != statusOK {
		if self.ClusterID != "" && v.identity.ClusterID == self.ClusterID && v.identity.Generation > self.Generation {
			return fmt.Errorf("%w: %w", ErrLaterGeneration, &v.refusal)
		}
		if self.ClusterID != "" && v.identity.ClusterID == self.ClusterID && v.identity.Generation < self.Generation && v.status == statusIdentityMismatch {
			return fmt.Errorf("%w: %w", ErrEarlierGeneration, &v.refusal)
		}
		if other := v.identity.ClusterID; kind.sameCluster() && self.ClusterID != "" && other != "" && other != self.ClusterID {
			return fmt.Errorf("%w: %w", ErrOtherCluster, &v.refusal)
		}
		return &v.refusal
	}
	if r := mismatch(kind, self, v.identity); r != nil {
		return r
	}
	if d.Check != nil {
		if err := d.Check(kind, v.identity); err != nil {
			return &refusal{statusIdentityMismatch, err.Error()}
		}
	}
	c.peer, c.version = v.identity, v.sentence
	return nil
}

// mismatch returns why dialer and listener cannot communicate, or nil. Agents send their last
// cluster, or none. The listener rejects an agent only if its cluster is different or its
// generation is higher: in the second case the listener has missed a restore.
func mismatch(kind Type, dialer, listener Identity) *refusal {
	same := dialer.ClusterID == listener.ClusterID
	switch {
	case kind.sameCluster():
		if same && dialer.ClusterID != "" && dialer.Generation == listener.Generation {
			return nil
		}
	case kind.fromAgent():
		if dialer.ClusterID == "" || listener.ClusterID == "" || same && dialer.Generation <= listener.Generation {
			return nil
		}
	default:
		return nil
	}
	return &refusal{statusIdentityMismatch, fmt.Sprintf("%s is in %s, %s in %s",
		name(dialer), cluster(dialer), name(listener), cluster(listener))}
}

func name(id Identity) string {
	if id.NodeID == "" {
		return "one side"
	}
	return id.NodeID
}

func cluster(id Identity) string {
	if id.ClusterID == "" {
		return "no cluster"
	}
	return fmt.Sprintf("cluster %s generation %d", id.ClusterID, id.Generation)
}

// Conn is a TLS connection after the handshake.
type Conn struct {
	net.Conn          // TLS
	raw      net.Conn // below TLS
	peer     Identity
	token    string
	version  string
}

// Token returns the token with which an agent has connected.
func (c *Conn) Token() string { return c.token }

// Peer returns the identity of the peer. It is empty for connections of type API.
func (c *Conn) Peer() Identity { return c.peer }

// PeerVersion returns the version of the listener, on a connection from Dial. Versions up to 0.10.0
// report none.
func (c *Conn) PeerVersion() string { return c.version }

// ConnectionState makes net/http set Request.TLS.
func (c *Conn) ConnectionState() tls.ConnectionState { return c.Conn.(*socket.TLS).ConnectionState() }

// OnReceive implements progress.Source.
func (c *Conn) OnReceive(f func()) (stop func()) { return c.Conn.(*socket.TLS).OnReceive(f) }

// CloseWrite closes the connection for writing.
func (c *Conn) CloseWrite() error { return c.Conn.(*socket.TLS).CloseWrite() }

// Authenticated, SetIdle and PeerClosed are the methods of Limited, for accepted connections.
func (c *Conn) Authenticated()    { c.raw.(*Limited).Authenticated() }
func (c *Conn) SetIdle(idle bool) { c.raw.(*Limited).SetIdle(idle) }
func (c *Conn) PeerClosed() bool  { return c.raw.(*Limited).PeerClosed() }
