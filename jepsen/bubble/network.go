package bubble

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// connectTime is the duration of a connect that succeeds or is refused. It is above zero so that a
// loop of failing dials lets the clock advance.
const connectTime = 50 * time.Microsecond

// Network connects in-memory listeners. A host is identified by the host part of its addresses
// ("c1" of "c1:7001"). Methods may be called concurrently.
type Network struct {
	mu        sync.Mutex // guards what follows
	listeners map[string]*listener
	isolated  map[string]bool
	killed    map[string]bool
	cut       map[[2]string]bool
	slow      map[string]*uplink       // by host
	distant   map[string]time.Duration // round trip by host
	conns     map[*conn]struct{}
}

// NewNetwork returns a network without hosts.
func NewNetwork() *Network {
	return &Network{
		listeners: map[string]*listener{}, isolated: map[string]bool{},
		killed: map[string]bool{}, cut: map[[2]string]bool{}, slow: map[string]*uplink{}, conns: map[*conn]struct{}{},
		distant: map[string]time.Duration{},
	}
}

// Listen returns a listener on addr, or EADDRINUSE.
func (n *Network) Listen(addr string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[addr] != nil {
		return nil, &net.OpError{Op: "listen", Net: "mem", Addr: address(addr), Err: syscall.EADDRINUSE}
	}
	l := &listener{network: n, addr: address(addr), accept: make(chan net.Conn), done: make(chan struct{})}
	n.listeners[addr] = l
	return l, nil
}

// Dialer returns the dial function of a host. A dial fails with ECONNREFUSED if nothing listens. If
// the link is cut, it blocks until its context ends, as with a dropped SYN.
func (n *Network) Dialer(from string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return n.dial(ctx, from, addr) }
}

func (n *Network) dial(ctx context.Context, from, addr string) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "mem", Addr: address(addr), Err: err}
	}
	roundTrip := n.roundTrip(from, host(addr))
	select {
	case <-time.After(connectTime + roundTrip):
	case <-ctx.Done():
		return fail(ctx.Err())
	}
	n.mu.Lock()
	down, dead := n.down(from, host(addr)), n.killed[from]
	target := n.listeners[addr]
	n.mu.Unlock()
	if dead {
		return fail(syscall.ENETUNREACH)
	}
	if down {
		<-ctx.Done()
		return fail(os.ErrDeadlineExceeded)
	}
	if target == nil {
		return fail(syscall.ECONNREFUSED)
	}
	a, b := delayedPipe(roundTrip / 2)
	near, far := n.join(a, b, from, addr)
	select {
	case target.accept <- far:
		return near, nil
	case <-target.done:
		near.Close()
		return fail(syscall.ECONNREFUSED)
	case <-ctx.Done():
		near.Close()
		return fail(ctx.Err())
	}
}

// down requires n.mu.
func (n *Network) down(a, b string) bool {
	return n.isolated[a] || n.isolated[b] || n.cut[[2]string{a, b}] || n.cut[[2]string{b, a}]
}

// Isolate cuts every link of a host: its connections end, and new ones time out.
func (n *Network) Isolate(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isolated[name] = true
	n.end(func(c *conn) bool { return c.from == name || c.to == name })
}

// Readdress gives a host a new address while a program listens at the former one. Its connections end.
func (n *Network) Readdress(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[from]
	delete(n.listeners, from)
	l.addr, n.listeners[to] = address(to), l
	n.end(func(c *conn) bool { return c.from == host(from) || c.to == host(from) })
}

// Cut cuts the link between two hosts in both directions.
func (n *Network) Cut(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[[2]string{a, b}] = true
	n.end(func(c *conn) bool { return c.from == a && c.to == b || c.from == b && c.to == a })
}

// uplink is the link of a host that all its connections share.
type uplink struct {
	rate int       // bytes per second; 0: none arrive
	free time.Time // when all earlier data has been sent
}

// Limit limits what a host sends and receives, in bytes per second together. With 0, nothing arrives, not even the
// end of a connection, as after a power failure of the host. Heal does not change the limit.
func (n *Network) Limit(name string, rate int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.slow[name] = &uplink{rate: rate, free: time.Now()}
}

// silent requires n.mu.
func (n *Network) silent(name string) bool {
	link := n.slow[name]
	return link != nil && link.rate == 0
}

// reserve returns when the links of both hosts will have sent size more bytes, or the zero time if never.
func (n *Network) reserve(c *conn, size int) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	last := time.Now()
	for _, name := range []string{c.from, c.to} {
		link := n.slow[name]
		if link == nil {
			continue
		}
		if n.silent(name) {
			return time.Time{}
		}
		if now := time.Now(); link.free.Before(now) {
			link.free = now
		}
		link.free = link.free.Add(time.Duration(size) * time.Second / time.Duration(link.rate))
		if link.free.After(last) {
			last = link.free
		}
	}
	return last
}

