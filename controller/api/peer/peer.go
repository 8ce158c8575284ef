package peer

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"rcd/controller/api/auth"
	"rcd/internal/net/compress"
	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/raftnode"
	"rcd/relay"
	"rcd/wire"
)

// The routes for requests between controllers.
const (
	pathContacts = "/internal/contacts"
	pathPeer     = "/internal/peer"
	pathLinks    = "/internal/links"
	pathDigest   = "/internal/digest"
	pathCA       = "/internal/ca"
	pathCopy     = "/internal/copy"

	// peerURL is a placeholder for net/http. The connection is opened by node ID.
	peerURL = "http://controller"

	// maxPeerBody limits the body of requests between controllers, in bytes. It is enough for
	// 10,000 hosts with names of 255 bytes.
	maxPeerBody = 8 << 20

	// peerDeadline limits a request whose context has no deadline.
	peerDeadline = 5 * time.Second

	// maxIdle limits the idle connections to one controller, except those for copies.
	maxIdle = 64
)

// Server is what the routes need from the HTTP API, so that they have its limits and responses.
type Server interface {
	// Handle adds a route that responds with the result of h as JSON, or with its error.
	Handle(pattern string, h func(http.ResponseWriter, *http.Request) (any, error))
	// HandleStream adds a route that counts as a reader of output, and Upgrade starts its stream.
	HandleStream(pattern string, h func(http.ResponseWriter, *http.Request) error)
	Upgrade(w http.ResponseWriter, r *http.Request) (relay.Conn, error)
	// ReadBody reads a complete body of at most limit bytes.
	ReadBody(w http.ResponseWriter, r *http.Request, limit int) ([]byte, error)
	// Refuse returns the error for a response with a code of package wire.
	Refuse(code, format string, args ...any) error
}

// Register adds the routes for the requests of a Client to the server of the controller nodeID. The
// connection is authenticated, so every caller is a controller of this cluster.
func Register(s Server, internal Internal, nodeID string, logger *slog.Logger) {
	s.Handle("POST "+pathContacts, func(w http.ResponseWriter, r *http.Request) (any, error) {
		var report ContactReport
		if err := readPeer(s, w, r, &report); err != nil {
			return nil, err
		}
		ctx, cancel := Deadline(r, peerDeadline)
		defer cancel()
		return internal.Contacts(ctx, report)
	})
	s.Handle("GET "+pathPeer, func(http.ResponseWriter, *http.Request) (any, error) {
		return internal.Peer(), nil
	})
	s.Handle("GET "+pathLinks, func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return internal.LinkedPeers(r.Context()), nil
	})
	s.Handle("GET "+pathDigest, func(_ http.ResponseWriter, r *http.Request) (any, error) {
		index, err := strconv.ParseUint(r.URL.Query().Get("index"), 10, 64)
		if err != nil {
			return nil, s.Refuse(wire.CodeBadRequest, "index: %v", err)
		}
		return internal.DigestAt(index), nil
	})
	s.Handle("POST "+pathCA, func(w http.ResponseWriter, r *http.Request) (any, error) {
		var step SetCA
		if err := readPeer(s, w, r, &step); err != nil {
			return nil, err
		}
		return struct{}{}, internal.SetCA(r.Context(), step)
	})
	s.HandleStream("GET "+pathCopy, copyStream(s, internal, nodeID, logger))
}

// readPeer reads the complete body, so that the connection stays open for the next request.
func readPeer(s Server, w http.ResponseWriter, r *http.Request, into any) error {
	body, err := s.ReadBody(w, r, maxPeerBody)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, into); err != nil {
		return s.Refuse(wire.CodeBadRequest, "the body is invalid: %v", err)
	}
	return nil
}

// Client sends requests to other controllers over connections that dial opens. Its methods may
// be called concurrently.
type Client struct {
	dial func(ctx context.Context, nodeID string) (net.Conn, error)

	mu    sync.Mutex
	peers map[string]*peer
}

// NewClient returns a client. dial opens an authenticated connection of the forward type to the
// internal handler of a controller. Close the client after use.
func NewClient(dial func(ctx context.Context, nodeID string) (net.Conn, error)) *Client {
	return &Client{dial: dial, peers: map[string]*peer{}}
}

// Close closes idle connections. Connections in use close after their requests.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.peers {
		p.transport.CloseIdleConnections()
		p.copies.CloseIdleConnections()
	}
}

