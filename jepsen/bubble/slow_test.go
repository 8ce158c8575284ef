package bubble

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/internal/clock"
	"rcd/internal/files/bundle"
	"rcd/jepsen/rig"
	"rcd/wire"
)

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// slowLink carries 20 KiB/s on each connection. Small messages, such as those of Raft, pass at once.
type slowLink struct {
	connect time.Duration
	bytes   atomic.Int64 // in full packets
}

const (
	slowPacket     = 4 << 10
	slowPacketTime = 200 * time.Millisecond
	// slowObject takes 38 s, which is longer than the timeouts of a request.
	slowObject = 768 << 10
)

func (l *slowLink) over(dial dialer) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := clock.Sleep(ctx, l.connect); err != nil {
			return nil, err
		}
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return slowConn{conn, l}, nil
	}
}

func (l *slowLink) carry(n int) {
	if n == slowPacket {
		l.bytes.Add(slowPacket)
		time.Sleep(slowPacketTime)
	}
}

// wantCopies checks how often the object has travelled since the last call.
func (l *slowLink) wantCopies(t *testing.T, what string, want float64) {
	t.Helper()
	if got := float64(l.bytes.Swap(0)) / slowObject; got < 0.7*want || got > 1.05*want {
		t.Errorf("%s: the object has travelled %.2f times, want %v", what, got, want)
	}
}

type slowConn struct {
	net.Conn
	link *slowLink
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), slowPacket)])
	c.link.carry(n)
	return n, err
}

func (c slowConn) Write(p []byte) (written int, err error) {
	for packet := range slices.Chunk(p, slowPacket) {
		c.link.carry(len(packet))
		n, err := c.Conn.Write(packet)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// impatient returns a client that gives up as early as that of an agent.
func (f *fleet) impatient(dial dialer, nodes ...*rig.Node) *client.Client {
	o := client.Options{
		Token: rig.AdminToken, Submitter: "ann", Pin: rig.Pin(), Dial: dial, RetryTimeout: 10 * time.Second, LongRetryTimeout: 10 * time.Second,
		Notify: func(n client.Notice) { f.t.Errorf("notice during a transfer: %s", n) },
	}
	for _, n := range nodes {
		o.Controllers = append(o.Controllers, n.ID+":7001")
	}
	c, err := client.New(o)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(c.Close)
	return c
}

// submitObject submits a job whose bundle is one object that cannot be compressed.
func (f *fleet) submitObject(c *client.Client) (job, sum string) {
	object := make([]byte, slowObject)
	_, _ = rand.NewChaCha8([32]byte{}).Read(object)
	m := bundle.Manifest{Data: []bundle.Ref{{Sum: bundle.SumOf(object), Size: slowObject}}}
	source := client.BundleSource{Manifest: m.Encode(), Object: func([32]byte) ([]byte, error) { return object, nil }}
	stored, err := c.StoreBundle(f.t.Context(), source, client.BundleOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	row, err := c.Submit(f.t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"true"}, Bundle: &wire.Bundle{ID: stored.ID}})
	if err != nil {
		f.t.Fatal(err)
	}
	return row.ID, bundle.SumOf(object).String()
}

func TestFilesCrossTheSlowLinkOfAClientOnce(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		link := &slowLink{connect: 700 * time.Millisecond} // so that it connects to all controllers
		dial := link.over(f.net.Dialer("desk"))
		job, sum := f.submitObject(f.impatient(dial, f.nodes...))
		link.wantCopies(t, "upload", 1)
		if _, err := f.impatient(dial, f.nodes...).BundleObject(t.Context(), job, sum); err != nil {
			t.Fatal(err)
		}
		link.wantCopies(t, "download", 1)
	})
}

func TestFilesCrossSlowLinksBetweenControllersOnce(t *testing.T) {
	link := new(slowLink)
	slow := func(_ string, _ *ctl.Config, deps *ctl.Deps) { deps.DialContext = link.over(deps.DialContext) }
	inFleetOf(t, slow, func(t *testing.T, f *fleet) {
		followers := f.others(f.leader())
		f.net.Isolate(followers[1].ID)
		job, sum := f.submitObject(f.impatient(f.net.Dialer("desk"), followers[0]))
		link.wantCopies(t, "to the leader and back", 2)

		f.net.Heal(followers[1].ID)
		applied := f.leader().Controller.Peer().Applied
		polling.True(t, "return of the follower", func() bool { return followers[1].Controller.Peer().Applied >= applied })
		if _, err := f.impatient(f.net.Dialer("desk"), followers[1]).BundleObject(t.Context(), job, sum); err != nil {
			t.Fatalf("read through a controller that lacks the object: %v", err)
		}
	})
}

func TestADistantHostAttaches(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		link := &slowLink{connect: 1500 * time.Millisecond}
		far := rig.StartHost(rig.HostConfig{
			Name: "far", Devices: 1, Instance: "i1", Token: rig.WorkerToken, Logger: f.rig.Logger,
			Addresses: []string{"c1:7001", "c2:7001", "c3:7001"}, Dial: link.over(f.net.Dialer("far")),
		})
		defer far.Stop()
		polling.True(t, "ready device", func() bool { return f.state("far:gpu0") == "ready" })
	})
}
