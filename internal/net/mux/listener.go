package mux

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"rcd/internal/net/pki"
	"rcd/internal/net/socket"
)

const (
	// handshakeTimeout limits the handshake, and so how long a silent peer counts toward the
	// connection limits. It is enough for four round trips on a slow link. Time spent waiting for a
	// handshake slot (see pacer) does not count.
	handshakeTimeout = 5 * time.Second

	// maxPending is the default limit of handshakes in progress. It is enough if all agents
	// reconnect at once. Above it, the oldest one is closed; a handshake takes only two round
	// trips.
	maxPending = 256

	// backlog is the maximum number of authenticated connections that wait in a channel.
	backlog = 64
)

// Config configures a Listener.
type Config struct {
	// Keyring contains the certificate of the listener and recognizes other controllers. Required.
	Keyring *pki.Keyring
	// Certificate, unless nil, returns the certificate for clients. The default is that of Keyring.
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)
	// Agent checks the token of an agent, and returns an error for the operator if it is not valid
	// for the host, or ErrNotServed if the agent should try again. nil rejects all agents.
	Agent func(host, token string) error
	// AgentRefused, unless nil, receives the identity that an agent with an invalid token has claimed.
	AgentRefused func(Identity)
	// Self returns the identity of the listener for each handshake. Required.
	Self func() Identity
	// ForAgents returns the identity that agents see; nil means Self.
	ForAgents func() Identity
	// Check can reject an authenticated peer of the same cluster and generation, with a message for
	// the operator; nil accepts all.
	Check func(kind Type, peer Identity) error
	// Version is what the dialers of accepted connections receive as Conn.PeerVersion.
	Version string
	// Logger logs rejections; nil logs nothing.
	Logger *slog.Logger
	// Limiter limits the connections; nil means one for this port with 256 handshakes in progress.
	Limiter *Limiter
}

// Listener serves one port. It is safe for concurrent use.
type Listener struct {
	config Config
	tls    *tls.Config
	inner  net.Listener
	said   *refusalLog
	wait   sync.WaitGroup

	mu       sync.Mutex // guards the next fields
	closed   bool
	channels map[Type]*channel
}

// NewListener serves inner until Close.
func NewListener(inner net.Listener, config Config) *Listener {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if config.Limiter == nil {
		config.Limiter = NewLimiter(Limits{Unauthenticated: maxPending})
	}
	l := &Listener{
		config:   config,
		tls:      serverConfig(config),
		inner:    config.Limiter.Listen(inner),
		said:     newRefusalLog(config.Logger),
		channels: map[Type]*channel{},
	}
	l.wait.Go(l.acceptLoop)
	return l
}

// serverConfig returns a configuration for all types. It requests certificates from controllers
// only, because browsers would ask their users for one.
func serverConfig(config Config) *tls.Config {
	clients := config.Keyring.Server()
	clients.NextProtos = slices.Sorted(maps.Values(types))
	controllers := clients.Clone()
	controllers.ClientAuth = tls.RequestClientCert
	if config.Certificate != nil {
		clients.GetCertificate = config.Certificate
	}
	base := clients.Clone()
	base.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		kind := API
		if len(hello.SupportedProtos) == 1 {
			kind = typeOf(hello.SupportedProtos[0])
		}
		if err := awaitSlot(hello, kind); err != nil {
			return nil, err
		}
		if kind.Controllers() {
			return controllers, nil
		}
		return clients, nil
	}
	return base
}

// Addr returns the address of the port.
func (l *Listener) Addr() net.Addr { return l.inner.Addr() }

// Channel returns the listener for one type; its connections are *Conn. Connections of a type
// without an open channel are rejected with ErrNotServed. While a channel is open, Channel returns
// the same one.
func (l *Listener) Channel(kind Type) net.Listener {
	l.mu.Lock()
	defer l.mu.Unlock()
	if ch := l.channels[kind]; ch != nil && !ch.closed() {
		return ch
	}
	ch := &channel{owner: l, queue: make(chan *Conn, backlog), room: make(chan struct{}, backlog), done: make(chan struct{})}
	if l.closed {
		close(ch.done)
	}
	l.channels[kind] = ch
	return ch
}

// Close stops accepting connections, ends handshakes, closes the channels and their pending
// connections, and waits for all goroutines of the listener. It does not close connections that
// were accepted from a channel.
func (l *Listener) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		l.wait.Wait()
		return nil
	}
	l.closed = true
	channels := make([]*channel, 0, len(l.channels))
	for _, ch := range l.channels {
		channels = append(channels, ch)
	}
	l.mu.Unlock()
	err := l.inner.Close()
	l.wait.Wait()
	for _, ch := range channels {
		ch.Close()
	}
	return err
}

func (l *Listener) acceptLoop() {
	const firstDelay, maxDelay = 5 * time.Millisecond, time.Second
	delay := firstDelay
	for {
		c, err := l.inner.Accept()
		if err != nil {
			if l.isClosed() || errors.Is(err, net.ErrClosed) {
				return
			}
			// The process is out of file descriptors, or the peer has already disconnected. Neither
			// must end the listener.
			l.config.Logger.Warn("accept failed", "err", err)
			time.Sleep(delay)
			delay = min(2*delay, maxDelay)
			continue
		}
		delay = firstDelay
		l.wait.Go(func() { l.serve(c.(*Limited)) })
	}
}

func (l *Listener) serve(raw *Limited) {
	paced := &pacedConn{Limited: raw}
	c := &Conn{Conn: socket.Server(paced, l.tls), raw: raw}
	room, err := l.shake(c, paced)
	if err != nil {
		c.Close()
		l.said.refused(c.RemoteAddr(), err, time.Now())
		return
	}
	room.put(c)
}

