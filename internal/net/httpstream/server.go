package httpstream

import (
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// The flow control of Go permits almost 4 MiB for one connection. The limit for each stream lets several
// of them wait for their readers without blocking the others.
const (
	maxUnread       = 4<<20 - 1
	maxUnreadStream = 1 << 20
	maxStreams      = 10_000
)

func onlyHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true)
	return p
}

// Serve serves the client on conn until the connection ends.
func Serve(conn io.ReadWriteCloser, handler http.Handler) {
	server := &http.Server{Handler: handler, Protocols: onlyHTTP2(), HTTP2: &http.HTTP2Config{
		MaxConcurrentStreams: maxStreams, MaxReceiveBufferPerConnection: maxUnread, MaxReceiveBufferPerStream: maxUnreadStream,
	}}
	c := &netConn{ReadWriteCloser: conn, closed: make(chan struct{})}
	_ = server.Serve(&listener{conn: c, accepted: make(chan struct{}, 1)}) // io.EOF
}

// Join connects the client of a request of Connect with conn, and closes conn at the end. A service that
// has closed its direction receives no further data.
func Join(w http.ResponseWriter, r *http.Request, conn interface {
	net.Conn
	CloseWrite() error
}) {
	defer conn.Close()
	out := flusher{w, http.NewResponseController(w)}
	if out.Flush() != nil { // sends the status
		return
	}
	go func() {
		_, err := io.Copy(conn, r.Body)
		if err != nil { // the client has closed the connection
			conn.Close()
			return
		}
		_ = conn.CloseWrite()
	}()
	if _, err := io.Copy(out, conn); err != nil {
		panic(http.ErrAbortHandler) // the client must not take this for a complete response
	}
}

// flusher sends each part at once.
type flusher struct {
	http.ResponseWriter
	*http.ResponseController
}

func (f flusher) Write(p []byte) (int, error) {
	n, err := f.ResponseWriter.Write(p)
	if err == nil {
		err = f.Flush()
	}
	return n, err
}

// listener returns one connection, and io.EOF when that is closed.
type listener struct {
	conn     *netConn
	accepted chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case l.accepted <- struct{}{}:
		return l.conn, nil
	case <-l.conn.closed:
		return nil, io.EOF
	}
}

func (l *listener) Close() error   { return nil }
func (l *listener) Addr() net.Addr { return address{} }

// netConn adds the methods of net.Conn that package net/http calls. It has no deadlines.
type netConn struct {
	io.ReadWriteCloser
	once   sync.Once
	closed chan struct{} // nil, or closed by Close
}

func (c *netConn) Close() error {
	err := c.ReadWriteCloser.Close()
	c.once.Do(func() {
		if c.closed != nil {
			close(c.closed)
		}
	})
	return err
}

func (*netConn) LocalAddr() net.Addr              { return address{} }
func (*netConn) RemoteAddr() net.Addr             { return address{} }
func (*netConn) SetDeadline(time.Time) error      { return nil }
func (*netConn) SetReadDeadline(time.Time) error  { return nil }
func (*netConn) SetWriteDeadline(time.Time) error { return nil }

type address struct{}

func (address) Network() string { return "stream" }
func (address) String() string  { return "stream" }