// To returns the round tripper for one controller, for api.Backend.Forward. After an error other than
// ErrNotSent, the request may have arrived. A request with an Idempotency-Key may be sent twice if
// an idle connection was already closed.
func (c *Client) To(nodeID string) http.RoundTripper { return c.peer(nodeID) }

func (c *Client) peer(nodeID string) *peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.peers[nodeID]
	if p == nil {
		dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return c.dial(ctx, nodeID) }
		// A handshake is no progress of a request that is retried until there is a leader.
		unobserved := func(ctx context.Context, _, _ string) (net.Conn, error) {
			return c.dial(progress.Unobserved(ctx), nodeID)
		}
		p = &peer{transport: newTransport(unobserved, maxIdle), copies: newTransport(limitDials(dial), maxIdleCopies)}
		p.compressing.Next = p.transport
		c.peers[nodeID] = p
	}
	return p
}

// peer contains the connections to one controller.
type peer struct {
	transport *http.Transport
	// copies has connections of its own, so that no other request waits for a handshake because of them.
	copies *http.Transport
	// compressing sends the requests of transport.
	compressing compress.Transport
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// newTransport returns a transport that keeps this many idle connections.
func newTransport(dial dialFunc, idle int) *http.Transport {
	return &http.Transport{DialContext: dial, MaxIdleConnsPerHost: idle, IdleConnTimeout: 90 * time.Second, DisableCompression: true}
}

// RoundTrip sends the request. It returns ErrNotSent only if there was no connection, although
// other errors may also mean that nothing was sent.
func (p *peer) RoundTrip(r *http.Request) (*http.Response, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	resp, err := p.compressing.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	if err != nil && !connected.Load() {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	return resp, err
}

// Contacts reports to the leader which agents this node has contact with. Errors wrap
// raftnode.ErrNotLeader if that node is not the leader.
func (c *Client) Contacts(ctx context.Context, nodeID string, report ContactReport) (out ContactAnswer, err error) {
	err = c.call(ctx, nodeID, http.MethodPost, pathContacts, report, &out)
	return out, err
}

// Peer requests the state of a controller.
func (c *Client) Peer(ctx context.Context, nodeID string) (out wire.RaftPeer, err error) {
	err = c.call(ctx, nodeID, http.MethodGet, pathPeer, nil, &out)
	return out, err
}

// LinkedPeers calls that method of a controller.
func (c *Client) LinkedPeers(ctx context.Context, nodeID string) (out []wire.RaftPeer, err error) {
	err = c.call(ctx, nodeID, http.MethodGet, pathLinks, nil, &out)
	return out, err
}

// DigestAt requests the digest of a controller's lease table at the index of a checkpoint.
func (c *Client) DigestAt(ctx context.Context, nodeID string, index uint64) (out DigestAt, err error) {
	err = c.call(ctx, nodeID, http.MethodGet, pathDigest+"?index="+strconv.FormatUint(index, 10), nil, &out)
	return out, err
}

// SetCA executes a step of the replacement of the cluster CA on a controller.
func (c *Client) SetCA(ctx context.Context, nodeID string, step SetCA) error {
	return c.call(ctx, nodeID, http.MethodPost, pathCA, step, &struct{}{})
}

func (c *Client) call(ctx context.Context, nodeID, method, path string, in, out any) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, peerDeadline)
		defer cancel()
	}
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return fmt.Errorf("request to %s: %w", nodeID, err)
		}
	}
	r, err := http.NewRequestWithContext(ctx, method, peerURL+path, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("request to %s: %w", nodeID, err)
	}
	deadline, _ := ctx.Deadline()
	r.Header.Set(headerDeadline, strconv.FormatInt(time.Until(deadline).Milliseconds(), 10))
	resp, err := c.To(nodeID).RoundTrip(r)
	if err != nil {
		return fmt.Errorf("request to %s: %w", nodeID, err)
	}
	defer resp.Body.Close()
	if err := RefusedBy(resp); err != nil {
		return fmt.Errorf("request to %s: %w", nodeID, err)
	}
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxPeerBody))
	if err != nil {
		return fmt.Errorf("read response of %s: %w", nodeID, err)
	}
	if resp.StatusCode != http.StatusOK {
		var refused wire.Error
		_ = json.Unmarshal(raw, &refused)
		return fmt.Errorf("request to %s: %w: %d %s %s", nodeID, ErrPeerFailed, resp.StatusCode, refused.Code, refused.Message)
	}
	if err := json.Unmarshal(raw, out); err != nil {
		return fmt.Errorf("read response of %s: %w", nodeID, err)
	}
	return nil
}

