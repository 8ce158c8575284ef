package session

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
)

// countedConn counts the writes.
type countedConn struct {
	net.Conn
	writes atomic.Int64
}

func (c *countedConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

// TestAFrameIsOneWrite: with TLS, each write is a record, and wakes the peer. A frame of yamux needs one, also if its
// data has the length of a header.
func TestAFrameIsOneWrite(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) {
		near, far := net.Pipe()
		counted := &countedConn{Conn: near}
		client, err := newTransport(counted, bulkProfile, true, quiet())
		if err != nil {
			t.Fatal(err)
		}
		defer client.close()
		server, err := newTransport(far, bulkProfile, false, quiet())
		if err != nil {
			t.Fatal(err)
		}
		defer server.close()
		out, err := client.open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		in, err := server.accept(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		counted.writes.Store(0)
		text := make([]byte, yamuxHeader) // as data, it is like the header of a frame without data
		const frames = 10
		for range frames {
			if _, err := out.Write(text); err != nil {
				t.Fatal(err)
			}
		}
		if n, err := io.ReadFull(in, make([]byte, frames*len(text))); err != nil {
			t.Fatalf("%d bytes: %v", n, err)
		}
		if n := counted.writes.Load(); n != frames {
			t.Errorf("%d writes for %d frames", n, frames)
		}
	})
}
