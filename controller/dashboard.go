package controller

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"

	"rcd/client"
	"rcd/controller/api"
	"rcd/controller/web"
	"rcd/wire"
)

// withDashboard adds the dashboard to the handler of the API. Its requests to the API stay in this process,
// and have the address and the limits of the connection of the browser.
func (c *Controller) withDashboard(handler http.Handler) http.Handler {
	inside := &insideListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	c.spawn(func() { c.fail(api.Serve(c.life.ctx, inside, handler, c.log)) })
	pages := web.New(web.Config{SignIn: true, Logger: c.log, Connect: func(r *http.Request, o client.Options) (*client.Client, error) {
		outer := api.ConnOf(r.Context())
		o.Controllers = []string{"http://" + insideName}
		o.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) { return inside.dial(ctx, outer) }
		return client.New(o)
	}})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if web.IsAPI(r.URL.Path) || strings.HasPrefix(r.URL.Path, wire.ServicePrefix) {
			handler.ServeHTTP(w, r)
		} else {
			pages.ServeHTTP(w, r)
		}
	})
}

// insideName is the host name in requests of the dashboard to the API.
const insideName = "controller"

// insideListener accepts connections from this process.
type insideListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// dial connects with the rights of the connection of a browser.
func (l *insideListener) dial(ctx context.Context, outer net.Conn) (net.Conn, error) {
	near, far := net.Pipe()
	var conn net.Conn = insideConn{far, outer}
	if _, exposed := outer.(api.Exposed); exposed {
		conn = exposedInsideConn{insideConn{far, outer}}
	}
	select {
	case l.conns <- conn:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (l *insideListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *insideListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *insideListener) Addr() net.Addr { return insideAddr{} }

type insideAddr struct{}

func (insideAddr) Network() string { return "pipe" }
func (insideAddr) String() string  { return insideName }

// insideConn is a connection of the dashboard to the API, on behalf of a browser.
type insideConn struct {
	net.Conn
	outer net.Conn // of the browser
}

// RemoteAddr returns the address of the browser.
func (c insideConn) RemoteAddr() net.Addr {
	if c.outer == nil {
		return insideAddr{}
	}
	return c.outer.RemoteAddr()
}

// Authenticated marks the connection of the browser. With SetIdle and PeerClosed, it makes the API treat
// this one like a connection from the network.
func (c insideConn) Authenticated() {
	if outer, ok := c.outer.(interface{ Authenticated() }); ok {
		outer.Authenticated()
	}
}

// SetIdle does nothing, because the connection of the browser has its own state.
func (insideConn) SetIdle(bool) {}

// PeerClosed reports whether the browser is gone.
func (c insideConn) PeerClosed() bool {
	outer, ok := c.outer.(interface{ PeerClosed() bool })
	return ok && outer.PeerClosed()
}

type exposedInsideConn struct{ insideConn }

// Exposed implements api.Exposed.
func (exposedInsideConn) Exposed() {}
