package mux

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"

	"rcd/internal/net/pki"
)

// pipes is a listener on net.Pipe with a matching dialer. It works inside synctest.
type pipes struct {
	accept chan net.Conn
	done   chan struct{}
	once   sync.Once
}

func newPipes() *pipes { return &pipes{accept: make(chan net.Conn), done: make(chan struct{})} }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.accept:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}
func (p *pipes) Close() error   { p.once.Do(func() { close(p.done) }); return nil }
func (p *pipes) Addr() net.Addr { return p }
func (*pipes) Network() string  { return "pipe" }
func (*pipes) String() string   { return "pipe" }

func (p *pipes) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.accept <- far:
		return near, nil
	case <-p.done:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

var (
	c1 = Identity{"cl-1", 1, "c1", "inc-1"}
	c2 = Identity{"cl-1", 1, "c2", "inc-2"}
)

// keyring returns the keyring of a controller of the cluster with a secret.
func keyring(node, secret string) *pki.Keyring {
	a, err := pki.NewAuthority(secret + strings.Repeat(".", pki.MinSecret))
	if err != nil {
		panic(err)
	}
	return pki.NewKeyring(node, a, nil)
}

var ours, theirs = keyring("c1", "ours"), keyring("c1", "theirs")

// checkToken accepts the token "t-HOST".
func checkToken(host, token string) error {
	if token != "t-"+host {
		return errors.New("invalid token for " + host)
	}
	return nil
}

func self(id Identity) func() Identity { return func() Identity { return id } }

// rig returns a listener and a dialer of one cluster; change can modify their configuration.
func rig(t *testing.T, change func(*Config, *Dialer)) (*Listener, *Dialer) {
	t.Helper()
	p := newPipes()
	config := Config{Keyring: ours, Agent: checkToken, Self: self(c1)}
	d := &Dialer{Self: self(c2), TLS: ours.Client(), DialContext: p.dial}
	if change != nil {
		change(&config, d)
	}
	l := NewListener(p, config)
	t.Cleanup(func() { l.Close() })
	return l, d
}
