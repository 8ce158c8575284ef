package session

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"rcd/model"
	"rcd/wire"
)

// AdmittedRequest is a service request that the host has accepted and that is still in progress.
// Its methods may be called concurrently.
type AdmittedRequest interface {
	// Dial opens a connection to the service's program, which later requests for the same job may
	// reuse. It is not called if an idle connection is available. After an error, the leader
	// retries the request, as it does when AdmitRequest fails.
	Dial(ctx context.Context) (net.Conn, error)
	// Used is called whenever request or response bytes are forwarded. It may be called after End.
	Used()
	// Responding is called once, at the first byte of the response, if there is one. It may be called after End.
	Responding()
	// Responded is called after Used whenever response bytes are forwarded.
	Responded()
	// End is called once, when the leader has read the whole response or the request is
	// interrupted.
	End()
}

const (
	// admitWait is how long a host holds a request for a service that is still loading. After that,
	// the host declines the request, and the leader checks again which job runs the service.
	admitWait = time.Second
	// programIdle is how long an idle connection to a service's program is kept open. It is shorter
	// than HTTP servers' own idle timeouts (2 s for gunicorn, and longer for others), because a
	// request sent just as the server closes the connection could not be retried.
	programIdle = time.Second
)

// programs forwards the service requests from one connection with the leader to the HTTP servers
// ("programs") that run those services on this host.
type programs struct {
	handler Handler
	readers sync.WaitGroup

	mu   sync.Mutex // guards idle, and programConn.call
	idle map[programKey][]*programConn
}

// programKey identifies the requests that may reuse each other's connection to a service's program.
// Different callers never share a connection, so a program that gets a message's length wrong
// cannot leak one caller's response to another.
type programKey struct {
	job    model.JobRef
	caller string
}

// programConn is a connection to the HTTP server of a service on this host.
type programConn struct {
	net.Conn
	key  programKey
	call *programCall // the request that is using the connection; nil while it is idle
}

// programCall is a service request that this host has accepted.
type programCall struct {
	*IncomingCall
	AdmittedRequest
	responding bool // the response has begun; used only by programs.read
}

// serve forwards one service request to the service's program, and returns when the leader closes
// the request's stream.
func (p *programs) serve(ctx context.Context, in *IncomingCall) {
	call, conn, err := p.admit(ctx, in)
	if err != nil {
		in.refuse(wire.ServiceRefusal{Code: wire.CodeServiceUnavailable, Message: strings.ToValidUTF8(err.Error(), "?")})
		return
	}
	defer call.End()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // unblocks a write if the program is not reading
	keep := call.send(conn)
	if !stop() || !keep || !p.release(conn) {
		_ = conn.Close() // no data is buffered, so the error does not matter
	}
}

// admit asks the agent to accept a service request, and returns a connection to the service's
// program.
func (p *programs) admit(ctx context.Context, in *IncomingCall) (*programCall, *programConn, error) {
	held, cancel := context.WithTimeout(ctx, admitWait)
	request, err := p.handler.AdmitRequest(held, in.Job, in.Probe)
	cancel()
	if err != nil {
		return nil, nil, err
	}
	call, key := &programCall{IncomingCall: in, AdmittedRequest: request}, programKey{in.Job, in.Caller.Scope}
	if conn := p.acquire(key, call); conn != nil {
		return call, conn, nil
	}
	dialing, cancel := context.WithTimeout(ctx, callSilence)
	defer cancel()
	plain, err := request.Dial(dialing)
	if err != nil {
		request.End()
		return nil, nil, err
	}
	conn := &programConn{Conn: plain, key: key, call: call}
	p.readers.Go(func() { p.read(conn) })
	return call, conn, nil
}

// send writes the request to the program, and returns once the leader has ended the request. It
// reports whether the connection can be reused. It waits for the leader even after a failed write,
// because a program may respond and close the connection without reading the whole request.
func (c *programCall) send(conn net.Conn) (keep bool) {
	if c.Whole == nil {
		if c.writeFrame(frameAdmitted, make([]byte, frameHeader)) == nil {
			pipe(usedWriter{conn, c}, c.stream, nil)
			_, _ = io.Copy(io.Discard, c.stream) // wait for the stream to end, with or without an error
		}
		return false
	}
	_, failed := usedWriter{conn, c}.Write(c.Whole)
	c.Whole = nil
	var last [1]byte
	_, err := io.ReadFull(c.stream, last[:])
	return failed == nil && err == nil && last[0] == keepConnection
}

