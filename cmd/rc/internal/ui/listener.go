package ui

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"rcd/cmd/rc/internal/cli/failure"
)

// Listener is the port of a Gate, on 127.0.0.1.
type Listener struct{ net.Listener }

// Listen opens a port, or a free one for 0. The caller must call Serve or Close.
func Listen(port uint16) (Listener, error) {
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return Listener{}, &failure.Usage{Text: fmt.Sprintf("cannot use port %d: %v", port, err)}
	}
	return Listener{l}, nil
}

// URL returns the address for programs.
func (l Listener) URL() string { return "http://" + l.Addr().String() }

// SignInURL returns the address at which one browser signs in with a code of the gate.
func (l Listener) SignInURL(code string) string { return l.URL() + "/?code=" + code }

// Serve passes requests to a gate until ctx ends, and closes the port. It always returns an error.
func (l Listener) Serve(ctx context.Context, g *Gate) error {
	server := &http.Server{
		Handler: g, ReadHeaderTimeout: 10 * time.Second, ErrorLog: log.New(io.Discard, "", 0),
		BaseContext: func(net.Listener) context.Context { return ctx }, // ends streams, too
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server.Serve(l)
}
