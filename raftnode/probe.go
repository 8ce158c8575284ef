package raftnode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"time"

	"rcd/internal/net/mux"
)

const (
	maxProbe     = 64 << 10         // bytes of a request or a response
	probeTimeout = 3 * time.Second  // for a response, unless the context ends earlier
	probeIdle    = 60 * time.Second // without a request
	maxIdle      = 4                // idle connections to a peer
)

// errRejected is wrapped by the error message of a peer.
var errRejected = errors.New("rejected by peer")

// The operations. Controllers of different versions use them: fields can be added, but not changed.
const (
	opState     = "state"      // return the state of the node
	opAdopt     = "adopt"      // become a member of this cluster
	opRefused   = "refused"    // check whether that leader refuses connections
	opReadIndex = "read_index" // return the index for a linearizable read
	opJoin      = "join"       // add the sender to the cluster
	opRemoved   = "removed"    // return whether the sender was removed
	opDisk      = "disk"       // reject the request if this node cannot write to its disk
)

type probeRequest struct {
	Op         string            `json:"op"`
	List       []Peer            `json:"list,omitempty"`
	ClusterID  string            `json:"cluster_id,omitempty"`
	Generation uint64            `json:"generation,omitempty"`
	Members    map[string]string `json:"members,omitempty"`
	Leader     string            `json:"leader,omitempty"`
	Term       uint64            `json:"term,omitempty"`
	Address    string            `json:"address,omitempty"` // opJoin: of the sender
	Index      uint64            `json:"index,omitempty"`   // opDisk: wait until it is applied
	// Replayed is the applied index of a leader that is replaying its log up to Index. See awaitCaughtUp.
	Replayed *uint64 `json:"replayed,omitempty"`
}

type probeResponse struct {
	Node       string `json:"node"`
	TieBreaker bool   `json:"tie_breaker,omitempty"`
	Refusal    string `json:"refusal,omitempty"` // error message; the next fields are empty then

	// opState
	List        []Peer `json:"list,omitempty"`
	HasState    bool   `json:"has_state,omitempty"`
	ClusterID   string `json:"cluster_id,omitempty"`
	Incarnation string `json:"incarnation,omitempty"`
	Halted      string `json:"halted,omitempty"` // why this node has halted permanently

	// opRefused
	Refused bool `json:"refused,omitempty"`

	// opReadIndex: index of the read; opState, opRefused and opJoin: last log entry
	Index uint64 `json:"index,omitempty"`
	Term  uint64 `json:"term,omitempty"`

	// opJoin: the address of the leader, or the cluster that the sender has joined
	LeaderAddr string            `json:"leader_address,omitempty"`
	Generation uint64            `json:"generation,omitempty"` // also opState and opRemoved
	Members    map[string]string `json:"members,omitempty"`

	// opRemoved
	Removed bool `json:"removed,omitempty"`
}

// probes sends and handles requests between controllers, as HTTP on Probe connections.
type probes struct {
	node   *Node
	server *http.Server
	client *http.Transport
}

// peerKey is the key of the mux.Identity of the peer in the context of a request.
type peerKey struct{}

func newProbes(n *Node) *probes {
	p := &probes{node: n}
	p.server = &http.Server{
		Handler: p, ReadTimeout: probeTimeout, IdleTimeout: probeIdle, ErrorLog: slog.NewLogLogger(n.logger.Handler(), slog.LevelWarn),
		BaseContext: func(net.Listener) context.Context { return n.life.ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, peerKey{}, c.(*mux.Conn).Peer())
		},
	}
	p.client = probeClient(n.deps.Dialer)
	return p
}

// probeClient returns the client for requests to other controllers.
func probeClient(dialer *mux.Dialer) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			c, err := dialer.Dial(ctx, addr, mux.Probe)
			if err != nil {
				return nil, err
			}
			return c, nil
		},
		MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: probeIdle, DisableCompression: true,
	}
}

// close ends all requests and waits for their handlers.
func (p *probes) close() {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	_ = p.server.Shutdown(ctx)
	_ = p.server.Close()
	p.client.CloseIdleConnections()
}

