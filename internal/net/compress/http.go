package compress

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

const (
	coding         = "zstd"
	headerAccept   = "Accept-Encoding"
	headerEncoding = "Content-Encoding"
)

// Accept announces compressed bodies as acceptable: in a request for its response, and in a response
// for later requests (RFC 7694).
func Accept(h http.Header) { h.Set(headerAccept, coding) }

// accepts ignores a coding with a weight, which can be 0. A plain body is always correct.
func accepts(h http.Header) bool {
	for name := range strings.SplitSeq(h.Get(headerAccept), ",") {
		if strings.EqualFold(strings.TrimSpace(name), coding) {
			return true
		}
	}
	return false
}

// UnpackBody is Unpack for a body with these headers. It returns a plain body unchanged.
func UnpackBody(h http.Header, body []byte, limit int) ([]byte, error) {
	if !strings.EqualFold(h.Get(headerEncoding), coding) {
		return body, nil
	}
	return Unpack(body, limit)
}

// AcceptIfSlow requests a compressed response on a slow link. Call Count for the object.
func (l *Link) AcceptIfSlow(h http.Header) {
	if l.update(0, 0) < objectBurst {
		Accept(h)
	}
}

// PackResponse returns the body of a response with an object, and sets its encoding. A server uses
// one Link for all clients, which limits the CPU time that they can cause.
func (l *Link) PackResponse(w http.ResponseWriter, r *http.Request, object []byte) []byte {
	if !accepts(r.Header) {
		return object
	}
	body, packed := l.Pack(object)
	if packed {
		w.Header().Set(headerEncoding, coding)
	}
	return body
}

type objectKey struct{}

// WithObject returns the context for a request whose body is object, and may be compressed by a
// Transport. A server that ignores the encoding must refuse the request, as one that checks a hash does.
func WithObject(ctx context.Context, object []byte) context.Context {
	return context.WithValue(ctx, objectKey{}, object)
}

// Transport compresses the requests of WithObject on a slow link, after a server has called Accept.
// It is safe for concurrent use.
type Transport struct {
	Next     http.RoundTripper
	link     Link
	accepted atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if packed := t.pack(r); packed != nil {
		resp, err := t.Next.RoundTrip(packed)
		if err != nil || resp.StatusCode/100 != 4 || accepts(resp.Header) {
			_ = r.Body.Close() // it is in memory
			return resp, err
		}
		// The request has reached an older server, for example behind the same load balancer.
		_ = resp.Body.Close()
		t.accepted.Store(false)
	}
	resp, err := t.Next.RoundTrip(r)
	if err == nil && accepts(resp.Header) {
		t.accepted.Store(true)
	}
	return resp, err
}

// pack returns a copy of r with a compressed body, or nil.
func (t *Transport) pack(r *http.Request) *http.Request {
	object, ok := r.Context().Value(objectKey{}).([]byte)
	if !ok || !t.accepted.Load() || r.ContentLength != int64(len(object)) {
		return nil
	}
	body, packed := t.link.packBelow(objectBurst, object)
	if !packed {
		return nil
	}
	r = r.Clone(r.Context())
	r.Header.Set(headerEncoding, coding)
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return r
}
