package gateway

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"rcd/internal/net/httpstream"
	"rcd/model"
	"rcd/relay/session"
	"rcd/wire"
)

const (
	// maxWholeBody is the size in bytes of the largest request body that is buffered rather than
	// streamed. Even with the largest headers that a controller accepts, such a request fits in
	// session.MaxWholeRequest.
	maxWholeBody = 96 << 10
	// maxResponseHead limits the status lines and headers of a response, in bytes.
	maxResponseHead = 256 << 10
	// lingerTime is how long a client may keep sending its request body after the response is sent.
	lingerTime = time.Second
)

// Request describes an authorized HTTP request to a service, whose URL is /s/NAME/PATH (see
// wire.ServicePrefix).
type Request struct {
	Service *model.Service
	Caller  wire.ServiceCaller
	Path    string // the escaped path that follows the service name
	// Forwarded is true if the token arrived in wire.ForwardTokenHeader, which means that a proxy
	// is serving the service to a browser at a separate origin. The service then receives the
	// Authorization header and cookies, and may set cookies.
	Forwarded bool
	Token     string
}

// Serve proxies a request to the service's HTTP server and writes the response. If it returns an
// error, it has written nothing, and the caller must report the error to the client. If the
// response is interrupted, Serve aborts the handler with a panic, as httputil.ReverseProxy does.
func (g *Gateway) Serve(w http.ResponseWriter, r *http.Request, to Request) *wire.ServiceRefusal {
	count := g.counts.begin(to.Service.Name)
	result := Unavailable
	defer func() { g.counts.end(count, result) }()
	if !g.received.Acquire(to.Caller.Scope) {
		return errTooMany
	}
	defer g.received.Release(to.Caller.Scope)
	g.open.Add(1)
	defer g.open.Add(-1)
	path, err := url.PathUnescape(to.Path)
	if err != nil {
		return refusal(wire.CodeBadRequest, 0, "the path is invalid (%v); escape it", err)
	}
	x := &exchange{Request: to, gateway: g, client: w, path: path}
	defer x.close()
	x.proxy = httputil.ReverseProxy{
		Rewrite: x.rewriteRequest, Transport: x, ModifyResponse: x.rewriteResponse,
		BufferPool: copyBuffers{}, ErrorLog: g.proxyLog,
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, failed error) { err = failed },
	}
	result = Cut // stays Cut if the proxy aborts the handler
	x.proxy.ServeHTTP(w, httpstream.KeepBody(r))
	refused, isRefusal := errors.AsType[*wire.ServiceRefusal](err)
	switch {
	case err == nil:
		result = Served
		x.linger(r.Body)
		return nil
	case isRefusal:
		result = Unavailable
		return refused
	case x.stream == nil && !errors.Is(err, session.ErrCallCut):
		result = Unavailable
		if r.Context().Err() != nil { // this controller is stopping, or the client disconnected
			return errNoLeader
		}
		return refusal(wire.CodeBadRequest, 0, "the request was not sent: %v", err)
	}
	return refusal(wire.CodeRequestCut, 0, "service %q did not send a valid response (%v); it may have received the request, so repeat it only if that is safe", to.Service.Name, err)
}

// exchange holds the state of one proxied request and its response. It also serves as the
// ReverseProxy's http.RoundTripper. http.Transport is unsuitable, because it can retry a request
// that the service has already received.
type exchange struct {
	Request
	gateway *Gateway
	proxy   httputil.ReverseProxy
	client  http.ResponseWriter
	path    string // Request.Path without escapes
	keyed   bool   // the client has sent its token in wire.APIKeyHeader

	stream  *session.CallStream // nil until a host accepts the request
	done    func()
	unwatch func() bool
	head    headLimit
	reader  *bufio.Reader
	written chan struct{} // closed once a streamed request body is sent; nil if there is none
}

var readers = sync.Pool{New: func() any { return bufio.NewReader(nil) }}

// RoundTrip implements http.RoundTripper.
func (x *exchange) RoundTrip(r *http.Request) (*http.Response, error) {
	control := http.NewResponseController(x.client)
	_ = control.SetReadDeadline(time.Time{}) // httptest.ResponseRecorder has no deadlines
	_ = control.SetWriteDeadline(time.Time{})
	room := copyBuffers{}.Get()
	defer copyBuffers{}.Put(room)
	whole, err := encodeWhole(r, room)
	if err != nil {
		return nil, err
	}
	if whole != nil {
		x.client.Header().Del("Connection") // the body was read, so the connection can be reused
	}
	call := wire.ServiceCall{Service: x.Service.Name, Caller: x.Caller, Probe: x.isProbe(r), Path: x.Path[:min(len(x.Path), shownPath)]}
	if x.stream, x.done, err = x.gateway.connect(r.Context(), call, whole); err != nil {
		return nil, err
	}
	x.unwatch = context.AfterFunc(r.Context(), func() {
		_ = x.stream.Close() // never fails
		// If the token was revoked, the handler may be blocked on a client that is not reading.
		_ = control.SetWriteDeadline(time.Now().Add(time.Second))
	})
	switch {
	case x.stream.Whole():
	case whole != nil:
		_, _ = x.stream.Write(whole) // the next read reports any error
	case r.ContentLength == 0:
		x.write(r)
	default:
		_ = control.EnableFullDuplex() // the program may respond before it has read the body
		x.written = make(chan struct{})
		go func() {
			defer close(x.written)
			x.write(r)
		}()
	}
	return x.readResponse(r)
}

