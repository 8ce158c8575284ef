package main

import (
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// linkQueue keeps a link busy if a goroutine wakes up late.
const linkQueue = 20 * time.Millisecond

// shape describes each direction of a link.
type shape struct {
	rate  int // bytes per second
	delay time.Duration
}

// lane is one direction of a slow link. All connections share its rate.
type lane struct {
	shape

	mu    sync.Mutex // guards the fields below
	free  time.Time  // when all bytes so far have left
	bytes int
}

// reserve returns when n more bytes will have left.
func (l *lane) reserve(n int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free = time.Now().Add(max(time.Until(l.free), 0) + time.Duration(n)*time.Second/time.Duration(l.rate))
	l.bytes += n
	return l.free
}

// trips is the length of the longest chain of round trips that one end of a link has seen.
type trips struct{ atomic.Int64 }

func (t *trips) raise(n int64) {
	for old := t.Load(); old < n && !t.CompareAndSwap(old, n); old = t.Load() {
	}
}

// carry copies until from ends, and then closes to. Each packet raises receiver to what sender was
// when it left, plus step.
func (l *lane) carry(to, from net.Conn, receiver, sender *trips, step int64) {
	type packet struct {
		data    []byte
		arrives time.Time
		trips   int64
	}
	flying := make(chan packet, 1024)
	go func() {
		defer close(flying)
		for {
			data := make([]byte, 4096)
			n, err := from.Read(data)
			if err != nil {
				return
			}
			left := l.reserve(n)
			flying <- packet{data[:n], left.Add(l.delay), sender.Load() + step}
			time.Sleep(time.Until(left) - linkQueue)
		}
	}()
	for p := range flying {
		time.Sleep(time.Until(p.arrives))
		receiver.raise(p.trips)
		_, _ = to.Write(p.data) // the other direction then closes from
	}
	_ = to.Close()
}

// link connects a client to several servers.
type link struct {
	up, down lane
	work     sync.WaitGroup
	client   trips // consecutive round trips, including the handshakes
}

// forward serves the connections of a listener until that is closed.
func (l *link) forward(listener net.Listener, target string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		l.work.Go(func() {
			connected := l.client.Load() + 1
			time.Sleep(2 * l.up.delay) // the handshake of TCP
			l.client.raise(connected)
			far, err := net.Dial("tcp", target)
			if err != nil {
				_ = near.Close()
				return
			}
			var server trips
			l.work.Go(func() { l.down.carry(near, far, &l.client, &server, 0) })
			l.up.carry(far, near, &server, &l.client, 1)
		})
	}
}

// overSlowLink calls use with addresses that lead to the targets, separated by commas. It returns the
// time of that call, and the bytes in both directions.
func overSlowLink(t *testing.T, s shape, targets []string, use func(addresses string)) (time.Duration, int) {
	l := newLink(s)
	took := l.serve(t, targets, use)
	return took, l.up.bytes + l.down.bytes
}

func newLink(s shape) *link { return &link{up: lane{shape: s}, down: lane{shape: s}} }

// serve is overSlowLink for a link whose counters the caller reads afterward.
func (l *link) serve(t *testing.T, targets []string, use func(addresses string)) time.Duration {
	var listeners []net.Listener
	var addresses []string
	for _, target := range targets {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners, addresses = append(listeners, listener), append(addresses, listener.Addr().String())
		l.work.Go(func() { l.forward(listener, target) })
	}
	begun := time.Now()
	use(strings.Join(addresses, ","))
	took := time.Since(begun)
	for _, listener := range listeners {
		_ = listener.Close()
	}
	l.work.Wait()
	return took
}
