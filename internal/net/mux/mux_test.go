package mux

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestBytesPassUntouchedAfterTheHandshake(t *testing.T) {
	l, d := rig(t, nil)
	raft := l.Channel(Raft)
	go func() {
		c, err := d.Dial(context.Background(), "c1", Raft)
		if err != nil {
			t.Error(err)
			return
		}
		if c.Peer() != c1 {
			t.Errorf("the dialer has %+v", c.Peer())
		}
		io.WriteString(c, "first bytes")
		c.Close()
	}()
	accepted, err := raft.Accept()
	if err != nil {
		t.Fatal(err)
	}
	c := accepted.(*Conn)
	if c.Peer() != c2 {
		t.Errorf("the listener has %+v", c.Peer())
	}
	if got, _ := io.ReadAll(c); string(got) != "first bytes" {
		t.Errorf("read %q", got)
	}
}

func TestWrongPeersAreRefusedWithAReason(t *testing.T) {
	other := Identity{"cl-2", 1, "c2", "inc-2"}
	agent := func(clusterID string, generation uint64) func(*Config, *Dialer) {
		return func(_ *Config, d *Dialer) {
			d.Self, d.Token, d.TLS = self(Identity{clusterID, generation, "box", "inst-1"}), "t-box", ours.Authority().Pin().Config()
		}
	}
	for _, test := range []struct {
		name   string
		kind   Type
		change func(*Config, *Dialer)
		want   error // nil: accepted
		says   string
	}{
		{"another controller", Forward, nil, nil, ""},
		{"the listener is in another cluster", Raft, func(_ *Config, d *Dialer) { d.TLS = theirs.Client() }, ErrUnauthorized, "another cluster"},
		{"the dialer is in another cluster", Raft, func(c *Config, d *Dialer) {
			d.TLS = theirs.Client()
			d.TLS.VerifyConnection = nil
		}, ErrUnauthorized, "another cluster"},
		{"an agent without a certificate for raft", Raft, agent("cl-1", 1), ErrUnauthorized, "it has none"},
		{"another cluster ID", Raft, func(_ *Config, d *Dialer) { d.Self = self(other) }, ErrIdentityMismatch, "cl-2"},
		{"another cluster ID, forward", Forward, func(_ *Config, d *Dialer) { d.Self = self(other) }, ErrIdentityMismatch, "cl-2"},
		{"another generation", Raft, func(_ *Config, d *Dialer) { d.Self = self(Identity{"cl-1", 2, "c2", "inc-2"}) }, ErrIdentityMismatch, "generation 2"},
		{"the listener is in a later generation", Raft, func(c *Config, _ *Dialer) { c.Self = self(Identity{"cl-1", 2, "c1", "inc-1"}) }, ErrLaterGeneration, "generation 2"},
		{"no cluster yet", Raft, func(c *Config, d *Dialer) { c.Self, d.Self = self(Identity{}), self(Identity{}) }, ErrIdentityMismatch, "no cluster"},
		{"probe before a cluster", Probe, func(_ *Config, d *Dialer) { d.Self = self(Identity{NodeID: "c3"}) }, nil, ""},
		{"probe from another cluster ID", Probe, func(_ *Config, d *Dialer) { d.Self = self(other) }, nil, ""},
		{"probe without a certificate", Probe, agent("", 0), ErrUnauthorized, ""},
		{"incarnation", Raft, func(c *Config, _ *Dialer) {
			c.Check = func(Type, Identity) error { return errors.New("c2 was wiped: remove it first") }
		}, ErrIdentityMismatch, "c2 was wiped: remove it first"},
		{"dialer refuses the listener", Raft, func(_ *Config, d *Dialer) {
			d.Check = func(_ Type, peer Identity) error { return errors.New("not the " + peer.NodeID + " we know") }
		}, ErrIdentityMismatch, "not the c1 we know"},
		{"new agent", Agent, agent("", 0), nil, ""},
		{"output of an agent", Bytes, agent("cl-1", 1), nil, ""},
		{"agent with a wrong token", Agent, func(c *Config, d *Dialer) { agent("", 0)(c, d); d.Token = "t-box2" }, ErrUnauthorized, "invalid token for box"},
		{"no agents at all", Agent, func(c *Config, d *Dialer) { agent("", 0)(c, d); c.Agent = nil }, ErrUnauthorized, "no agents"},
		{"agent of an earlier generation", Agent, func(c *Config, d *Dialer) { agent("cl-1", 1)(c, d); c.Self = self(Identity{"cl-1", 3, "c1", "i"}) }, nil, ""},
		{"agent of a later generation", Agent, agent("cl-1", 2), ErrEarlierGeneration, "generation 2"},
		{"agent of another cluster ID", Agent, agent("cl-9", 1), ErrIdentityMismatch, "cl-9"},
	} {
		t.Run(test.name, func(t *testing.T) {
			l, d := rig(t, test.change)
			for kind := range types {
				l.Channel(kind)
			}
			c, err := d.Dial(context.Background(), "c1", test.kind)
			if !errors.Is(err, test.want) {
				t.Fatalf("got %v, want %v", err, test.want)
			}
			if err == nil {
				c.Close()
				return
			}
			if !strings.Contains(err.Error(), test.says) {
				t.Errorf("%q does not contain %q", err, test.says)
			}
		})
	}
}

