package raftnode

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"rcd/internal/disk/durable"
	"rcd/internal/ident"
	"rcd/internal/net/mux"
)

// ErrIdentity is wrapped by errors about the identity file.
var ErrIdentity = errors.New("the data directory cannot be used")

const identityFile = "identity.json"

// record is the contents of the identity file. A golden file fixes the format: fields can be added,
// but not changed.
type record struct {
	Version     int               `json:"version"`
	NodeID      string            `json:"node_id"`
	Incarnation string            `json:"incarnation"` // random ID of this data directory
	ClusterID   string            `json:"cluster_id"`  // "" until the node is part of a cluster
	Generation  uint64            `json:"generation"`
	Members     map[string]string `json:"members"` // node ID to incarnation, when this node became a member
	// JoinedAt is an index at or after the entry that added this node to a running cluster; 0 if it
	// took part in forming the cluster.
	JoinedAt uint64 `json:"joined_at,omitempty"`
	// Halted is why the data directory must not be used any more. It is stored here because the
	// directory is unusable without this file.
	Halted string `json:"halted,omitempty"`
	// Recovering is the next generation while Recovery.Recover changes the directory, otherwise 0.
	Recovering uint64 `json:"recovering,omitempty"`
	// Level is the highest feature level of the state in this directory, 0 for the first.
	Level uint32 `json:"feature_level,omitempty"`
}

const recordVersion = 1

// Identity identifies a data directory. It is created at the first start, and updated when the node
// becomes part of a cluster. After the directory was deleted, the node has a new incarnation, so it
// cannot connect or vote under its old ID. Identity is safe for concurrent use.
type Identity struct {
	path    string
	reports atomic.Pointer[reports] // of the other controllers; nil until a node is open

	mu  sync.Mutex // guards the next fields and the file
	rec record
	// configuration returns the latest raft configuration and the ID of the leader; nil until raft
	// runs.
	configuration func() (servers []raft.Server, leader string)
	conns         map[*memberConn]struct{} // accepted from other controllers
}

// LoadIdentity returns the identity in dir and creates both if they are missing. It returns an
// error if the directory belongs to another node ID, and ErrHalted if the node has permanently
// halted.
func LoadIdentity(dir, nodeID string) (*Identity, error) {
	return recovered(loadIdentity(dir, nodeID))
}

// ReadIdentity is LoadIdentity without a change of the directory. It returns nil if there is no
// identity yet.
func ReadIdentity(dir, nodeID string) (*Identity, error) {
	return recovered(readIdentity(dir, nodeID))
}

// recovered refuses the identity of a directory that Recovery.Recover has not finished.
func recovered(id *Identity, err error) (*Identity, error) {
	if err == nil && id != nil && id.rec.Recovering != 0 {
		return nil, fmt.Errorf("%w: rcd recover was interrupted; run it again", ErrIdentity)
	}
	return id, err
}

// loadIdentity also accepts a directory that Recovery.Recover has not finished.
func loadIdentity(dir, nodeID string) (*Identity, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIdentity, err)
	}
	id, err := readIdentity(dir, nodeID)
	if id != nil || err != nil {
		return id, err
	}
	id = emptyIdentity(dir)
	id.rec = record{Version: recordVersion, NodeID: nodeID, Incarnation: ident.New(), Members: map[string]string{}}
	return id, id.write(id.rec)
}

func emptyIdentity(dir string) *Identity {
	return &Identity{path: filepath.Join(dir, identityFile), conns: map[*memberConn]struct{}{}}
}

// readIdentity returns nil for a directory that no node has used.
func readIdentity(dir, nodeID string) (*Identity, error) {
	id := emptyIdentity(dir)
	data, err := os.ReadFile(id.path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(logPath(dir)); err == nil {
			return nil, damagedf("%w: %s contains a raft log but no %s", ErrIdentity, dir, identityFile)
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIdentity, err)
	}
	if err := json.Unmarshal(data, &id.rec); err != nil {
		return nil, damagedf("%w: %s is damaged (%w)", ErrIdentity, id.path, err)
	}
	if id.rec.Version != recordVersion || id.rec.Incarnation == "" {
		return nil, fmt.Errorf("%w: %s has version %d, this build supports %d", ErrIdentity, id.path, id.rec.Version, recordVersion)
	}
	if id.rec.NodeID != nodeID {
		return nil, fmt.Errorf("%w: %s belongs to node %s, not %s: use that ID or another directory", ErrIdentity, dir, id.rec.NodeID, nodeID)
	}
	if id.rec.Halted != "" {
		return nil, fmt.Errorf("%w: %s", ErrHalted, id.rec.Halted)
	}
	return id, nil
}

// Stored returns the IDs of the node and of the cluster that use a data directory. Either may be "".
func Stored(dir string) (nodeID, clusterID string) {
	var rec record
	data, err := os.ReadFile(filepath.Join(dir, identityFile))
	if err != nil || json.Unmarshal(data, &rec) != nil {
		return "", "" // LoadIdentity reports the error
	}
	return rec.NodeID, rec.ClusterID
}

// halt stores that the directory must not be used any more.
func (id *Identity) halt(why string) error {
	return id.update(func(rec *record) { rec.Halted = why })
}

// Level returns the highest feature level of the state in the directory; 0 means the first.
func (id *Identity) Level() uint32 {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.rec.Level
}

// RaiseLevel stores the feature level of the state in the directory, so that a build that does not
// support it fails at the start. A level below the stored one has no effect.
func (id *Identity) RaiseLevel(level uint32) error {
	if level <= max(id.Level(), 1) {
		return nil
	}
	return id.update(func(rec *record) { rec.Level = max(rec.Level, level) })
}

