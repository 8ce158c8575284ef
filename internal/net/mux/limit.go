package mux

import (
	"container/list"
	"net"
	"net/netip"
	"sync"
	"syscall"
)

// Limits limit the connections of a process, so that file descriptors are left for the rest of it.
type Limits struct {
	Open            int // connections of clients and without authentication; 0: no limit
	Unauthenticated int // connections without authentication; half of it for one address
}

// Limiter limits the connections of all listeners that use it. At a limit, a new connection evicts
// either the oldest unauthenticated connection from the address that has the most, or the
// connection that has been idle longest. The listeners also share the Limiter's slots for
// concurrent handshakes. It is safe for concurrent use.
type Limiter struct {
	limits Limits
	pacer  *pacer

	mu        sync.Mutex // guards the next fields and the fields of each connection
	open      int
	accepted  uint64                // number of connections so far
	count     int                   // unauthenticated connections
	strangers map[string]*list.List // unauthenticated connections by address, oldest first
	idle      list.List             // authenticated connections without a request, longest idle first
}

// NewLimiter returns a limiter without connections.
func NewLimiter(limits Limits) *Limiter {
	return &Limiter{limits: limits, pacer: newPacer(), strangers: map[string]*list.List{}}
}

// Listen returns a listener that limits the connections of inner. Accept returns a *Limited. Close
// also closes its unauthenticated connections.
func (l *Limiter) Listen(inner net.Listener) net.Listener {
	return &limited{Listener: inner, limiter: l}
}

type limited struct {
	net.Listener
	limiter *Limiter
	closed  bool // guarded by limiter.mu
}

// Limited is a connection of a limited listener. It is safe for concurrent use.
type Limited struct {
	net.Conn
	owner   *Limiter
	from    *limited
	address string
	number  uint64 // in the order of acceptance
	// gone is closed when this side closes the connection.
	gone chan struct{}

	authenticated, reserved, closed bool
	place                           *list.Element // in strangers or idle, nil if in neither
}

// Accept implements net.Listener.
func (from *limited) Accept() (net.Conn, error) {
	inner, err := from.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return from.add(inner)
}

// add limits another connection as if it had been accepted. After an error, it is closed.
func (from *limited) add(inner net.Conn) (net.Conn, error) {
	l := from.limiter
	c := &Limited{Conn: inner, owner: l, from: from, address: source(inner.RemoteAddr()), gone: make(chan struct{})}
	l.mu.Lock()
	if from.closed {
		l.mu.Unlock()
		inner.Close()
		return nil, net.ErrClosed
	}
	l.open++
	l.count++
	l.accepted++
	c.number = l.accepted
	if l.strangers[c.address] == nil {
		l.strangers[c.address] = list.New()
	}
	c.place = l.strangers[c.address].PushBack(c)
	excess := l.excess(c.address)
	if excess != nil {
		l.forget(excess)
	}
	l.mu.Unlock()
	if excess != nil {
		excess.Conn.Close()
	}
	return c, nil
}

// excess returns the connection to close after a new one from address, or nil. It may be the new
// one.
func (l *Limiter) excess(address string) *Limited {
	from := l.strangers[address]
	switch {
	case from.Len() > max(l.limits.Unauthenticated/2, 1):
	case l.limits.Open > 0 && l.open > l.limits.Open && l.idle.Len() > 0:
		from = &l.idle
	case l.count > l.limits.Unauthenticated, l.limits.Open > 0 && l.open > l.limits.Open:
		first := func(of *list.List) uint64 { return of.Front().Value.(*Limited).number }
		for _, other := range l.strangers {
			if other.Len() > from.Len() || other.Len() == from.Len() && first(other) < first(from) {
				from = other
			}
		}
	default:
		return nil
	}
	return from.Front().Value.(*Limited)
}

// withdraw removes a connection from its list.
func (l *Limiter) withdraw(c *Limited) {
	switch {
	case c.place == nil:
	case c.authenticated:
		l.idle.Remove(c.place)
	default:
		l.count--
		if l.strangers[c.address].Remove(c.place); l.strangers[c.address].Len() == 0 {
			delete(l.strangers, c.address)
		}
	}
	c.place = nil
}

// forget removes a closed connection from the counts.
func (l *Limiter) forget(c *Limited) {
	if !c.closed {
		c.closed = true
		close(c.gone)
		if !c.reserved {
			l.open--
		}
		l.withdraw(c)
	}
}

// Close implements net.Listener.
func (from *limited) Close() error {
	err := from.Listener.Close()
	l := from.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	from.closed = true
	var own []*Limited
	for _, strangers := range l.strangers {
		for place := strangers.Front(); place != nil; place = place.Next() {
			if c := place.Value.(*Limited); c.from == from {
				own = append(own, c)
			}
		}
	}
	for _, c := range own {
		l.forget(c)
		_ = c.Conn.Close()
	}
	return err
}

// Authenticated marks the connection as authenticated. From now on the limiter closes it only while
// it is idle.
func (c *Limited) Authenticated() {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	if !c.authenticated {
		c.owner.withdraw(c)
		c.authenticated = true
	}
}

// Reserved marks the connection as one of a controller or an agent, which is authenticated and does
// not count.
func (c *Limited) Reserved() {
	c.Authenticated()
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	if !c.closed && !c.reserved {
		c.reserved = true
		c.owner.open--
	}
}

// SetIdle sets whether an authenticated connection waits for its next request.
func (c *Limited) SetIdle(idle bool) {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	if !c.authenticated || c.closed || c.reserved {
		return
	}
	c.owner.withdraw(c)
	if idle {
		c.place = c.owner.idle.PushBack(c)
	}
}

// PeerClosed reports whether the peer has closed the connection, even if there is unread data. It
// returns false if that is unknown.
func (c *Limited) PeerClosed() (closed bool) {
	conn, ok := c.Conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	// Do not use raw.Read, which waits for the read of the server, or a peek, which returns unread
	// data.
	err = raw.Control(func(fd uintptr) { closed = hungUp(fd) })
	return closed || err != nil
}

// Close implements net.Conn.
func (c *Limited) Close() error {
	c.owner.mu.Lock()
	c.owner.forget(c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// source returns the part of an address that a peer cannot choose freely: with IPv6 it has a whole
// /64 network.
func source(remote net.Addr) string {
	host := hostOf(remote)
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() && !ip.Is4In6() {
		network, _ := ip.WithZone("").Prefix(64)
		return network.String()
	}
	return host
}
