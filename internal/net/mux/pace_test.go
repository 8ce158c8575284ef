package mux

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/testing/await"
)

// oneSlot returns a limiter with one slot for handshakes.
func oneSlot() *Limiter {
	l := NewLimiter(Limits{Unauthenticated: maxPending})
	l.pacer.free = 1
	return l
}

// occupy takes a slot, as a handshake that computes would.
func occupy(t *testing.T, l *Limiter) {
	t.Helper()
	if err := l.pacer.acquire(API, nil); err != nil {
		t.Fatal(err)
	}
}

func (p *pacer) queued() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, waiting := range p.waiting {
		n += waiting.Len()
	}
	return n
}

// shakeAs runs only the TLS handshake of a type, without a deadline.
func shakeAs(raw net.Conn, kind Type) error {
	config := ours.Client()
	config.NextProtos = []string{types[kind]}
	return tls.Client(raw, config).Handshake()
}

func connect(t *testing.T, d *Dialer) net.Conn {
	t.Helper()
	raw, err := d.Connect(t.Context(), "c1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = raw.Close() })
	return raw
}

func TestOnlyHandshakesOfHostsAndClientsWaitForASlot(t *testing.T) {
	unpaced := []Type{Raft, Probe, Members, Forward, Calls, Admin}
	for kind := range types {
		synctest.Test(t, func(t *testing.T) {
			limiter := oneSlot()
			_, d := rig(t, func(c *Config, _ *Dialer) { c.Limiter = limiter })
			occupy(t, limiter)
			raw, done := connect(t, d), make(chan error, 1)
			go func() { done <- shakeAs(raw, kind) }()
			synctest.Wait()
			if waits, want := len(done) == 0, !slices.Contains(unpaced, kind); waits != want {
				t.Errorf("%s waits: %v, want %v", kind, waits, want)
			}
			time.Sleep(handshakeTimeout + time.Second) // the deadline starts again after the wait
			limiter.pacer.release()
			if err := <-done; err != nil {
				t.Errorf("%s: %v", kind, err)
			}
		})
	}
}

func TestTypesTakeTurnsAndTheNewestHandshakeIsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := oneSlot()
		occupy(t, limiter)
		var served []int // guarded by the slot
		var all sync.WaitGroup
		for i, kind := range []Type{API, API, API, API, Agent, Agent, Watch} {
			all.Go(func() {
				if err := limiter.pacer.acquire(kind, nil); err != nil {
					t.Error(err)
					return
				}
				served = append(served, i)
				limiter.pacer.release()
			})
			synctest.Wait()
		}
		limiter.pacer.release()
		all.Wait()
		if want := []int{3, 5, 6, 2, 4, 1, 0}; !slices.Equal(served, want) {
			t.Errorf("served %v, want %v", served, want)
		}
	})
}

// deaf is a peer that sends its ClientHello and then reads nothing.
type deaf struct {
	net.Conn
	ctx context.Context
}

func (c deaf) Read([]byte) (int, error) {
	<-c.ctx.Done()
	return 0, c.ctx.Err()
}

func TestAStalledPeerHoldsNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, d := rig(t, func(c *Config, _ *Dialer) { c.Limiter = oneSlot() })
		stalled := deaf{connect(t, d), t.Context()}
		go func() { _ = shakeAs(stalled, API) }()
		synctest.Wait()
		start := time.Now()
		if err := shakeAs(connect(t, d), API); err != nil || time.Since(start) != 0 {
			t.Errorf("the next handshake: %v after %v", err, time.Since(start))
		}
	})
}

// After a TLS alert, an agent would report that the port does not accept agents.
func TestAHandshakeThatWaitsForTooLongEndsWithoutAnAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := oneSlot()
		_, d := rig(t, func(c *Config, _ *Dialer) { c.Limiter = limiter })
		occupy(t, limiter)
		start := time.Now()
		if err := shakeAs(connect(t, d), Watch); err == nil || isAlert(err) || time.Since(start) != queueTimeout {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		limiter.pacer.release()
		if err := shakeAs(connect(t, d), Watch); err != nil {
			t.Errorf("the next handshake: %v", err)
		}
	})
}

func TestClosedConnectionsLeaveTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := oneSlot()
		limiter.limits.Unauthenticated = 4 // 2 for one address
		l, d := rig(t, func(c *Config, _ *Dialer) { c.Limiter = limiter })
		occupy(t, limiter)
		for range 5 {
			raw := connect(t, d)
			go func() { _ = shakeAs(raw, API) }()
			synctest.Wait()
		}
		if n := limiter.pacer.queued(); n != 2 {
			t.Errorf("%d handshakes wait, want the 2 whose connections are open", n)
		}
		start := time.Now()
		if err := l.Close(); err != nil || time.Since(start) != 0 {
			t.Errorf("Close: %v after %v", err, time.Since(start))
		}
	})
}

func TestNothingIsSignedForAPeerThatHasHungUp(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports that the peer has closed a connection")
	}
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	limiter := oneSlot()
	var signed atomic.Int32
	l := NewListener(inner, Config{Keyring: ours, Self: self(c1), Limiter: limiter,
		Certificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			signed.Add(1)
			return ours.Server().GetCertificate(hello)
		}})
	t.Cleanup(func() { _ = l.Close() })
	occupy(t, limiter)
	var conns []net.Conn
	results := make(chan error, 2)
	for i := range 2 {
		raw, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = raw.Close() })
		conns = append(conns, raw)
		go func() { results <- shakeAs(raw, API) }()
		await.Poll{Timeout: time.Minute, Interval: time.Millisecond}.True(t, "a waiting handshake", func() bool { return limiter.pacer.queued() == i+1 })
	}
	_ = conns[1].Close() // the one that is served first
	if err := <-results; !errors.Is(err, net.ErrClosed) {
		t.Fatal(err)
	}
	limiter.pacer.release()
	if err := <-results; err != nil || signed.Load() != 1 {
		t.Errorf("%d signatures (%v), want one, for the peer that has waited", signed.Load(), err)
	}
}

// isAlert reports whether the listener has ended the TLS handshake with an alert.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}
