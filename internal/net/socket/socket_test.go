package socket

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	mathrand "math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// pair returns both ends of a TCP connection.
func pair(t *testing.T) (near, far net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	if near, err = net.Dial("tcp", listener.Addr().String()); err == nil {
		far, err = listener.Accept()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close(); far.Close() })
	near.SetDeadline(time.Now().Add(time.Minute))
	far.SetDeadline(time.Now().Add(time.Minute))
	return near, far
}

// secure adds TLS to both ends, without the handshake.
func secure(t *testing.T, near, far net.Conn) (client, server *TLS) {
	public, key, _ := ed25519.GenerateKey(nil)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, key)
	if err != nil {
		t.Fatal(err)
	}
	return Client(near, &tls.Config{InsecureSkipVerify: true}),
		Server(far, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
}

// transfer requires that one write arrives without another one.
func transfer(t *testing.T, from, to net.Conn, size int) {
	t.Helper()
	sent, received := make([]byte, size), make([]byte, size)
	_, _ = mathrand.NewChaCha8([32]byte{}).Read(sent)
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		if n, err := from.Write(sent); n != size || err != nil {
			t.Errorf("wrote %d of %d bytes: %v", n, size, err)
		}
	})
	if n, err := io.ReadFull(to, received); err != nil || !bytes.Equal(sent, received) {
		t.Fatalf("read %d of %d bytes, equal: %v, error: %v", n, size, bytes.Equal(sent, received), err)
	}
}

func TestEachWriteArrivesCompletely(t *testing.T) {
	near, far := pair(t)
	client, server := secure(t, near, far)
	for _, size := range []int{100_000, 1, recordBytes, recordBytes + 1, batchBytes - 1, batchBytes, batchBytes + 1, 16 << 20, 1} {
		transfer(t, client, server, size)
		transfer(t, server, client, size)
	}
}

type counted struct {
	net.Conn
	writes atomic.Int64
}

func (c *counted) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestRecordsShareASystemCall(t *testing.T) {
	near, far := pair(t)
	below := &counted{Conn: near}
	client, server := secure(t, below, far)
	transfer(t, client, server, 1<<20)
	below.writes.Store(0)
	transfer(t, client, server, 8*recordBytes)
	if n := below.writes.Load(); n != 1 {
		t.Errorf("%d writes for 8 records", n)
	}
	near.Close()
	if _, err := client.Write(make([]byte, 8*recordBytes)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("write to a closed connection: %v", err)
	}
}
