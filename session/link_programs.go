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

const (
	// admitWait is how long a host holds a request for a service that is still loading. After that,
	// the leader looks up the service in the cluster state again.
	admitWait = time.Second
	// programIdle is how long an idle connection to a program is kept open. It is shorter than
	// servers' own idle timeouts (2 s for gunicorn, and longer for others), because a request sent
	// just as the server closes the connection could not be retried.
	programIdle = time.Second
)

// programs forwards one session's requests to the service programs on this host.
type programs struct {
	handler ServiceHandler
	readers sync.WaitGroup

	mu   sync.Mutex // guards idle, and programConn.call
	idle map[programKey][]*programConn
}

// programKey identifies the requests that can share a connection. Callers never share one, so that a
// program that miscounts the bytes of a message cannot send a response to another caller.
type programKey struct {
	job    model.JobRef
	caller string
}

// programConn is a connection to a program.
type programConn struct {
	net.Conn
	key  programKey
	call *programCall // nil while it is idle
}

// programCall is a service request that this host has accepted.
type programCall struct {
	*IncomingCall
	AdmittedRequest
	responding bool // used only by programs.read
}

// serve serves one request until the leader closes its stream.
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
		_ = conn.Close() // nothing is buffered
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
			_, _ = io.Copy(io.Discard, c.stream) // any end of the stream ends the request
		}
		return false
	}
	_, failed := usedWriter{conn, c}.Write(c.Whole)
	c.Whole = nil
	var last [1]byte
	_, err := io.ReadFull(c.stream, last[:])
	return failed == nil && err == nil && last[0] == keepConnection
}

// usedWriter reports each write as activity of the service, by calling request.Used.
type usedWriter struct {
	to      io.Writer
	request AdmittedRequest
}

func (w usedWriter) Write(p []byte) (int, error) {
	w.request.Used()
	return w.to.Write(p)
}

// read forwards the program's bytes to the connection's current request, until the connection ends.
// It closes an idle connection if it expires or if the program sends anything on it.
func (p *programs) read(conn *programConn) {
	buffer := callBuffers.Get().(*callBuffer)
	defer callBuffers.Put(buffer)
	for {
		n, err := conn.Read(buffer[frameHeader:])
		if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) {
			err = nil // the deadline applies only while the connection is idle
		}
		call := p.receiver(conn, err != nil)
		if call == nil {
			_ = conn.Close() // nothing is buffered
			return
		}
		if n > 0 {
			if call.Used(); !call.responding {
				call.responding = true
				call.Responding()
				if buffer[frameHeader+n-1] == '\n' { // this may be just the response headers
					acknowledge(conn.Conn)
				}
			}
			if observer, ok := call.AdmittedRequest.(ResponseObserver); ok {
				observer.Responded()
			}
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
			_ = call.writeFrame(frameEnd, buffer[:frameHeader]) // the request may have ended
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
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1) }) // it only saves time
	}
}

// receiver returns the connection's current request, or nil if the connection is idle. It also
// prevents reuse of the connection if it is idle or if ended is true.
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
	_ = conn.SetReadDeadline(time.Time{}) // the reader reports any error
	return conn
}

// release makes a connection idle. It returns false if the connection has ended.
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

// close closes the idle connections and waits for all readers. No request may be open.
func (p *programs) close() {
	p.mu.Lock()
	for _, idle := range p.idle {
		for _, conn := range idle {
			_ = conn.Close() // nothing is buffered
		}
	}
	p.mu.Unlock()
	p.readers.Wait()
}
