package relay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"time"

	"rcd/internal/net/progress"
)

// UpgradeProtocol is the name of the stream protocol in Upgrade headers of HTTP/1.1.
const UpgradeProtocol = "rc-stream/1"

const (
	// handshakeTimeout limits each side's part of a handshake.
	handshakeTimeout = 10 * time.Second

	// maxResponse limits the headers of a response, and the body of an error response, in bytes.
	maxResponse = 64 << 10
)

var (
	// ErrUpgradeRequired means that a request does not request the upgrade to rc-stream/1.
	ErrUpgradeRequired = errors.New("the request has no upgrade to " + UpgradeProtocol)

	// ErrNotUpgraded means that the response of a server was not 101.
	ErrNotUpgraded = errors.New("the server did not upgrade to " + UpgradeProtocol)
)

// Upgrade responds to r with status 101 and takes over the connection for frames in both
// directions. The response contains the headers that were set on w. The connection has no deadlines
// and the caller closes it. http.Server.Shutdown does not wait for it, so the server must end the
// contexts of its streams.
//
// If r does not request the upgrade over HTTP/1.1, the error is ErrUpgradeRequired and nothing was
// written, so that the caller can send a response such as 426. After any other error, the
// connection is closed.
func Upgrade(w http.ResponseWriter, r *http.Request) (net.Conn, error) {
	if !requestsUpgrade(r) {
		return nil, ErrUpgradeRequired
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, fmt.Errorf("take over the connection: %w", err)
	}
	var response strings.Builder
	response.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	header := w.Header().Clone()
	header.Set("Connection", "Upgrade")
	header.Set("Upgrade", UpgradeProtocol)
	header.Del("Content-Length")
	header.Del("Transfer-Encoding")
	_ = header.Write(&response) // a strings.Builder does not fail
	response.WriteString("\r\n")
	_ = conn.SetWriteDeadline(time.Now().Add(handshakeTimeout))
	if _, err := io.WriteString(conn, response.String()); err != nil {
		conn.Close()
		return nil, fmt.Errorf("write upgrade response: %w", err)
	}
	_ = conn.SetWriteDeadline(time.Time{})
	return &upgraded{conn, buffered.Reader}, nil
}

// requestsUpgrade reports whether r is a valid request for the upgrade. HTTP/2 does not support it.
func requestsUpgrade(r *http.Request) bool {
	return r.ProtoMajor == 1 && r.ProtoMinor >= 1 &&
		hasToken(r.Header["Connection"], "upgrade") && hasToken(r.Header["Upgrade"], UpgradeProtocol)
}

// hasToken reports whether the comma-separated values of a header contain a token.
func hasToken(values []string, token string) bool {
	for _, value := range values {
		for part := range strings.SplitSeq(value, ",") {
			if strings.EqualFold(strings.TrimSpace(part), token) {
				return true
			}
		}
	}
	return false
}

// upgraded is a connection after an upgrade. in also returns the data that was read together with
// the handshake.
type upgraded struct {
	net.Conn
	in io.Reader
}

// Read implements net.Conn.
func (u *upgraded) Read(p []byte) (int, error) { return u.in.Read(p) }

// DialUpgrade is RequestUpgrade on a new connection, which dial opens within ctx.
func DialUpgrade(ctx context.Context, request *http.Request, dial func(ctx context.Context, network, addr string) (net.Conn, error)) (net.Conn, *http.Response, error) {
	within := func(_ context.Context, network, addr string) (net.Conn, error) {
		return dial(ctx, network, addr) // the context of net/http does not end with the request
	}
	return RequestUpgrade(ctx, request, &http.Transport{
		DialContext: within, DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: maxResponse,
	})
}

// RequestUpgrade sends a copy of request with the upgrade to rc-stream/1, and returns the connection
// after status 101, with the response for its headers. The response has no body. The connection may
// have served other requests of transport; now the caller owns it. ctx limits only the opening and the
// handshake (at most 10 s without progress).
//
// For any other status, the error is ErrNotUpgraded, and the response is returned with its body.
// After any other error there is no response.
func RequestUpgrade(ctx context.Context, request *http.Request, transport *http.Transport) (net.Conn, *http.Response, error) {
	ctx, cancel := progress.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	var conn net.Conn
	trace := &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { conn = got.Conn }}
	r := request.Clone(httptrace.WithClientTrace(ctx, trace))
	if r.Header == nil {
		r.Header = http.Header{}
	}
	r.Header.Set("Connection", "Upgrade")
	r.Header.Set("Upgrade", UpgradeProtocol)
	response, err := transport.RoundTrip(r)
	if err == nil && response.StatusCode == http.StatusSwitchingProtocols && !hasToken(response.Header["Upgrade"], UpgradeProtocol) {
		err = fmt.Errorf("%w but to %q", ErrNotUpgraded, response.Header.Get("Upgrade"))
	}
	if err != nil {
		if conn != nil {
			conn.Close()
		}
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return nil, nil, fmt.Errorf("open stream at %s: %w", request.URL.Host, err)
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		defer conn.Close()
		body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponse))
		response.Body = io.NopCloser(bytes.NewReader(body))
		return nil, response, fmt.Errorf("open stream at %s: %w: %s", request.URL.Host, ErrNotUpgraded, response.Status)
	}
	return &upgraded{conn, response.Body}, response, nil
}
