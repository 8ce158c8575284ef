package mux

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
)

// detour is a leader c1, and a follower c2 that forwards agents to it.
type detour struct {
	leader *Listener
	agent  *Dialer    // to the follower
	ended  chan error // results of Dialer.Forward
}

func newDetour(t *testing.T, leaderConfig func(*Config)) *detour {
	t.Helper()
	leader, onward := rig(t, func(c *Config, _ *Dialer) { leaderConfig(c) })
	follower, agent := rig(t, func(c *Config, d *Dialer) {
		c.Keyring, c.Self = keyring("c2", "ours"), self(c2)
		d.Self, d.Token, d.TLS = self(Identity{NodeID: "box"}), "t-box", ours.Authority().Pin().Config()
	})
	d := &detour{leader: leader, agent: agent, ended: make(chan error, 4)}
	in, out := follower.Channel(ToLeader), leader.Channel(FromFollower)
	go func() {
		for {
			c, err := in.Accept()
			if err != nil {
				return
			}
			go func() { d.ended <- onward.Forward(context.Background(), c, "10.0.0.7", "c1") }()
		}
	}()
	go func() {
		for {
			c, err := out.Accept()
			if err != nil {
				return
			}
			go leader.ServeForwarded(c, c.(*Conn).Peer().NodeID)
		}
	}()
	return d
}

func TestAnAgentReachesTheLeaderThroughAFollower(t *testing.T) {
	d := newDetour(t, func(*Config) {})
	accepted := make(chan *Conn, 1)
	bulk := d.leader.Channel(Bytes)
	go func() {
		c, err := bulk.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		accepted <- c.(*Conn)
	}()
	near, err := d.agent.DialThrough(t.Context(), "c2", Bytes)
	if err != nil {
		t.Fatal(err)
	}
	far := <-accepted
	if near.Peer() != c1 || far.Peer().NodeID != "box" || far.Token() != "t-box" {
		t.Errorf("the agent has %+v, the leader %+v", near.Peer(), far.Peer())
	}
	if from := far.RemoteAddr(); from != (ForwardedAddr{"10.0.0.7", "c2"}) {
		t.Errorf("the leader has the address %v", from)
	}
	output := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	go func() { _, _ = near.Write(output) }()
	got := make([]byte, len(output))
	if _, err := io.ReadFull(far, got); err != nil || !bytes.Equal(got, output) {
		t.Errorf("the output is damaged: %v", err)
	}
	near.Close()
	if _, err := far.Read(got); err == nil {
		t.Error("the connection to the leader is still open after the agent has closed its own")
	}
	<-d.ended
}

func TestTheLeaderChecksAForwardedAgentItself(t *testing.T) {
	d := newDetour(t, func(c *Config) {
		c.Agent = func(string, string) error { return errors.New("revoked token") }
	})
	d.leader.Channel(Agent)
	if _, err := d.agent.DialThrough(t.Context(), "c2", Agent); !errors.Is(err, ErrUnauthorized) || !strings.Contains(err.Error(), "revoked token") {
		t.Errorf("got %v, want the rejection of the leader", err)
	}
	<-d.ended
	// The follower cannot pretend to be the leader either: it has no certificate that the agent accepts
	// unless it is a controller of the cluster.
	d.agent.TLS = theirs.Authority().Pin().Config()
	if _, err := d.agent.DialThrough(t.Context(), "c2", Agent); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("got %v from a controller of another cluster", err)
	}
}

func TestAnAgentLearnsWhyAFollowerDoesNotForwardIt(t *testing.T) {
	follower, agent := rig(t, func(_ *Config, d *Dialer) {
		d.Self, d.Token, d.TLS = self(Identity{NodeID: "box"}), "t-box", ours.Authority().Pin().Config()
	})
	in := follower.Channel(ToLeader)
	onward := &Dialer{Self: self(c2), TLS: ours.Client(), DialContext: func(context.Context, string, string) (net.Conn, error) {
		return nil, syscall.EHOSTUNREACH
	}}
	go func() {
		for c, err := in.Accept(); err == nil; c, err = in.Accept() {
			if err := onward.Forward(context.Background(), c, "", "c1"); !errors.Is(err, syscall.EHOSTUNREACH) {
				t.Errorf("the follower has %v", err)
			}
		}
	}()
	if _, err := agent.DialThrough(t.Context(), "c2", Agent); !errors.Is(err, ErrNotServed) || !strings.Contains(err.Error(), "no route to host") {
		t.Errorf("got %v", err)
	}
}

func TestAForwardedConnectionEndsWithItsContext(t *testing.T) {
	a, b := net.Pipe()
	c, d := net.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- join(ctx, b, c) }()
	go func() { _, _ = a.Write([]byte("x")) }()
	if _, err := d.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	cancel()
	<-ended
	if _, err := a.Write([]byte("x")); err == nil {
		t.Error("the connection is still open")
	}
}
