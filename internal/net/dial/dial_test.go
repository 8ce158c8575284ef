package dial

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

type connTo struct {
	net.Conn
	address string
}

// connect succeeds at once, except at ::1, which drops packets.
func connect(ctx context.Context, _, address string) (net.Conn, error) {
	if address == "[::1]:1" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return connTo{address: address}, nil
}

func TestANameIsDialledAtItsLastKnownAddress(t *testing.T) {
	const slow, attempt = 5 * time.Second, time.Second
	one, two := []string{"127.0.0.1"}, []string{"127.0.0.2"}
	steps := []struct {
		name    string
		restart bool
		lookup  time.Duration
		ips     []string
		err     error
		want    string // "": an error
		after   time.Duration
	}{
		{name: "unknown name", restart: true, lookup: slow, ips: one, after: attempt},
		{name: "result of the earlier look-up", lookup: slow, ips: one, want: "127.0.0.1:1", after: knownAfter},
		{name: "moved name", ips: two, want: "127.0.0.2:1"},
		{name: "restart without name servers", restart: true, lookup: slow, err: &net.DNSError{IsTimeout: true}, want: "127.0.0.2:1", after: knownAfter},
		{name: "failing name server", err: &net.DNSError{IsTemporary: true}, want: "127.0.0.2:1"},
		{name: "deleted name", err: &net.DNSError{IsNotFound: true}},
		{name: "dead first address", ips: []string{"::1", "127.0.0.1"}, want: "127.0.0.1:1", after: nextAfter},
	}
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "addresses")
		var d *Dialer
		for _, step := range steps {
			if step.restart {
				d = &Dialer{File: file, connect: connect}
			}
			d.resolve = func(ctx context.Context, _ string) ([]string, error) {
				select {
				case <-time.After(step.lookup):
					return step.ips, step.err
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			begun := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), attempt)
			conn, err := d.DialContext(ctx, "tcp", "c1.test:1")
			cancel()
			got, _ := conn.(connTo)
			if took := time.Since(begun); got.address != step.want || took != step.after {
				t.Errorf("%s: %q (%v) after %v, want %q after %v", step.name, got.address, err, took, step.want, step.after)
			}
			time.Sleep(slow)
			synctest.Wait()
		}
	})
}