// Heal reverts Isolate, Cut and Kill for a host; after Kill, the host must listen again.
func (n *Network) Heal(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.isolated, name)
	delete(n.killed, name)
	for link := range n.cut {
		if link[0] == name || link[1] == name {
			delete(n.cut, link)
		}
	}
}

// Kill simulates the end of a process on a running host: its connections end, and new ones to it
// are refused. Code of the host that still runs cannot connect until Heal.
func (n *Network) Kill(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.killed[name] = true
	for addr, l := range n.listeners {
		if host(addr) == name {
			l.once.Do(func() { close(l.done) })
			delete(n.listeners, addr)
		}
	}
	n.end(func(c *conn) bool { return c.from == name || c.to == name })
}

// end requires n.mu.
func (n *Network) end(match func(*conn) bool) {
	for c := range n.conns {
		if match(c) {
			c.end()
			delete(n.conns, c)
		}
	}
}

// join creates the two ends of a connection.
func (n *Network) join(a, b net.Conn, from, addr string) (near, far *conn) {
	near = &conn{Conn: a, network: n, from: from, to: host(addr), remote: address(addr), changed: make(chan struct{})}
	far = &conn{Conn: b, network: n, from: from, to: host(addr), remote: address(from), changed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns[near], n.conns[far] = struct{}{}, struct{}{}
	return near, far
}

// conn is one end of a connection. A net.Pipe that was closed elsewhere returns io.ErrClosedPipe,
// where a socket returns EOF.
type conn struct {
	net.Conn
	network  *Network
	from, to string
	remote   address

	mu       sync.Mutex    // guards what follows, and changes of the pipe's deadlines
	closed   bool          // the pipe's deadlines are in the past, and stay there
	deadline time.Time     // of writes; zero: none
	changed  chan struct{} // closed and replaced with each change of the two
}

// notify wakes the writes that wait for a link. It requires c.mu.
func (c *conn) notify() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// closeLocally fails all current and later calls at this end. The other end does not notice it.
//
// No call may wait for a deadline instead: a caller of Close can hold a mutex until they have returned,
// and the virtual clock stops while another goroutine waits for that mutex.
func (c *conn) closeLocally() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.notify()
	_ = c.Conn.SetDeadline(time.Unix(1, 0)) // fails only if the pipe is closed
}

func (c *conn) end() error {
	c.closeLocally()
	return c.Conn.Close()
}

// Write waits for the links of both hosts.
func (c *conn) Write(p []byte) (int, error) {
	if c.ended() {
		return 0, net.ErrClosed
	}
	if err := c.awaitLinks(len(p)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(p)
	if err != nil && c.ended() {
		err = net.ErrClosed
	}
	return n, err
}

// awaitLinks waits until size more bytes are sent. As on a socket, the deadline can change meanwhile.
func (c *conn) awaitLinks(size int) error {
	var sent <-chan time.Time
	switch at := c.network.reserve(c, size); {
	case at.IsZero(): // never
	case !at.After(time.Now()):
		return nil
	default:
		sent = time.After(time.Until(at))
	}
	for {
		var expired <-chan time.Time
		c.mu.Lock()
		closed, changed := c.closed, c.changed
		if !c.deadline.IsZero() {
			expired = time.After(time.Until(c.deadline))
		}
		c.mu.Unlock()
		if closed {
			return net.ErrClosed
		}
		select {
		case <-sent:
			return nil
		case <-expired:
			return os.ErrDeadlineExceeded
		case <-changed:
		}
	}
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.deadline = t
	c.notify()
	return c.Conn.SetWriteDeadline(t)
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == io.ErrClosedPipe || err != nil && c.ended() {
		err = net.ErrClosed
	}
	return n, err
}

func (c *conn) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

func (c *conn) Close() error {
	n := c.network
	n.mu.Lock()
	delete(n.conns, c)
	silent := n.silent(c.from) || n.silent(c.to)
	n.mu.Unlock()
	if silent {
		c.closeLocally()
		return nil
	}
	return c.end()
}

func (c *conn) RemoteAddr() net.Addr { return c.remote }

// listener is one address of a host.
type listener struct {
	network *Network
	addr    address
	accept  chan net.Conn
	done    chan struct{}
	once    sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accept:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.done) })
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[string(l.addr)] == l {
		delete(l.network.listeners, string(l.addr))
	}
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }

// address is a host:port of the network.
type address string

func (address) Network() string  { return "mem" }
func (a address) String() string { return string(a) }

func host(addr string) string {
	h, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return h
}
