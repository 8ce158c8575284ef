package agent

import (
	"errors"
	"net"
	"testing"

	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/relay/session"
)

func TestAnAgentConnectsOnlyToControllersFromThePreviousReleaseOn(t *testing.T) {
	for name, version := range map[string]string{"the previous release": "0.11.0", "an older one": ""} {
		t.Run(name, func(t *testing.T) {
			inner, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			self := func() mux.Identity { return mux.Identity{NodeID: "c1", Incarnation: "x"} }
			port := mux.NewListener(inner, mux.Config{
				Keyring: pki.NewKeyring("c1", authority(token), nil), Self: self, Version: version,
				Agent: func(string, string) error { return nil },
			})
			port.Channel(mux.Agent)
			defer func() { _ = port.Close() }()

			dialer := &mux.Dialer{Self: self, TLS: authority(token).Pin().Config()}
			conn, err := dialSupported(t.Context(), dialer, session.Route{Addr: inner.Addr().String()}, false)
			if refused := version == ""; errors.Is(err, session.ErrOldController) != refused || (err == nil) == refused {
				t.Fatalf("got the error %v, want a refusal: %t", err, refused)
			}
			if conn != nil {
				_ = conn.Close()
			}
		})
	}
}
