package agent

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/relay/session"
)

func TestAnAgentConnectsOnlyToControllersFromThePreviousReleaseOn(t *testing.T) {
	for name, c := range map[string]struct {
		version, document string
		refused           bool
		requests          int32 // for two connections
	}{
		"this build": {version: "0.11.0"},
		"0.10.0":     {document: "{\n \"failed_elections\": {}\n}\n", requests: 1},
		"0.9.0":      {document: "{\n \"recent_elections\": {}\n}\n", requests: 2, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			inner, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			self := func() mux.Identity { return mux.Identity{NodeID: "c1", Incarnation: "x"} }
			port := mux.NewListener(inner, mux.Config{
				Keyring: pki.NewKeyring("c1", authority(token), nil), Self: self, Version: c.version,
				Agent: func(string, string) error { return nil },
			})
			port.Channel(mux.Agent)
			var requests atomic.Int32
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				_, _ = io.WriteString(w, c.document)
			})}
			var serving sync.WaitGroup
			api := port.Channel(mux.API)
			serving.Go(func() { _ = server.Serve(api) })
			defer func() { _, _ = server.Close(), port.Close(); serving.Wait() }()

			var check versionCheck
			dialer := &mux.Dialer{Self: self, TLS: authority(token).Pin().Config()}
			for range 2 {
				conn, err := check.dial(t.Context(), dialer, session.Route{Addr: inner.Addr().String()}, false)
				if errors.Is(err, session.ErrOldController) != c.refused || (err == nil) == c.refused {
					t.Fatalf("got the error %v, want a refusal: %t", err, c.refused)
				}
				if conn != nil {
					_ = conn.Close()
				}
			}
			if got := requests.Load(); got != c.requests {
				t.Errorf("got %d requests, want %d", got, c.requests)
			}
		})
	}
}
