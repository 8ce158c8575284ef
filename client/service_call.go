package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/model"
	"rcd/wire"
)

const (
	// trustedFor is how long after a controller's response further service requests are sent to it
	// without a health check. This saves time in a browser, where one page makes many requests.
	trustedFor = time.Second
	// idleServiceConns is the number of connections to a controller that stay open for further requests.
	idleServiceConns = 64
)

// ErrRequestCut means that the connection was lost after a request to a service was sent. The
// service may have received the request, so repeat it only if it is idempotent.
var ErrRequestCut = errors.New("the connection to the controller was lost; the service may have received the request")

// ServiceTransport is an http.RoundTripper that sends requests to one service, through any controller.
//
// The service's program receives the request's path unchanged. The host name in the request does
// not affect routing, and is only passed on as the Host header. The client's token identifies the
// caller to rc, while the request's Authorization header and cookies go to the program. Streams and
// WebSockets have no time limit.
//
// The transport retries at another controller only if the program cannot have received the request,
// and otherwise returns ErrRequestCut. A response with wire.ServiceErrorHeader comes from a
// controller rather than from the program.
type ServiceTransport struct {
	client    *Client
	name      string
	transport *http.Transport

	mu        sync.Mutex // guards the next fields
	trusted   *node      // the node that last responded, or nil
	trustedAt time.Time
}

// ServiceTransport returns the transport to the service with this name. It sends no request.
func (c *Client) ServiceTransport(name string) *ServiceTransport {
	transport := c.transport.Clone()
	transport.MaxIdleConnsPerHost = idleServiceConns
	transport.DisableCompression = true
	// net/http retries a GET if a reused connection is lost, so the service could receive it twice.
	// The Proxy hook runs before each try, and failing there once the request has been sent is the
	// only way to prevent that retry.
	transport.Proxy = func(r *http.Request) (*url.URL, error) {
		if sent, ok := r.Context().Value(sentKey{}).(*atomic.Bool); ok && sent.Load() {
			return nil, io.ErrUnexpectedEOF
		}
		return nil, nil
	}
	return &ServiceTransport{client: c, name: name, transport: transport}
}

// sentKey is the context key for an *atomic.Bool that is set once the request's header has been
// written.
type sentKey struct{}

// CloseIdleConnections closes the connections that no request uses. Client.Close does not close them.
func (t *ServiceTransport) CloseIdleConnections() { t.transport.CloseIdleConnections() }

// RoundTrip implements http.RoundTripper.
func (t *ServiceTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	body, repeatable, err := storeBody(r)
	if err != nil {
		return nil, err
	}
	for attempt := 1; ; attempt++ {
		n, err := t.choose(r.Context(), repeatable)
		if err != nil {
			_ = body().Close()
			return nil, err
		}
		resp, err := t.client.sendWithRefresh(r.Context(), repeatable, controllerRefusedToken, func() (*http.Response, error) {
			return t.send(r, body(), n)
		})
		if err == nil && !worthAnotherNode(resp) {
			t.trust(n)
			return resp, nil
		}
		if r.Context().Err() != nil { // the caller gave up, so do not blame the controller
			return resp, err
		}
		t.trust(nil)
		t.client.deprioritize(n)
		if !repeatable || errors.Is(err, ErrRequestCut) || attempt > len(t.client.nodes) {
			return resp, err
		}
		if err == nil {
			_ = resp.Body.Close()
			t.client.bypass(r.Context(), n)
		}
	}
}

// storeBody buffers the request body if it can, and returns a function that supplies the body for
// each attempt. If repeatable is false, the body can be sent only once.
func storeBody(r *http.Request) (body func() io.ReadCloser, repeatable bool, err error) {
	if r.Body == nil || r.Body == http.NoBody {
		return func() io.ReadCloser { return http.NoBody }, true, nil
	}
	if r.ContentLength <= 0 || r.ContentLength > wire.MaxBody {
		return func() io.ReadCloser { return r.Body }, false, nil
	}
	data, err := io.ReadAll(r.Body)
	return func() io.ReadCloser { return io.NopCloser(bytes.NewReader(data)) }, true, errors.Join(err, r.Body.Close())
}

// worthAnotherNode reports whether the controller refused a request for a reason that may not apply
// to other controllers.
func worthAnotherNode(resp *http.Response) bool {
	code := resp.Header.Get(wire.ServiceErrorHeader)
	return code == wire.CodeNoLeader || code == wire.CodeOverloaded
}

// choose returns a controller that has recently responded, and sends a health check to find one if
// necessary. Connecting is not enough: a suspended process still accepts connections, and a request
// sent to it would be lost.
func (t *ServiceTransport) choose(ctx context.Context, repeatable bool) (*node, error) {
	if err := model.CheckServiceName(t.name); err != nil {
		return nil, err
	}
	t.mu.Lock()
	n, age := t.trusted, time.Since(t.trustedAt)
	t.mu.Unlock()
	if n != nil && age < trustedFor && repeatable && !t.client.hasBetter(n) {
		return n, nil
	}
	return t.client.findRunning(ctx)
}

func (t *ServiceTransport) trust(n *node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trusted, t.trustedAt = n, time.Now()
}

// send sends a request to one controller. It cancels the request and its response body if that
// controller stops responding.
func (t *ServiceTransport) send(r *http.Request, body io.ReadCloser, n *node) (*http.Response, error) {
	target, err := url.Parse(n.url.String() + wire.ServicePrefix + t.name + "/" + strings.TrimPrefix(r.URL.EscapedPath(), "/"))
	if err = cmp.Or(err, t.client.refresher.ensure(r.Context(), false)); err != nil {
		return nil, errors.Join(err, body.Close())
	}
	target.RawQuery, target.ForceQuery = r.URL.RawQuery, r.URL.ForceQuery

	ctx, cancel := context.WithCancelCause(r.Context())
	sent := new(atomic.Bool)
	trace := &httptrace.ClientTrace{WroteHeaderField: func(string, []string) { sent.Store(true) }}
	out := r.Clone(httptrace.WithClientTrace(context.WithValue(ctx, sentKey{}, sent), trace))
	out.URL, out.Host, out.RequestURI = target, "", ""
	out.Body, out.GetBody = body, nil
	out.Header = http.Header{}
	for name, values := range r.Header {
		if !strings.HasPrefix(http.CanonicalHeaderKey(name), "Rc-") {
			out.Header[name] = values
		}
	}
	out.Header.Set(wire.ForwardTokenHeader, t.client.token)
	out.Header.Set(wire.ForwardHostHeader, cmp.Or(r.Host, r.URL.Host))

	var watching sync.WaitGroup
	watching.Go(func() { cancel(t.client.watch(ctx, n)) })
	end := func() {
		cancel(nil)
		watching.Wait()
	}
	resp, err := t.transport.RoundTrip(out)
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
		end()
		if sent.Load() {
			return nil, fmt.Errorf("%w: %w", ErrRequestCut, err)
		}
		return nil, err
	}
	resp.Request = r
	watched := watchedBody{resp.Body, end}
	resp.Body = watched
	if conn, ok := watched.ReadCloser.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		context.AfterFunc(ctx, func() { _ = conn.Close() }) // after an upgrade, the transport ignores ctx
		resp.Body = watchedConn{watched, conn}
	}
	return resp, nil
}

// watchedBody is a response body whose Close also stops the health checks of its controller.
type watchedBody struct {
	io.ReadCloser
	end func()
}

func (b watchedBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}

// watchedConn is the writable watchedBody of an upgraded connection, such as a WebSocket.
type watchedConn struct {
	watchedBody
	io.Writer
}