// The listener must not rely on the check by the dialer.
func TestListenerRefusesADialerThatChecksNothing(t *testing.T) {
	l, d := rig(t, nil)
	l.Channel(Raft)
	raw, err := d.Connect(context.Background(), "c1")
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	config := d.TLS.Clone()
	config.NextProtos = []string{types[Raft]}
	c := tls.Client(raw, config)
	if err := writeFrame(c, hello{version, Identity{"cl-2", 1, "c2", "inc-2"}, ""}.encode()); err != nil {
		t.Fatal(err)
	}
	frame, err := readFrame(c)
	if err != nil {
		t.Fatal(err)
	}
	if v, err := parseVerdict(frame); err != nil || v.status != statusIdentityMismatch || !strings.Contains(v.sentence, "cl-2") {
		t.Errorf("got %+v, %v", v, err)
	}
}

// Browsers would ask their users for a certificate.
func TestClientsAreNotAskedForCertificates(t *testing.T) {
	l, d := rig(t, nil)
	api := l.Channel(API)
	for _, protocols := range [][]string{nil, {"http/1.1"}, {"h2", "http/1.1"}} {
		raw, err := d.Connect(context.Background(), "c1")
		if err != nil {
			t.Fatal(err)
		}
		config := ours.Authority().Pin().Config()
		config.NextProtos = protocols
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			t.Errorf("%q: the listener requests a certificate", protocols)
			return new(tls.Certificate), nil
		}
		c := tls.Client(raw, config)
		go io.WriteString(c, "GET")
		accepted, err := api.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(accepted, make([]byte, 3)); err != nil {
			t.Error(err)
		}
		accepted.Close()
		raw.Close()
	}
}

func TestPlainHTTPIsAnsweredWithAHint(t *testing.T) {
	l, d := rig(t, nil)
	l.Channel(API)
	for _, method := range []string{"GET", "DELETE"} {
		raw, err := d.Connect(context.Background(), "c1")
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		go io.WriteString(raw, method+" / HTTP/1.1\r\nHost: c1\r\n\r\n")
		response, err := http.ReadResponse(bufio.NewReader(raw), nil)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(response.Body); response.StatusCode != http.StatusBadRequest || !strings.Contains(string(text), "https://") || err != nil {
			t.Errorf("%s: %d %q, %v", method, response.StatusCode, text, err)
		}
	}
}

func TestSilentPeersAreDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, d := rig(t, nil)
		ch := l.Channel(Raft)
		var silent []net.Conn
		for range maxPending - 1 {
			c, err := d.Connect(context.Background(), "c1")
			if err != nil {
				t.Fatal(err)
			}
			silent = append(silent, c)
		}
		start := time.Now()
		good, err := d.Dial(context.Background(), "c1", Raft)
		if err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("a good peer waited %v behind silent ones", took)
		}
		accepted, err := ch.Accept()
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait() // the place of the finished handshake is free again
		last, _ := d.Connect(context.Background(), "c1")
		excess, err := d.Connect(context.Background(), "c1")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := silent[0].Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("the peer that was silent for the longest time got %v above the limit", err)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("it was closed after %v", took)
		}
		another, err := d.Dial(context.Background(), "c1", Raft)
		if err != nil {
			t.Errorf("a good peer at the bound: %v", err)
		} else {
			defer another.Close()
			accepted, err := ch.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer accepted.Close()
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("a good peer at the bound waited %v", took)
		}
		for _, c := range append(silent[2:], last, excess) {
			if _, err := c.Read(make([]byte, 1)); err != io.EOF {
				t.Fatalf("a silent peer got %v", err)
			}
		}
		if took := time.Since(start); took != handshakeTimeout {
			t.Errorf("silent peers stayed %v", took)
		}
		good.Close()
		accepted.Close()
	})
}

func TestDialerGivesUpOnALostNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dialer{Self: self(c2), TLS: ours.Client(), DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		start := time.Now()
		if _, err := d.Dial(context.Background(), "c1", Raft); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != connectTimeout {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}

func TestDialerGivesUpOnASilentListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, far := net.Pipe()
		defer far.Close()
		d := Dialer{Self: self(c2), TLS: ours.Client(), DialContext: func(context.Context, string, string) (net.Conn, error) {
			return far, nil
		}}
		start := time.Now()
		if _, err := d.Dial(context.Background(), "c1", Raft); err == nil || time.Since(start) != handshakeTimeout {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
	synctest.Test(t, func(t *testing.T) {
		_, far := net.Pipe()
		d := Dialer{Self: self(c2), TLS: ours.Client(), DialContext: func(context.Context, string, string) (net.Conn, error) {
			return far, nil
		}}
		ctx, cancel := context.WithCancel(context.Background())
		go func() { time.Sleep(time.Second); cancel() }()
		start := time.Now()
		if _, err := d.Dial(ctx, "c1", Raft); !errors.Is(err, context.Canceled) || time.Since(start) != time.Second {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})
}

func TestAFullChannelDoesNotBlockOthers(t *testing.T) {
	l, d := rig(t, nil)
	l.Channel(Forward)
	raft := l.Channel(Raft)
	for i := range backlog {
		if _, err := d.Dial(context.Background(), "c1", Forward); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
	if _, err := d.Dial(context.Background(), "c1", Forward); !errors.Is(err, ErrBusy) {
		t.Errorf("above the backlog: %v", err)
	}
	if _, err := d.Dial(context.Background(), "c1", Raft); err != nil {
		t.Error(err)
	}
	if _, err := raft.Accept(); err != nil {
		t.Error(err)
	}
	if _, err := l.Channel(Forward).Accept(); err != nil {
		t.Error(err)
	}
	if _, err := d.Dial(context.Background(), "c1", Forward); err != nil {
		t.Errorf("after one was accepted: %v", err)
	}
}

func TestAClosedChannelCanBeOpenedAgain(t *testing.T) {
	l, d := rig(t, nil)
	first := l.Channel(Raft)
	waiting, err := d.Dial(context.Background(), "c1", Raft)
	if err != nil {
		t.Fatal(err)
	}
	first.Close()
	if _, err := waiting.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("a pending connection got %v", err)
	}
	if _, err := first.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("accept: %v", err)
	}
	if _, err := d.Dial(context.Background(), "c1", Raft); !errors.Is(err, ErrNotServed) {
		t.Errorf("dial: %v", err)
	}
	second := l.Channel(Raft)
	if _, err := d.Dial(context.Background(), "c1", Raft); err != nil {
		t.Errorf("dial after reopening: %v", err)
	}
	if _, err := second.Accept(); err != nil {
		t.Error(err)
	}
}

func TestCloseEndsHandshakesAndAccepts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, d := rig(t, nil)
		ch := l.Channel(Raft)
		silent, _ := d.Connect(context.Background(), "c1")
		ended := make(chan error)
		go func() { _, err := ch.Accept(); ended <- err }()
		synctest.Wait()
		start := time.Now()
		l.Close()
		if time.Since(start) != 0 {
			t.Errorf("close took %v", time.Since(start))
		}
		if err := <-ended; !errors.Is(err, net.ErrClosed) {
			t.Errorf("accept: %v", err)
		}
		if _, err := silent.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("silent peer: %v", err)
		}
		if _, err := l.Channel(Probe).Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("channel after Close: %v", err)
		}
	})
}

func TestTCPHalfCloseAndRefusedConnect(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := NewListener(inner, Config{Keyring: ours, Self: self(c1)})
	ch := l.Channel(Forward)
	d := Dialer{Self: self(c2), TLS: ours.Client()}
	c, err := d.Dial(context.Background(), inner.Addr().String(), Forward)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	far, err := ch.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	io.WriteString(c, "all")
	if err := c.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(far); string(got) != "all" || err != nil {
		t.Errorf("read %q, %v", got, err)
	}
	io.WriteString(far, "answer")
	far.Close()
	if got, _ := io.ReadAll(c); string(got) != "answer" {
		t.Errorf("answer %q", got)
	}
	l.Close()
	if _, err := d.Dial(context.Background(), inner.Addr().String(), Forward); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial of a closed port: %v", err)
	}
}

// Browsers need a certificate of a public CA, controllers that of the cluster.
func TestCertificateOfTheConfigurationIsForClientsOnly(t *testing.T) {
	public, err := theirs.Server().GetCertificate(nil)
	if err != nil {
		t.Fatal(err)
	}
	l, d := rig(t, func(c *Config, _ *Dialer) {
		c.Certificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return public, nil }
	})
	l.Channel(API)
	l.Channel(Raft)
	raw, err := d.Connect(context.Background(), "c1")
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	client := tls.Client(raw, theirs.Authority().Pin().Config())
	if err := client.Handshake(); err != nil {
		t.Errorf("client: %v", err)
	}
	if c, err := d.Dial(context.Background(), "c1", Raft); err != nil {
		t.Errorf("controller: %v", err)
	} else {
		c.Close()
	}
}
