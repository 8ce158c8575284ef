package mux

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
)

// feed is a listener whose connections have given remote addresses.
type feed chan net.Conn

func (f feed) Accept() (net.Conn, error) { return <-f, nil }
func (f feed) Close() error              { return nil }
func (f feed) Addr() net.Addr            { return nil }

type fromAddress struct {
	net.Conn
	remote string
	closed bool
}

func (c *fromAddress) RemoteAddr() net.Addr { return address(c.remote) }
func (c *fromAddress) Close() error         { c.closed = true; return nil }

type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }

// crowd opens connections to a limited listener.
type crowd struct {
	t *testing.T
	l net.Listener
	f feed
}

func newCrowd(t *testing.T, limits Limits) *crowd {
	f := make(feed, 1)
	return &crowd{t, NewLimiter(limits).Listen(f), f}
}

func (c *crowd) open(ip string, n int) (all []*Limited) {
	c.t.Helper()
	for i := range n {
		c.f <- &fromAddress{remote: net.JoinHostPort(ip, fmt.Sprint(1000+i))}
		conn, err := c.l.Accept()
		if err != nil {
			c.t.Fatal(err)
		}
		all = append(all, conn.(*Limited))
	}
	return all
}

// left checks which connections are open, in the order in which they were opened.
func left(all []*Limited) (open []int) {
	for i, c := range all {
		if !c.Conn.(*fromAddress).closed {
			open = append(open, i)
		}
	}
	return open
}

func wantLeft(t *testing.T, what string, all []*Limited, want ...int) {
	t.Helper()
	if got := left(all); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: open are %v, want %v", what, got, want)
	}
}

func TestManyAddressesDoNotBlockOthers(t *testing.T) {
	c := newCrowd(t, Limits{Unauthenticated: 8})
	var crowd []*Limited
	for i := range 8 {
		crowd = append(crowd, c.open(fmt.Sprintf("10.0.0.%d", i), 1)...)
	}
	wantLeft(t, "the new one", c.open("10.0.1.1", 1), 0)
	wantLeft(t, "the others", crowd, 1, 2, 3, 4, 5, 6, 7)
}

func TestManyConnectionsFromOneAddressDoNotBlockOthers(t *testing.T) {
	c := newCrowd(t, Limits{Unauthenticated: 8})
	crowd := c.open("10.0.0.1", 10)
	wantLeft(t, "half of the limit for one address", crowd, 6, 7, 8, 9)
	honest := c.open("10.0.0.2", 2)
	others := c.open("10.0.0.3", 2)
	last := c.open("10.0.0.4", 1)
	wantLeft(t, "the address that has most gives way", crowd, 7, 8, 9)
	wantLeft(t, "an address with few", append(append(honest, others...), last...), 0, 1, 2, 3, 4)
	// An IPv6 peer can use every address of its network.
	c = newCrowd(t, Limits{Unauthenticated: 8})
	one := append(c.open("2001:db8::1", 4), c.open("2001:db8::2", 1)...)
	wantLeft(t, "one network", one, 1, 2, 3, 4)
}

func TestAuthenticatedConnectionsDoNotCount(t *testing.T) {
	c := newCrowd(t, Limits{Unauthenticated: 4, Open: 10})
	clients := c.open("10.0.0.1", 1)
	clients[0].Authenticated()
	for range 7 { // from one address
		more := c.open("10.0.0.1", 1)
		more[0].Authenticated()
		clients = append(clients, more...)
	}
	clients[2].SetIdle(true)
	clients[1].SetIdle(true)
	strangers := c.open("10.0.0.1", 5)
	wantLeft(t, "strangers", strangers, 3, 4)
	wantLeft(t, "clients", clients, 0, 1, 2, 3, 4, 5, 6, 7)
	// If the port is full, the connection that has been idle for the longest time is closed, but
	// never one with a request.
	for _, s := range strangers[3:] {
		s.Authenticated()
	}
	more := c.open("10.0.0.2", 1)
	wantLeft(t, "clients, with one more", clients, 0, 1, 3, 4, 5, 6, 7)
	clients[1].SetIdle(false)
	more = append(more, c.open("10.0.0.2", 1)...)
	wantLeft(t, "new connections", more, 1)
	wantLeft(t, "working clients", clients, 0, 1, 3, 4, 5, 6, 7)
	clients[0].Close()
	clients[0].Close()
	more = append(more, c.open("10.0.0.2", 2)...)
	wantLeft(t, "after one was closed", more, 2, 3)
}

// TestIdleLimitsDoNotCloseReservedConnections: controllers forward requests through connections that
// the HTTP server also reports as idle.
func TestIdleLimitsDoNotCloseReservedConnections(t *testing.T) {
	c := newCrowd(t, Limits{Open: 2, Unauthenticated: 2})
	peers := c.open("10.0.0.1", 1)
	peers[0].Reserved()
	peers[0].SetIdle(true)
	clients := c.open("10.0.0.2", 1)
	clients[0].Authenticated()
	clients = append(clients, c.open("10.0.0.3", 1)...)
	clients = append(clients, c.open("10.0.0.4", 1)...)
	wantLeft(t, "connection of a controller", peers, 0)
	wantLeft(t, "clients", clients, 0, 2)
}

func TestPeerClosedIgnoresUnreadData(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := NewLimiter(Limits{Unauthenticated: 8}).Listen(inner)
	defer l.Close()
	client, err := net.Dial("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := client.Write([]byte("request")); err != nil {
		t.Fatal(err)
	}
	if conn.(*Limited).PeerClosed() {
		t.Error("an open connection is reported as closed")
	}
	client.Close()
	for !conn.(*Limited).PeerClosed() { // the kernel needs some time to deliver the end
		runtime.Gosched()
	}
	if data, err := io.ReadAll(conn); string(data) != "request" || err != nil || !conn.(*Limited).PeerClosed() {
		t.Errorf("%q, %v", data, err)
	}
}
