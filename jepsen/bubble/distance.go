package bubble

import (
	"net"
	"time"
)

// SetRoundTrip sets the round trip between a host and every other host, for new connections. If
// both ends of a connection have a round trip, the longer one applies.
func (n *Network) SetRoundTrip(name string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distant[name] = d
}

func (n *Network) roundTrip(a, b string) time.Duration {
	if a == b {
		return 0
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(n.distant[a], n.distant[b])
}

// delayedPipe is like net.Pipe, but data and the end of the connection arrive after a delay. Its
// goroutines exit once either end is closed and the other has received the data in flight.
func delayedPipe(delay time.Duration) (net.Conn, net.Conn) {
	if delay == 0 {
		return net.Pipe()
	}
	a, nearA := net.Pipe()
	b, nearB := net.Pipe()
	go carry(nearA, nearB, delay)
	go carry(nearB, nearA, delay)
	return a, b
}

// packetsInFlight limits the writes that a delayed pipe buffers in each direction, like a TCP window.
const packetsInFlight = 256

// carry copies from one pipe to another with a delay, and then closes the destination.
func carry(from, to net.Conn, delay time.Duration) {
	type packet struct {
		data    []byte
		arrival time.Time
	}
	packets := make(chan packet, packetsInFlight)
	go func() {
		defer close(packets)
		buffer := make([]byte, 16<<10)
		for {
			size, err := from.Read(buffer)
			packets <- packet{append([]byte(nil), buffer[:size]...), time.Now().Add(delay)}
			if err != nil {
				return
			}
		}
	}()
	for p := range packets {
		time.Sleep(time.Until(p.arrival))
		if len(p.data) > 0 {
			_, _ = to.Write(p.data) // data for a closed end is dropped
		}
	}
	_ = to.Close() // a pipe's Close never fails
}