// usedWriter writes request data to a service's program, and calls request.Used for each write so
// that the service does not count as idle.
type usedWriter struct {
	to      io.Writer
	request AdmittedRequest
}

func (w usedWriter) Write(p []byte) (int, error) {
	w.request.Used()
	return w.to.Write(p)
}

// read forwards what a service's program sends on conn to the request that is using conn, until the
// connection ends. It closes an idle connection after programIdle, or if the program sends anything
// on it.
func (p *programs) read(conn *programConn) {
	buffer := callBuffers.Get().(*callBuffer)
	defer callBuffers.Put(buffer)
	for {
		n, err := conn.Read(buffer[frameHeader:])
		if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil // only idle connections expire, and those are handled below
		}
		call := p.receiver(conn, err != nil)
		if call == nil {
			_ = conn.Close() // no data is buffered, so the error does not matter
			return
		}
		if n > 0 {
			call.Used()
			if !call.responding {
				call.responding = true
				call.Responding()
				// A final newline suggests that only the response headers have arrived. The program
				// may be waiting for a TCP ACK before it sends the body.
				if buffer[frameHeader+n-1] == '\n' {
					acknowledge(conn.Conn)
				}
			}
			call.Responded()
			if call.writeFrame(frameData, buffer[:frameHeader+n]) != nil {
				if next := p.receiver(conn, true); next != nil {
					abort(next.stream)
				}
				_ = conn.Close() // the request has ended
				return
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			_ = call.writeFrame(frameEnd, buffer[:frameHeader]) // fails only if the request has already ended
			return
		case err != nil:
			abort(call.stream)
			return
		}
	}
}

// acknowledge sends a TCP ACK for the received bytes immediately. A server without TCP_NODELAY,
// such as Python's http.server, sends the body only after its headers are acknowledged, and Linux
// delays that ACK by 40 ms on a reused connection.
func acknowledge(conn net.Conn) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		// Ignore errors, because the early ACK is only an optimization.
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1) })
	}
}

// receiver returns the request that should receive the data just read from conn. If conn is idle,
// it returns nil and removes conn from the pool. If ended is true, it detaches conn from its
// request, so that conn is not reused.
func (p *programs) receiver(conn *programConn, ended bool) *programCall {
	p.mu.Lock()
	defer p.mu.Unlock()
	call := conn.call
	if call == nil {
		p.setIdle(conn.key, slices.DeleteFunc(p.idle[conn.key], func(c *programConn) bool { return c == conn }))
	}
	if ended {
		conn.call = nil
	}
	return call
}

// acquire assigns the most recently used idle connection for key to call and returns it, or returns
// nil if there is none.
func (p *programs) acquire(key programKey, call *programCall) *programConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.idle[key]
	if len(idle) == 0 {
		return nil
	}
	conn := idle[len(idle)-1]
	p.setIdle(key, slices.Delete(idle, len(idle)-1, len(idle)))
	conn.call = call
	_ = conn.SetReadDeadline(time.Time{}) // on a broken connection, programs.read gets the error
	return conn
}

// release returns a connection to the pool of idle connections after a request. It returns false if
// the connection has ended.
func (p *programs) release(conn *programConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn.call == nil || conn.SetReadDeadline(time.Now().Add(programIdle)) != nil {
		return false
	}
	conn.call = nil
	p.idle[conn.key] = append(p.idle[conn.key], conn)
	return true
}

// setIdle sets the idle connections of a key. The caller holds mu.
func (p *programs) setIdle(key programKey, idle []*programConn) {
	if len(idle) == 0 {
		delete(p.idle, key)
		return
	}
	p.idle[key] = idle
}

// close closes the idle connections and waits for the goroutines that read from them. All requests
// must have ended.
func (p *programs) close() {
	p.mu.Lock()
	for _, idle := range p.idle {
		for _, conn := range idle {
			_ = conn.Close() // no data is buffered, so the error does not matter
		}
	}
	p.mu.Unlock()
	p.readers.Wait()
}
