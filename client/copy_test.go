package client_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"rcd/client"
	"rcd/filecopy"
	"rcd/internal/testing/tiers"
	"rcd/jepsen/rig"
)

// copyHost is the other side of a copy.
type copyHost struct {
	*rig.Host
	home string
	// cuts is the number of connections that are still to break, each after cutAfter bytes.
	cuts atomic.Int32
}

const cutAfter = 700_000

// dial connects a client to the controller.
func (h *copyHost) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &breakingConn{Conn: conn, cuts: &h.cuts}, nil
}

// breakingConn counts the bytes of both directions.
type breakingConn struct {
	net.Conn
	cuts  *atomic.Int32
	bytes atomic.Int64
}

func (c *breakingConn) Read(p []byte) (int, error)  { return c.count(c.Conn.Read, p) }
func (c *breakingConn) Write(p []byte) (int, error) { return c.count(c.Conn.Write, p) }

// count transfers p, and breaks the connection in the transfer that reaches cutAfter.
func (c *breakingConn) count(transfer func([]byte) (int, error), p []byte) (int, error) {
	n, err := transfer(p)
	if sum := c.bytes.Add(int64(n)); sum < cutAfter || sum-int64(n) >= cutAfter || c.cuts.Load() == 0 {
		return n, err
	}
	c.cuts.Add(-1)
	_ = c.Close()
	return 0, syscall.ECONNRESET
}

// between returns a client and a host that runs copies with program, and the options for a copy of a
// file of 3 MB in the given direction.
func between(t *testing.T, push bool, program ...string) (*client.Client, *copyHost, client.CopyOptions) {
	t.Helper()
	h := &copyHost{home: t.TempDir()}
	nodes := rig.Start(t, rig.Config{Controllers: 1})
	h.Host, _ = rig.StartBox(t, nodes, rig.InHome(h.home, program...))
	c, err := client.New(client.Options{Controllers: []string{nodes[0].URL()}, Token: rig.AdminToken, Dial: h.dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	here := t.TempDir()
	o := client.CopyOptions{DeviceID: "box:gpu0", Submitter: "ann", Push: push, From: here + "/src", To: "dst"}
	source := o.From
	if !push {
		o.From, o.To, source = "src", here+"/dst", h.home+"/src"
	}
	data := make([]byte, 3_000_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	if err := os.WriteFile(source, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return c, h, o
}

// TestMain runs the tests, or "rcd copy" for them.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "copy" {
		os.Exit(filecopy.Main())
	}
	os.Exit(tiers.Run(m))
}

// self is the command "rcd copy", see TestMain.
func self(t *testing.T) []string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return []string{path, "copy"}
}

func TestCopyIsCompleteWhenItsConnectionsBreak(t *testing.T) {
	t.Parallel()
	for _, push := range []bool{true, false} {
		c, h, o := between(t, push, self(t)...)
		h.cuts.Store(4)
		_, r, err := c.Copy(t.Context(), o)
		if err != nil || r.Sent != 3_000_000 {
			t.Fatalf("push %v: %+v, %v", push, r, err)
		}
		from, to := o.From, h.home+"/dst"
		if !push {
			from, to = h.home+"/src", o.To
		}
		want, _ := os.ReadFile(from)
		if got, err := os.ReadFile(to); err != nil || string(got) != string(want) {
			t.Errorf("push %v: %d bytes, %v", push, len(got), err)
		}
		if h.cuts.Load() != 0 {
			t.Errorf("push %v: %d connections were not cut", push, h.cuts.Load())
		}
	}
}

func TestInterruptedCopyEndsItsJob(t *testing.T) {
	t.Parallel()
	for _, push := range []bool{true, false} {
		c, h, o := between(t, push, self(t)...)
		ctx, cancel := context.WithCancel(t.Context())
		o.Progress = func(p filecopy.Progress) {
			if p.Sent > 0 {
				cancel()
			}
		}
		_, _, err := c.Copy(ctx, o)
		failed, ok := errors.AsType[*client.CopyError](err)
		if !ok || !errors.Is(err, context.Canceled) || failed.Running || h.Running() != nil {
			t.Errorf("push %v: %v, running %v", push, err, h.Running())
		}
	}
}

func TestEarlyEndOfACopyIsExplained(t *testing.T) {
	t.Parallel()
	for _, push := range []bool{true, false} {
		c, _, o := between(t, push, "/bin/sh", "-c", "echo no disk >&2; exit 3")
		if _, _, err := c.Copy(t.Context(), o); err == nil || err.Error() != "the copy on host box has ended: failed with exit code 3 (no disk)" {
			t.Errorf("push %v: %v", push, err)
		}
	}
}