// ErrNotSent means that a request to another controller was not sent, so it had no effect there.
// The round trippers of Client wrap it. After any other error of theirs the outcome is unknown.
var ErrNotSent = errors.New("request not sent")

// ErrPeerFailed means that another controller responded with an error.
var ErrPeerFailed = errors.New("controller responded with an error")

// Headers between controllers. They are removed from requests of clients.
const (
	headerRole     = "Rc-Forward-Role"
	headerScope    = "Rc-Forward-Scope"
	headerName     = "Rc-Forward-Name"
	headerToken    = "Rc-Forward-Token" // SHA-256 of a token in the lease table
	headerJob      = "Rc-Forward-Job"   // JOB/LEASE, if the token is that of a job
	headerAddress  = "Rc-Forward-Address"
	headerDeadline = "Rc-Forward-Deadline-Ms" // time left
	HeaderRefused  = "Rc-Forward-Refused"     // in responses: why the requesting controller should retry

	RefusedNotLeader = "not-leader" // the request had no effect
	RefusedUnknown   = "unknown"    // the request may have had its effect
)

// DropHeaders removes the headers between controllers, from a request of a client.
func DropHeaders(h http.Header) {
	for _, name := range []string{headerRole, headerScope, headerName, headerToken, headerJob, headerAddress, headerDeadline, HeaderRefused} {
		h.Del(name)
	}
}

// Caller returns the client that a forwarded request is from, or false if it names none.
func Caller(h http.Header) (auth.Identity, bool) {
	role, known := model.ParseRole(h.Get(headerRole))
	scope, err := url.QueryUnescape(h.Get(headerScope))
	name, errName := url.QueryUnescape(h.Get(headerName))
	hash, errHash := hex.DecodeString(h.Get(headerToken))
	if attempt := h.Get(headerJob); attempt != "" {
		var ref model.JobRef
		_, err := fmt.Sscanf(attempt, "%d/%d", &ref.Job, &ref.Lease)
		return auth.ClaimsJob(ref, hash, h.Get(headerAddress)), err == nil && errHash == nil
	}
	if errors.Join(err, errName, errHash) == nil && known && scope != "" {
		return auth.WithHash(auth.Identity{Role: role, Scope: scope, Name: name, Address: h.Get(headerAddress)}, hash), true
	}
	return auth.Identity{}, false
}

// Deadline returns the context of a request from another controller. It ends when that one stops
// waiting, at the latest after left without progress.
func Deadline(r *http.Request, left time.Duration) (context.Context, context.CancelFunc) {
	if ms, err := strconv.ParseInt(r.Header.Get(headerDeadline), 10, 64); err == nil {
		left = min(left, time.Duration(ms)*time.Millisecond)
	}
	return progress.WithTimeout(r.Context(), left)
}

// ForwardRequest returns the request that forwards a client's request to the leader.
func ForwardRequest(ctx context.Context, method, path string, who auth.Identity, body []byte, deadline time.Time) (*http.Request, error) {
	r, err := http.NewRequestWithContext(ctx, method, peerURL+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	r.Header.Set(headerRole, who.Role.String())
	r.Header.Set(headerScope, url.QueryEscape(who.Scope)) // names can contain any letters
	r.Header.Set(headerName, url.QueryEscape(who.Name))
	r.Header.Set(headerToken, hex.EncodeToString(auth.Hash(who)))
	if ref := auth.Job(who); ref != nil {
		r.Header.Set(headerJob, fmt.Sprintf("%d/%d", ref.Job, ref.Lease))
	}
	r.Header.Set(headerAddress, who.Address)
	r.Header.Set(headerDeadline, strconv.FormatInt(time.Until(deadline).Milliseconds(), 10))
	return r, nil
}

// RefusedBy returns the reason if another controller asks for a retry instead of returning its
// response to the client.
func RefusedBy(resp *http.Response) error {
	switch resp.Header.Get(HeaderRefused) {
	case RefusedNotLeader:
		return raftnode.ErrNotLeader
	case RefusedUnknown:
		return raftnode.ErrOutcomeUnknown
	}
	return nil
}