// Self returns the identity for the header of a connection.
func (id *Identity) Self() mux.Identity {
	id.mu.Lock()
	defer id.mu.Unlock()
	return mux.Identity{
		ClusterID: id.rec.ClusterID, Generation: id.rec.Generation,
		NodeID: id.rec.NodeID, Incarnation: id.rec.Incarnation,
	}
}

// Check rejects a controller that is too old or not a member of the cluster. Use it as the Check of
// mux.Config and mux.Dialer; mux compares cluster and generation. Agents and probes are always accepted: agents
// are not members, and probes are sent before there are members.
//
// A node that was away or is catching up does not know controllers that have joined since, and one
// of them may be the leader. So Check accepts every controller of the cluster while no known member
// leads. No controller gets a vote by that: connections to voters are checked with member.
func (id *Identity) Check(kind mux.Type, peer mux.Identity) error {
	if !kind.Controllers() || kind == mux.Probe {
		return nil
	}
	// Reports must arrive, because they show an upgrade. An administrator is a client.
	if kind != mux.Members && kind != mux.Admin {
		if err := id.checkVersion(peer); err != nil {
			return err
		}
	}
	err := id.member(peer)
	id.mu.Lock()
	configuration := id.configuration
	id.mu.Unlock()
	if err == nil || configuration == nil {
		return err
	}
	servers, leader := configuration()
	known := slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == leader })
	if !known || peer.NodeID == leader {
		return nil
	}
	return err
}

// member returns an error unless the peer is a member according to the latest raft configuration,
// with the data directory that it had when it joined.
func (id *Identity) member(peer mux.Identity) error {
	known, ok := id.members()[peer.NodeID]
	if !ok {
		return fmt.Errorf("%s is not a member of the cluster according to %s", peer.NodeID, id.Self().NodeID)
	}
	if known != peer.Incarnation {
		return fmt.Errorf("%s has a different data directory (incarnation %s) than when it joined (%s): run: rc raft remove %[1]s. Then it joins as a new controller",
			peer.NodeID, peer.Incarnation, known)
	}
	return nil
}

// members returns the incarnation of each member.
func (id *Identity) members() map[string]string { return maps.Collect(id.eachMember) }

// incarnationOf is members()[member] without the map, because each request of a client needs it.
func (id *Identity) incarnationOf(member string) string {
	for name, incarnation := range id.eachMember {
		if name == member {
			return incarnation
		}
	}
	return ""
}

// eachMember yields each member with its incarnation, under id.mu. The raft configuration contains
// those of the controllers that have joined a running cluster; the others are stored in the file.
func (id *Identity) eachMember(yield func(member, incarnation string) bool) {
	id.mu.Lock()
	defer id.mu.Unlock()
	var servers []raft.Server
	if id.configuration != nil {
		servers, _ = id.configuration()
	}
	if len(servers) == 0 {
		maps.All(id.rec.Members)(yield)
	}
	for _, s := range servers {
		incarnation, _ := splitAddress(s.Address)
		if !yield(string(s.ID), cmp.Or(incarnation, id.rec.Members[string(s.ID)])) {
			return
		}
	}
}

// follow makes the identity use the members in the raft configuration.
func (id *Identity) follow(configuration func() (servers []raft.Server, leader string)) {
	id.mu.Lock()
	defer id.mu.Unlock()
	id.configuration = configuration
}

// join stores that the directory belongs to a cluster. joinedAt is 0 if the cluster is new.
func (id *Identity) join(clusterID string, generation uint64, members map[string]string, joinedAt uint64) error {
	return id.update(func(rec *record) {
		rec.ClusterID, rec.Generation, rec.Members, rec.JoinedAt = clusterID, generation, maps.Clone(members), joinedAt
	})
}

func (id *Identity) joinedAt() uint64 {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.rec.JoinedAt
}

// memberConn is a connection from another controller.
type memberConn struct {
	*mux.Conn
	owner *Identity
}

// Close closes the connection.
func (c *memberConn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.conns, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// memberListener tracks the connections that it accepts.
type memberListener struct {
	net.Listener
	owner *Identity
}

// Members wraps a channel for connections between controllers. While a node runs with this
// identity, it closes the accepted connections of removed controllers.
func (id *Identity) Members(channel net.Listener) net.Listener { return memberListener{channel, id} }

// Accept returns the next connection.
func (l memberListener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &memberConn{inner.(*mux.Conn), l.owner}
	l.owner.mu.Lock()
	defer l.owner.mu.Unlock()
	l.owner.conns[c] = struct{}{}
	return c, nil
}

// closeRejected closes the accepted connections of controllers that Check now rejects.
func (id *Identity) closeRejected() {
	id.mu.Lock()
	conns := slices.Collect(maps.Keys(id.conns))
	id.mu.Unlock()
	for _, c := range conns {
		if id.Check(mux.Raft, c.Peer()) != nil {
			c.Close()
		}
	}
}

// update changes the file and then the identity.
func (id *Identity) update(change func(*record)) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	next := id.rec
	change(&next)
	if err := id.write(next); err != nil {
		return err
	}
	id.rec = next
	return nil
}

// write replaces the file atomically.
func (id *Identity) write(rec record) error {
	data, err := json.MarshalIndent(rec, "", "  ")
	if err == nil {
		err = durable.WriteFile(id.path, append(data, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("%w: write %s: %w", ErrIdentity, id.path, err)
	}
	return nil
}
