package httpstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
)

// serve returns a client of a server that connects with address for each path except /refused.
func serve(t *testing.T, address string) *http.ClientConn {
	t.Helper()
	near, far := net.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		Serve(far, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/refused" {
				http.Error(w, "not here", http.StatusNotFound)
				return
			}
			conn, err := net.Dial("tcp", address)
			if err != nil {
				t.Error(err)
				return
			}
			Join(w, r, conn.(*net.TCPConn))
		}))
	}()
	c, err := NewClient(t.Context(), near)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.Close()
		<-done // Serve returns at the end of the connection
	})
	return c
}

// listen serves TCP connections with handle, which the test waits for.
func listen(t *testing.T, handle func(*net.TCPConn)) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var work sync.WaitGroup
	work.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			work.Go(func() { handle(conn.(*net.TCPConn)); conn.Close() })
		}
	})
	t.Cleanup(func() { l.Close(); work.Wait() })
	return l.Addr().String()
}

func TestManyConnectionsDeliverEveryByteBothWays(t *testing.T) {
	c := serve(t, listen(t, func(conn *net.TCPConn) {
		data, _ := io.ReadAll(conn) // until the client has closed its direction
		_, _ = conn.Write(data)
	}))
	var work sync.WaitGroup
	for n := range 20 {
		work.Go(func() {
			s, err := Connect(t.Context(), c, "/")
			if err != nil {
				t.Error(err)
				return
			}
			defer s.Close()
			want := bytes.Repeat([]byte(fmt.Sprint(n)), 300_000)
			if _, err := s.Write(want); err != nil {
				t.Error(err)
			}
			if err := s.CloseWrite(); err != nil {
				t.Error(err)
			}
			if got, err := io.ReadAll(s); err != nil || !bytes.Equal(got, want) {
				t.Errorf("connection %d: %d bytes of %d, %v", n, len(got), len(want), err)
			}
		})
	}
	work.Wait()
}

// A client that does not read its data must not delay the others.
func TestOneBlockedConnectionDoesNotBlockOthers(t *testing.T) {
	release := make(chan struct{})
	c := serve(t, listen(t, func(conn *net.TCPConn) {
		first := make([]byte, 1)
		if _, err := io.ReadFull(conn, first); err == nil && first[0] == 'b' {
			<-release
			return
		}
		_, _ = conn.Write(first)
	}))
	defer close(release)
	blocked, err := Connect(t.Context(), c, "/")
	if err != nil {
		t.Fatal(err)
	}
	defer blocked.Close()
	go func() { _, _ = blocked.Write(bytes.Repeat([]byte("b"), 64<<20)) }()
	for range 3 {
		s, err := Connect(t.Context(), c, "/")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(s, "x"); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(s); string(got) != "x" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
		s.Close()
	}
}

func TestARefusedConnectionHasAReason(t *testing.T) {
	c := serve(t, "")
	_, err := Connect(t.Context(), c, "/refused")
	if refused, ok := errors.AsType[*StatusError](err); !ok || refused.Status != http.StatusNotFound || refused.Text != "not here" {
		t.Errorf("error %v", err)
	}
	if _, err := Get(t.Context(), c, "/refused"); !errors.As(err, new(*StatusError)) {
		t.Errorf("error %v", err)
	}
}

// A service that fails in the middle of a response must not look like one that has ended it.
func TestAResetIsNotTheEndOfTheData(t *testing.T) {
	c := serve(t, listen(t, func(conn *net.TCPConn) {
		_, _ = conn.Write([]byte("half"))
		_, _ = conn.Read(make([]byte, 1)) // the client has read it
		_ = conn.SetLinger(0)
	}))
	s, err := Connect(t.Context(), c, "/")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	part := make([]byte, 4)
	if _, err := io.ReadFull(s, part); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(s); err == nil {
		t.Errorf("the connection ended with %q and without an error", rest)
	}
}

func TestTheEndOfTheContextDoesNotCloseAnOpenConnection(t *testing.T) {
	c := serve(t, listen(t, func(conn *net.TCPConn) { _, _ = io.Copy(conn, conn) }))
	ctx, cancel := context.WithCancel(t.Context())
	s, err := Connect(ctx, c, "/")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	cancel()
	if _, err := io.WriteString(s, "x"); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(s, make([]byte, 1)); err != nil {
		t.Error(err)
	}
}