// ServeHTTP handles a request of another controller.
func (p *probes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	peer := r.Context().Value(peerKey{}).(mux.Identity)
	var q probeRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxProbe)).Decode(&q); err != nil {
		p.node.logger.Warn("invalid request", "peer", peer.NodeID, "err", err)
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), probeTimeout)
	defer cancel()
	response := p.node.answer(ctx, peer, q)
	response.Node, response.TieBreaker = p.node.config.NodeID, p.node.TieBreaker()
	_ = json.NewEncoder(w).Encode(response)
}

func (n *Node) answer(ctx context.Context, peer mux.Identity, q probeRequest) probeResponse {
	switch q.Op {
	case opState:
		return n.describe()
	case opAdopt:
		if err := n.adopt(peer, q); err != nil {
			return probeResponse{Refusal: err.Error()}
		}
		return probeResponse{}
	case opJoin:
		response, err := n.admit(ctx, peer, q)
		if err != nil {
			return probeResponse{Refusal: err.Error()}
		}
		return response
	case opRemoved:
		removed, err := n.isRemoved(ctx, peer)
		if err != nil {
			return probeResponse{Refusal: err.Error()}
		}
		return probeResponse{Removed: removed, Generation: n.identity.Self().Generation}
	}
	if err := n.checkMember(peer); err != nil {
		return probeResponse{Refusal: err.Error()}
	}
	r := n.running()
	if r == nil {
		return probeResponse{Refusal: n.config.NodeID + " is still forming its cluster"}
	}
	switch q.Op {
	case opRefused:
		saw := n.sighting(ctx, r, q.Leader, q.Term)
		return probeResponse{Refused: saw.Refused, Index: saw.LastIndex, Term: saw.LastTerm}
	case opReadIndex:
		reading, err := r.readLeader(ctx)
		if err != nil {
			return probeResponse{Refusal: err.Error()}
		}
		return probeResponse{Index: reading.Index}
	case opDisk:
		if err := n.awaitCaughtUp(ctx, q); err != nil {
			return probeResponse{Refusal: err.Error()}
		}
		if err := n.canSupport(ctx, r); err != nil {
			return probeResponse{Refusal: err.Error()}
		}
		return probeResponse{}
	}
	return probeResponse{Refusal: fmt.Sprintf("%s does not support the request %q", n.config.NodeID, q.Op)}
}

// checkMember rejects a peer that is not a member of this cluster, because Probe connections are
// open to every controller with the key.
func (n *Node) checkMember(peer mux.Identity) error {
	self := n.identity.Self()
	if self.ClusterID == "" || self.ClusterID != peer.ClusterID || self.Generation != peer.Generation {
		return fmt.Errorf("%s and %s are in different clusters", peer.NodeID, self.NodeID)
	}
	return n.identity.member(peer)
}

// ask sends a request to a peer. Every request can be repeated.
func (p *probes) ask(ctx context.Context, peerID string, q probeRequest) (probeResponse, error) {
	addr, err := p.node.addressOf(peerID)
	if err != nil {
		return probeResponse{}, err
	}
	got, err := p.exchange(ctx, addr, q)
	switch {
	case err != nil:
		return probeResponse{}, fmt.Errorf("send a request to %s at %s: %w", peerID, addr, err)
	case got.Node != peerID:
		return probeResponse{}, fmt.Errorf("%s at %s is node %s: check the join list", peerID, addr, got.Node)
	case got.Refusal != "":
		return probeResponse{}, fmt.Errorf("%w: %s", errRejected, got.Refusal)
	}
	return got, nil
}

func (p *probes) exchange(ctx context.Context, addr string, q probeRequest) (got probeResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	data, err := json.Marshal(q)
	if err != nil {
		return got, err
	}
	to := url.URL{Scheme: "http", Host: addr, Path: "/"}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to.String(), bytes.NewReader(data))
	if err != nil {
		return got, err
	}
	r.Header.Set("Idempotency-Key", q.Op) // net/http repeats the request if an idle connection was closed
	response, err := p.client.RoundTrip(r)
	if err != nil {
		return got, err
	}
	defer response.Body.Close()
	return got, json.NewDecoder(io.LimitReader(response.Body, maxProbe)).Decode(&got)
}
