package main

import (
	"net"
	"strings"
	"sync"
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

// carry copies until from ends, and then closes to.
func (l *lane) carry(to, from net.Conn) {
	type packet struct {
		data    []byte
		arrives time.Time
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
			flying <- packet{data[:n], left.Add(l.delay)}
			time.Sleep(time.Until(left) - linkQueue)
		}
	}()
	for p := range flying {
		time.Sleep(time.Until(p.arrives))
		_, _ = to.Write(p.data) // the other direction then closes from
	}
	_ = to.Close()
}

// link connects a client to several servers.
type link struct {
	up, down lane
	work     sync.WaitGroup
}

// forward serves the connections of a listener until that is closed.
func (l *link) forward(listener net.Listener, target string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		l.work.Go(func() {
			time.Sleep(2 * l.up.delay) // the handshake of TCP
			far, err := net.Dial("tcp", target)
			if err != nil {
				_ = near.Close()
				return
			}
			l.work.Go(func() { l.down.carry(near, far) })
			l.up.carry(far, near)
		})
	}
}

// overSlowLink calls use with addresses that lead to the targets, separated by commas. It returns the
// time of that call, and the bytes in both directions.
func overSlowLink(t *testing.T, s shape, targets []string, use func(addresses string)) (time.Duration, int) {
	l := link{up: lane{shape: s}, down: lane{shape: s}}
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
	return took, l.up.bytes + l.down.bytes
}