// encodeWhole serializes an entire request, using room as the buffer if it is large enough. It
// returns nil if the request must be streamed instead.
func encodeWhole(r *http.Request, room []byte) ([]byte, error) {
	if r.ContentLength < 0 || r.ContentLength > maxWholeBody || r.Header.Get("Upgrade") != "" {
		return nil, nil
	}
	whole := bytes.NewBuffer(room[:0])
	if err := r.Write(whole); err != nil {
		return nil, err
	}
	if whole.Len() > session.MaxWholeRequest {
		return nil, errors.New("its headers are too large")
	}
	return whole.Bytes(), nil
}

// write streams a request to the service. On failure it closes the stream, so that the service does
// not wait for the rest of the body.
func (x *exchange) write(r *http.Request) {
	buffered := bufio.NewWriterSize(x.stream, len(copyBuffer{})) // Write flushes it after the headers and each chunk
	if r.Write(buffered) != nil || buffered.Flush() != nil {
		_ = x.stream.Close() // never fails
	}
}

func (x *exchange) readResponse(r *http.Request) (*http.Response, error) {
	x.head = headLimit{from: x.stream, left: maxResponseHead}
	x.reader = readers.Get().(*bufio.Reader)
	x.reader.Reset(&x.head)
	for {
		response, err := http.ReadResponse(x.reader, r)
		switch {
		case err != nil:
			return nil, err
		case response.StatusCode == http.StatusSwitchingProtocols && r.Header.Get("Upgrade") != "" && x.written == nil:
			response.Body = upgraded{x.reader, x.stream}
			x.reader = nil // keep it out of the pool: the proxy may still read after returning
		case response.StatusCode < http.StatusContinue, response.StatusCode == http.StatusSwitchingProtocols:
			return nil, fmt.Errorf("status %d", response.StatusCode)
		case response.StatusCode < http.StatusOK:
			continue
		default:
			response.Body = &responseBody{Reader: response.Body, of: x, keep: !response.Close && !r.Close}
			if response.ContentLength > int64(x.reader.Buffered()) {
				x.proxy.FlushInterval = -1 // by default, only bodies of unknown length are flushed at once
			}
		}
		x.head.left = -1
		return response, nil
	}
}

// linger discards the rest of a streamed request body after the response. Closing a TCP connection
// with unread data resets it, and the client would then never see the response in which the service
// rejected its upload.
func (x *exchange) linger(body io.Reader) {
	if x.written == nil {
		return
	}
	control := http.NewResponseController(x.client)
	_ = control.Flush() // the next read reports any error
	_ = control.SetReadDeadline(time.Now().Add(lingerTime))
	<-x.written
	_, _ = io.Copy(io.Discard, body) // the connection is closed in any case
}

// close releases the exchange's resources and waits for the goroutine that streams the request
// body.
func (x *exchange) close() {
	if x.stream == nil {
		return
	}
	x.unwatch()
	_ = x.stream.Close() // never fails
	x.done()
	if x.written != nil {
		select {
		case <-x.written:
		default: // unblock the goroutine's read; the connection closes after the response anyway
			_ = http.NewResponseController(x.client).SetReadDeadline(time.Now())
			<-x.written
		}
	}
	if x.reader != nil {
		x.reader.Reset(nil)
		readers.Put(x.reader)
	}
}

// isProbe reports whether a request is a metrics scrape or a readiness check. A request for "/"
// never counts, because many programs serve their main page there.
func (x *exchange) isProbe(r *http.Request) bool {
	ready := x.Service.Spec.Serves.Ready
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !reads {
		return false
	}
	hasReadyPath := cmp.Or(ready, "/") != "/"
	return isMetrics(x.Path) || (hasReadyPath && r.URL.RequestURI() == ready)
}

// headLimit is a reader that limits the size of a response's status lines and headers.
type headLimit struct {
	from io.Reader
	left int // negative: no limit
}

func (l *headLimit) Read(p []byte) (int, error) {
	if l.left < 0 {
		return l.from.Read(p)
	}
	if l.left == 0 {
		return 0, fmt.Errorf("headers of more than %d bytes", maxResponseHead)
	}
	n, err := l.from.Read(p[:min(len(p), l.left)])
	l.left -= n
	return n, err
}

// responseBody wraps the body of a service's response. As soon as the body has been read, it
// releases the connection to the service, so that the client's next request can reuse that
// connection.
type responseBody struct {
	io.Reader
	of   *exchange
	keep bool
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if errors.Is(err, io.EOF) && b.keep && b.of.reader.Buffered() == 0 {
		b.keep = false
		b.of.stream.Keep()
	}
	return n, err
}

// Close closes the stream without draining the body, unlike the Close of a net/http body.
func (b *responseBody) Close() error { return b.of.stream.Close() }

// upgraded is the connection to the service after a 101 Switching Protocols response.
type upgraded struct {
	io.Reader
	io.WriteCloser
}

type copyBuffer [32 << 10]byte

var copyBufferPool = sync.Pool{New: func() any { return new(copyBuffer) }}

// copyBuffers implements httputil.BufferPool.
type copyBuffers struct{}

func (copyBuffers) Get() []byte  { return copyBufferPool.Get().(*copyBuffer)[:] }
func (copyBuffers) Put(b []byte) { copyBufferPool.Put((*copyBuffer)(b)) }