// shake runs the handshake, sets the peer of c, and returns its channel with a reserved place.
func (l *Listener) shake(c *Conn, paced *pacedConn) (*channel, error) {
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, err
	}
	conn := c.Conn.(*socket.TLS)
	if err := paced.handshake(conn.Conn); err != nil {
		return nil, rejectPlain(err)
	}
	kind := typeOf(conn.ConnectionState().NegotiatedProtocol)
	if kind == API {
		room, r := l.reserve(kind)
		if r != nil {
			return nil, r
		}
		return room, room.keep(c.SetDeadline(time.Time{}))
	}
	frame, err := readFrame(c)
	if err != nil {
		return nil, fmt.Errorf("read hello: %w", err)
	}
	h, err := parseHello(frame)
	if err != nil {
		return nil, err
	}
	room, r := l.admit(kind, h, conn.ConnectionState())
	if r != nil {
		if err := writeFrame(c, verdict{*r, l.self(kind)}.encode()); err != nil {
			return nil, fmt.Errorf("%w (%w)", r, err)
		}
		return nil, r
	}
	c.peer, c.token = h.identity, h.token
	c.raw.(*Limited).Reserved()
	err = writeFrame(c, verdict{refusal{statusOK, l.config.Version}, l.self(kind)}.encode())
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	return room, room.keep(err)
}

// plainSentence is the response to HTTP without TLS.
const plainSentence = "this port uses TLS: use https:// in the address, or run rc login with a join code\n"

// rejectPlain responds to a client that uses plain HTTP, if err reports that.
func rejectPlain(err error) error {
	var header tls.RecordHeaderError
	if !errors.As(err, &header) || header.Conn == nil || !slices.Contains([]string{"GET /", "HEAD ", "POST ", "PUT /", "DELET", "PATCH", "OPTIO"}, string(header.RecordHeader[:])) {
		return fmt.Errorf("handshake: %w", err)
	}
	// The last header, wire.HeaderInstance, identifies the server as a controller.
	_, _ = fmt.Fprintf(header.Conn, "HTTP/1.0 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\nRc-Controller-Instance: tls\r\n\r\n%s",
		len(plainSentence), plainSentence)
	return errors.New("plain HTTP on a TLS port")
}

// admit rejects a peer, or reserves a place in its channel.
func (l *Listener) admit(kind Type, h hello, state tls.ConnectionState) (*channel, *refusal) {
	if h.version != version {
		return nil, &refusal{statusVersion, fmt.Sprintf("this side uses version %d", version)}
	}
	if kind.Controllers() {
		if _, err := l.config.Keyring.Controller(state); err != nil {
			return nil, &refusal{statusUnauthorized, err.Error()}
		}
	} else if l.config.Agent == nil {
		return nil, &refusal{statusUnauthorized, "no agents are allowed"}
	} else if err := l.config.Agent(h.identity.NodeID, h.token); errors.Is(err, ErrNotServed) {
		return nil, &refusal{statusNotServed, err.Error()}
	} else if err != nil {
		if l.config.AgentRefused != nil {
			l.config.AgentRefused(h.identity)
		}
		return nil, &refusal{statusUnauthorized, err.Error()}
	}
	if r := mismatch(kind, h.identity, l.self(kind)); r != nil {
		return nil, r
	}
	if l.config.Check != nil {
		if err := l.config.Check(kind, h.identity); err != nil {
			return nil, &refusal{statusIdentityMismatch, err.Error()}
		}
	}
	return l.reserve(kind)
}

// self returns the identity for the peers of a type.
func (l *Listener) self(kind Type) Identity {
	if kind.fromAgent() && l.config.ForAgents != nil {
		return l.config.ForAgents()
	}
	return l.config.Self()
}

// reserve reserves a place in a channel.
func (l *Listener) reserve(kind Type) (*channel, *refusal) {
	l.mu.Lock()
	ch := l.channels[kind]
	l.mu.Unlock()
	if ch == nil || ch.closed() {
		return nil, &refusal{statusNotServed, kind.String() + " is not served at the moment"}
	}
	select {
	case ch.room <- struct{}{}:
		return ch, nil
	default:
		return nil, &refusal{statusBusy, "too many pending connections of type " + kind.String()}
	}
}

func (l *Listener) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

// channel is the listener of one type. room contains a token for each connection in queue and each
// reserved place, so that put never blocks.
type channel struct {
	owner *Listener
	queue chan *Conn
	room  chan struct{}
	done  chan struct{}
	mu    sync.Mutex // prevents that done is closed during put
}

// keep releases the reserved place if err is not nil, and returns err.
func (ch *channel) keep(err error) error {
	if err != nil {
		<-ch.room
	}
	return err
}

func (ch *channel) put(c *Conn) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.closed() {
		c.Close()
		return
	}
	ch.queue <- c
}

func (ch *channel) closed() bool {
	select {
	case <-ch.done:
		return true
	default:
		return false
	}
}

// Accept returns the next *Conn, or net.ErrClosed.
func (ch *channel) Accept() (net.Conn, error) {
	select {
	case <-ch.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-ch.queue:
		<-ch.room
		return c, nil
	case <-ch.done:
		return nil, net.ErrClosed
	}
}

// Close ends Accept and closes the pending connections.
func (ch *channel) Close() error {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if !ch.closed() {
		close(ch.done)
	}
	for {
		select {
		case c := <-ch.queue:
			c.Close()
		default:
			return nil
		}
	}
}

// Addr returns the address of the shared port.
func (ch *channel) Addr() net.Addr { return ch.owner.Addr() }
