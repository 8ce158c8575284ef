package main

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"rcd/internal/net/pki"
)

// floorEntry is the size of a log entry that submits a small job.
const floorEntry = 300

// nothing is a state machine without state.
type nothing struct{}

func (nothing) Apply(*raft.Log) any                  { return nil }
func (nothing) Snapshot() (raft.FSMSnapshot, error)  { return nothing{}, nil }
func (nothing) Restore(r io.ReadCloser) error        { return r.Close() }
func (nothing) Persist(sink raft.SnapshotSink) error { return sink.Close() }
func (nothing) Release()                             {}

// newRaft starts three nodes of hashicorp/raft in this process, with the store and the timeouts of a controller, plain
// TCP on loopback and an empty state machine. It returns the leader. The nodes end with the test.
func newRaft(t *testing.T) *raft.Raft {
	var servers []raft.Server
	var nodes []*raft.Raft
	var transports []*raft.NetworkTransport
	for i := range 3 {
		transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 3, 10*time.Second, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		transports = append(transports, transport)
		servers = append(servers, raft.Server{ID: raft.ServerID(strconv.Itoa(i)), Address: transport.LocalAddr()})
	}
	for i, transport := range transports {
		store, err := raftboltdb.New(raftboltdb.Options{
			Path: filepath.Join(t.TempDir(), "raft.db"), BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType},
		})
		if err != nil {
			t.Fatal(err)
		}
		cache, err := raft.NewLogCache(128, store)
		if err != nil {
			t.Fatal(err)
		}
		config := raft.DefaultConfig()
		config.LocalID, config.Logger = servers[i].ID, hclog.NewNullLogger()
		config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = 500*time.Millisecond, 500*time.Millisecond, 250*time.Millisecond
		config.CommitTimeout = 10 * time.Millisecond
		node, err := raft.NewRaft(config, nothing{}, cache, store, raft.NewDiscardSnapshotStore(), transport)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			node.Shutdown().Error()
			transport.Close()
			store.Close()
		})
		nodes = append(nodes, node)
	}
	if err := nodes[0].BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		t.Fatal(err)
	}
	for {
		for _, node := range nodes {
			if node.State() == raft.Leader && node.Barrier(time.Minute).Error() == nil {
				return node
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// tlsCopy returns the rate in MB/s at which n bytes pass a chain of TLS connections on loopback. A goroutine copies
// from each to the next.
func tlsCopy(t *testing.T, n int64, connections int) float64 {
	authority, err := pki.NewAuthority("a cluster key of sufficient length")
	if err != nil {
		t.Fatal(err)
	}
	zero, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer zero.Close()
	var senders sync.WaitGroup
	defer senders.Wait()
	last := io.LimitReader(zero, n)
	for range connections {
		listener, err := tls.Listen("tcp", "127.0.0.1:0", pki.NewKeyring("floor", authority, func() []string { return nil }).Server())
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		source := struct{ io.Reader }{last}
		senders.Go(func() {
			if c, err := listener.Accept(); err == nil {
				defer c.Close()
				_, _ = io.CopyBuffer(struct{ io.Writer }{c}, source, make([]byte, 64<<10))
			}
		})
		plain, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer plain.Close()
		last = tls.Client(plain, authority.Pin().Config())
	}
	return rate(t, last, n)
}

// bareAPI returns the URL of an HTTP server that only calls commit for each request.
func bareAPI(t *testing.T, commit func()) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		commit()
		w.WriteHeader(http.StatusCreated)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// rate reads n bytes and returns the MB/s between the first and the last one.
func rate(t *testing.T, r io.Reader, n int64) float64 {
	buffer := make([]byte, 64<<10)
	first, err := r.Read(buffer)
	begun := time.Now()
	if err != nil {
		t.Fatal(err)
	}
	rest, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, r, buffer)
	if err != nil || int64(first)+rest != n {
		t.Fatalf("%d of %d bytes: %v", int64(first)+rest, n, err)
	}
	return float64(rest) / 1e6 / time.Since(begun).Seconds()
}

// starts returns the time in ms to start and end n processes one after the other.
func starts(t *testing.T, n int) float64 {
	begun := time.Now()
	for range n {
		if err := exec.Command("true").Run(); err != nil {
			t.Fatal(err)
		}
	}
	return ms(time.Since(begun))
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
