package system

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"rcd/internal/testing/sandbox"
)

// EtcdValueBytes is the size of a value, and that of the log entry of a small job.
const EtcdValueBytes = 300

// CheckEtcd returns why StartEtcd cannot work, or nil.
func CheckEtcd() error {
	if _, err := exec.LookPath("etcd"); err != nil {
		return errors.New("not installed (no etcd in PATH)")
	}
	return nil
}

// Etcd is a private cluster on loopback, with default timeouts, and without TLS and authentication.
type Etcd struct {
	site           *sandbox.Site
	clients, peers []string // URLs
	pids           [Members]int
	syncDelay      time.Duration
	rest, grpc     *http.Client
	readers        *http.Client // has its own connection, so that writes do not queue behind large responses
}

// StartEtcd starts a cluster, and waits for its leader.
func StartEtcd(ctx context.Context) (*Etcd, error) {
	urls, err := freeURLs(2 * Members)
	if err != nil {
		return nil, err
	}
	site, err := sandbox.NewSite("etcd")
	if err != nil {
		return nil, err
	}
	var http2 http.Protocols
	http2.SetUnencryptedHTTP2(true)
	e := &Etcd{site: site, clients: urls[:Members], peers: urls[Members:],
		rest: newHTTP(&http.Transport{}), grpc: newHTTP(&http.Transport{Protocols: &http2}), readers: newHTTP(&http.Transport{Protocols: &http2})}
	for member := range Members {
		err = errors.Join(err, e.Restart(member))
	}
	if err == nil {
		_, err = e.Leader(ctx)
	}
	if err != nil {
		return nil, site.Abort(fmt.Errorf("start etcd: %w", err))
	}
	return e, nil
}

// portsTried makes freeURLs continue after the last port that it tried. Otherwise, a new cluster
// could take the ports of a member that is down, or that does not listen yet.
var portsTried atomic.Int64

// freeURLs returns unused ports below those of outgoing connections, so that they stay free while a member is down.
func freeURLs(n int) (urls []string, err error) {
	const firstPort, ports = 12_000, 1000
	for i := 0; i < ports && len(urls) < n; i++ {
		port := firstPort + portsTried.Add(1)%ports
		var l net.Listener
		if l, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			urls, err = append(urls, "http://"+l.Addr().String()), l.Close()
		}
	}
	if len(urls) < n {
		return nil, fmt.Errorf("find %d free ports: %w", n, err)
	}
	return urls, nil
}

// Name implements System.
func (e *Etcd) Name() Name { return NameEtcd }

// Site implements System.
func (e *Etcd) Site() *sandbox.Site { return e.site }

// Version implements System.
func (e *Etcd) Version(ctx context.Context) (string, error) {
	out, err := e.site.Run(ctx, "etcd", "--version")
	if err != nil {
		return "", err
	}
	return wordAfter(out, "Version:")
}

// Close implements System.
func (e *Etcd) Close() error {
	e.rest.CloseIdleConnections()
	e.grpc.CloseIdleConnections()
	e.readers.CloseIdleConnections()
	return e.site.Close()
}

// PID implements Store.
func (e *Etcd) PID(member int) int { return e.pids[member] }

// DelaySyncs implements Store.
func (e *Etcd) DelaySyncs(delay time.Duration) { e.syncDelay = delay }

// Restart implements Store.
func (e *Etcd) Restart(member int) error {
	var all []string
	for i, url := range e.peers {
		all = append(all, fmt.Sprintf("e%d=%s", i, url))
	}
	name := fmt.Sprint("e", member)
	argv := withSlowSyncs(e.syncDelay, "etcd", "--name", name, "--data-dir", e.site.Path(name),
		"--listen-client-urls", e.clients[member], "--advertise-client-urls", e.clients[member],
		"--listen-peer-urls", e.peers[member], "--initial-advertise-peer-urls", e.peers[member],
		"--initial-cluster", strings.Join(all, ","))
	server, err := e.site.Start(e.site.Env, argv...)
	if err == nil {
		e.pids[member] = server.Pid
	}
	return err
}

// etcdStatus is a StatusResponse. Its numbers are strings in JSON.
type etcdStatus struct {
	Header struct {
		MemberID string `json:"member_id"`
	}
	Leader, RaftIndex string
}

// Leader implements Store.
func (e *Etcd) Leader(ctx context.Context) (leader int, err error) {
	err = sandbox.Until(ctx, "a leader of etcd", func(ctx context.Context) error {
		var all [Members]etcdStatus
		leader = -1
		for member, url := range e.clients {
			s := &all[member]
			text, _, err := post(ctx, e.rest, url+"/v3/maintenance/status", http.Header{}, []byte("{}"))
			if err == nil {
				err = json.Unmarshal(text, s)
			}
			if err != nil {
				return err
			}
			if s.Leader != all[0].Leader || s.RaftIndex != all[0].RaftIndex {
				return fmt.Errorf("the members differ: %+v", all)
			}
			if s.Leader == s.Header.MemberID {
				leader = member
			}
		}
		if leader < 0 {
			return errors.New("no member leads")
		}
		return nil
	})
	return leader, err
}

// Write implements Store. It puts a new key with gRPC, like etcd's own clients; the JSON gateway is slower.
func (e *Etcd) Write(ctx context.Context, member int) error {
	header := http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	body := putRequest(rand.Text(), strings.Repeat("v", EtcdValueBytes))
	_, trailer, err := post(ctx, e.grpc, e.clients[member]+"/etcdserverpb.KV/Put", header, body)
	if err == nil && trailer.Get("Grpc-Status") != "0" {
		err = fmt.Errorf("etcd rejected a write: %v", trailer)
	}
	return err
}

// ReadAll reads all keys and values from a member with gRPC, and discards them.
func (e *Etcd) ReadAll(ctx context.Context, member int) error {
	// putRequest can encode a range request too, because key and range_end have the same protobuf
	// field numbers as a put's key and value. A zero byte in both fields selects all keys.
	body := bytes.NewReader(putRequest("\x00", "\x00"))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.clients[member]+"/etcdserverpb.KV/Range", body)
	if err != nil {
		return err
	}
	request.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	response, err := e.readers.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }()
	if _, err = io.Copy(io.Discard, response.Body); err == nil && response.Trailer.Get("Grpc-Status") != "0" {
		err = fmt.Errorf("etcd rejected a read: %v", response.Trailer)
	}
	return err
}

// Term returns the Raft term of a member.
func (e *Etcd) Term(ctx context.Context, member int) (uint64, error) {
	var status struct {
		RaftTerm uint64 `json:",string"`
	}
	text, _, err := post(ctx, e.rest, e.clients[member]+"/v3/maintenance/status", http.Header{}, []byte("{}"))
	if err == nil {
		err = json.Unmarshal(text, &status)
	}
	return status.RaftTerm, err
}

// putRequest returns a gRPC message: a flag for compression, the length, and the protocol buffer.
func putRequest(key, value string) []byte {
	const prefix, keyTag, valueTag = 5, 0x0a, 0x12 // fields 1 and 2, each with a length
	b := make([]byte, prefix)
	b = append(binary.AppendUvarint(append(b, keyTag), uint64(len(key))), key...)
	b = append(binary.AppendUvarint(append(b, valueTag), uint64(len(value))), value...)
	binary.BigEndian.PutUint32(b[1:], uint32(len(b)-prefix))
	return b
}
