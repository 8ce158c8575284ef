package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/httpstream"
	"rcd/internal/version"
	"rcd/wire"
)

// watchEvery is how often a Proxy checks the controller of a request in progress.
const watchEvery = 5 * time.Second

// Proxy returns a handler that forwards all requests to the controllers, replacing each request's
// token with the client's. If a controller fails, the handler tries the next one with the same
// request ID. A response that has already started is cut off if its controller stops responding. An
// "overloaded" response is passed on without a retry, so that the requester backs off.
//
// The handler checks no credentials, so the caller must authenticate requests.
func (c *Client) Proxy() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		f := &forwarding{client: c, changes: r.Method != http.MethodGet && r.Method != http.MethodHead}
		defer c.monitor.use()()
		defer f.watches.Wait()
		defer cancel()
		(&httputil.ReverseProxy{
			Rewrite:       func(r *httputil.ProxyRequest) { f.prepare(r.Out) },
			Transport:     f,
			FlushInterval: -1,
			ErrorHandler:  f.fail,
			ErrorLog:      log.New(io.Discard, "", 0),
		}).ServeHTTP(w, httpstream.KeepBody(r.WithContext(ctx)))
	})
}

// forwarding is one request of a Proxy.
type forwarding struct {
	client  *Client
	changes bool // it may change something
	watches sync.WaitGroup
	call    call
}

// prepare removes the credentials of a request and adds a request ID.
func (f *forwarding) prepare(r *http.Request) {
	r.Header.Del("Authorization")
	r.Header.Del("Cookie")
	if f.changes && r.Header.Get(wire.HeaderRequestID) == "" {
		r.Header.Set(wire.HeaderRequestID, NewRequestID())
	}
}

// RoundTrip implements http.RoundTripper.
func (f *forwarding) RoundTrip(r *http.Request) (*http.Response, error) {
	// Input of a job has no request ID, and other long bodies are not stored, so neither is
	// repeated.
	repeatable := r.ContentLength >= 0 && r.ContentLength <= wire.MaxBody && !strings.HasSuffix(r.URL.Path, "/tty/in")
	f.call.method, f.call.path = r.Method, r.URL.RequestURI()
	f.call.headers = func(h http.Header) { maps.Copy(h, r.Header) }
	if repeatable && r.Body != nil {
		var err error
		if f.call.body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	for attempt := 1; ; attempt++ {
		// A controller that runs is found first, because a request may wait for minutes.
		n, err := f.client.findRunning(r.Context())
		if err != nil {
			return nil, err
		}
		if err := n.checkVersion(f.call.path); err != nil {
			return nil, err
		}
		resp, err := f.client.sendWithRefresh(r.Context(), repeatable, isUnauthorized, func() (*http.Response, error) {
			return f.send(r, n, repeatable)
		})
		if err == nil && (resp.StatusCode < http.StatusBadGateway || resp.StatusCode > http.StatusGatewayTimeout) {
			return resp, nil
		}
		if err != nil || resp.StatusCode != http.StatusServiceUnavailable {
			f.call.maybe.Store(true)
		}
		backOff := err == nil && isOverloaded(resp)
		if !repeatable || backOff || attempt > len(f.client.nodes) || r.Context().Err() != nil {
			if err == nil && f.changes && f.call.maybe.Load() && resp.StatusCode == http.StatusServiceUnavailable { // it would mean that nothing was changed
				resp.Body.Close()
				err = errors.New("an earlier attempt may have taken effect")
			}
			return resp, err
		}
		if err == nil {
			resp.Body.Close()
		}
		f.client.deprioritize(n)
		if err == nil {
			f.client.bypass(r.Context(), n)
		}
	}
}

// isOverloaded reports whether a response has the code overloaded. Its body can still be read.
func isOverloaded(resp *http.Response) bool {
	if resp.StatusCode != http.StatusServiceUnavailable {
		return false
	}
	body := bufio.NewReaderSize(resp.Body, refusalBody)
	resp.Body = struct {
		io.Reader
		io.Closer
	}{body, resp.Body}
	start, _ := body.Peek(refusalBody) // a shorter body causes an error, but is still returned
	var e wire.Error
	return json.Unmarshal(start, &e) == nil && e.Code == wire.CodeOverloaded
}

// pathHealth is the route that only reports that a controller runs.
const pathHealth = "/healthz"

// send sends the request to one node. Its response ends when the node no longer responds.
func (f *forwarding) send(r *http.Request, n *node, repeatable bool) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	var written atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: f.call.wrote(&written)})
	out, err := f.client.request(traced, n, &f.call)
	if err != nil {
		cancel(err)
		return nil, err
	}
	if !repeatable {
		out.Body, out.ContentLength = r.Body, r.ContentLength
	}
	stop := func() bool { return true }
	if repeatable { // other requests would fail, although the node may still respond
		stop = f.client.monitor.onSilent(n, cancel)
	}
	f.watches.Go(func() {
		defer stop()
		cancel(f.client.watch(ctx, n))
	})
	resp, err := f.client.transport.RoundTrip(out)
	if err != nil {
		cancel(err)
		return nil, context.Cause(ctx)
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		conn := resp.Body
		context.AfterFunc(ctx, func() { conn.Close() }) // the transport no longer does that
	}
	return resp, nil
}

// watch returns an error when a node no longer responds, or when ctx ends.
func (c *Client) watch(ctx context.Context, n *node) error {
	for {
		if err := clock.Sleep(ctx, watchEvery); err != nil {
			return err
		}
		if _, err := c.answer(ctx, &call{method: http.MethodGet, path: pathHealth, only: n, retryTimeout: answerTimeout}); err != nil {
			return err
		}
	}
}

// fail sends the response if no controller has sent one.
func (f *forwarding) fail(w http.ResponseWriter, r *http.Request, err error) {
	status, e := http.StatusServiceUnavailable, wire.Error{Code: wire.CodeNoLeader, Message: err.Error()}
	if isTooOld(err) {
		e = wire.Error{Code: codeTooOld, Message: err.Error() + "; " + version.UpgradeStep}
	}
	if f.changes && f.call.maybe.Load() {
		status, e.Code = http.StatusGatewayTimeout, wire.CodeOutcomeUnknown
		w.Header().Set(wire.HeaderRequestID, r.Header.Get(wire.HeaderRequestID))
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(e)
}
