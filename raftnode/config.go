package raftnode

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// ErrConfig is wrapped by every error about a configuration.
var ErrConfig = errors.New("invalid configuration")

// Timeouts at multiplier 1, and the minimum heartbeat timeout. Below that, scheduling delays on a busy host
// cause elections.
const (
	baseHeartbeat = 400 * time.Millisecond
	baseElection  = 400 * time.Millisecond
	baseLease     = 400 * time.Millisecond
	baseTransport = 5 * time.Second // timeout of an RPC without progress
	minHeartbeat  = 200 * time.Millisecond
)

const (
	commitTimeout    = 10 * time.Millisecond // on an idle log, followers learn of a commit within twice this time
	maxAppendEntries = 32                    // entries in one AppendEntries; with 128 KiB each 4 MiB
	maxRPCsInFlight  = 2                     // more makes commits slower (hashicorp/raft#541)
	maxPool          = 3                     // idle connections to a peer
	retainSnapshots  = 2                     // the previous one is used if the last cannot be read

	snapshotInterval  = 2 * time.Minute // of raft's check of the number of entries (up to twice this)
	snapshotThreshold = 8192            // entries since the last snapshot
	// defaultTrailingLogs is enough for a follower that restarts. With full entries of 128 KiB, these
	// are 512 MiB.
	defaultTrailingLogs = 4096

	// timeoutScale is the number of snapshot bytes for which the timeout is added once more.
	timeoutScale = 256 << 10
)

// Peer is a controller in the join list. The host name in Addr is resolved for each connection.
type Peer struct {
	ID   string `json:"id"`
	Addr string `json:"addr"` // host:port
}

// Config configures a node.
type Config struct {
	NodeID string
	Dir    string // data directory of this node; created if missing
	// BootstrapExpect is the number of controllers in the new cluster: the length of Join. Without
	// Join, it is 0 or 1, and the node forms a cluster of one.
	BootstrapExpect int
	// Join contains all controllers of the new cluster, including this one. If the node is a member of a
	// cluster and BootstrapExpect is 0, it can be incomplete: it helps to find controllers that have moved.
	Join []Peer
	// JoinCluster, if it has addresses, makes a node without state join a cluster instead of forming
	// one.
	JoinCluster JoinCluster
	// Address is the address of this node for the others, HOST:PORT; "" means the one in Join or of
	// the shared port.
	Address string
	Build   string // version of this build, for the other controllers
	Rack    string // of this node, for the other controllers; may be ""
	// Multiplier multiplies the heartbeat, election and lease timeouts. The minimum is 0.4.
	Multiplier float64
	// TrailingLogs is the number of log entries that are kept behind a snapshot; 0 means 4096. A
	// follower that is further behind gets the snapshot.
	TrailingLogs uint64
	// TieBreaker makes the node the last choice as a leader. If it leads, it hands over to another voter.
	TieBreaker bool
}

// forMember returns the configuration for a node that may already be a member of a cluster, which is
// "" if not. A member needs no complete join list, and must never form a cluster from an incomplete one.
func (c Config) forMember(clusterID string) Config {
	if clusterID == "" || c.BootstrapExpect > 0 || len(c.Join) == 0 {
		return c
	}
	c.JoinCluster = JoinCluster{clusterID, slices.Clone(c.JoinCluster.Addresses)}
	for _, p := range c.Join {
		if p.ID == c.NodeID {
			c.Address = cmp.Or(c.Address, p.Addr)
		} else {
			c.JoinCluster.Addresses = append(c.JoinCluster.Addresses, p.Addr)
		}
	}
	c.Join = nil
	return c
}

// Check returns an error that wraps ErrConfig if the configuration is invalid.
func (c Config) Check() error {
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s", ErrConfig, fmt.Sprintf(format, args...))
	}
	if c.NodeID == "" || strings.ContainsAny(c.NodeID, "=, \t\n") {
		return refuse("invalid node ID %q: use a name without spaces, commas and =", c.NodeID)
	}
	if c.Dir == "" {
		return refuse("the data directory is missing")
	}
	if c.Multiplier != 0 {
		if heartbeat := c.scaled(baseHeartbeat); heartbeat < minHeartbeat {
			return refuse("raft multiplier %v results in a heartbeat of %v: it must be at least %v (multiplier %v)",
				c.Multiplier, heartbeat, minHeartbeat, float64(minHeartbeat)/float64(baseHeartbeat))
		}
	}
	if len(c.JoinCluster.Addresses) > 0 {
		if c.JoinCluster.ClusterID == "" || len(c.Join) > 0 || c.BootstrapExpect > 0 {
			return refuse("a node that joins a cluster requires its cluster ID, and has no join list or bootstrap-expect")
		}
		return nil
	}
	if len(c.Join) == 0 {
		if c.BootstrapExpect > 1 {
			return refuse("bootstrap-expect %d requires a join list with the same number of controllers", c.BootstrapExpect)
		}
		return nil
	}
	if c.BootstrapExpect != len(c.Join) {
		return refuse("bootstrap-expect is %d, the join list has %d controllers: they must be equal", c.BootstrapExpect, len(c.Join))
	}
	ids, addrs := map[string]bool{}, map[string]string{}
	for _, p := range c.Join {
		if p.ID == "" || p.Addr == "" {
			return refuse("invalid join list entry %q=%q: use ID=HOST:PORT", p.ID, p.Addr)
		}
		if ids[p.ID] {
			return refuse("the join list contains %s twice", p.ID)
		}
		if other, taken := addrs[p.Addr]; taken {
			return refuse("the join list has address %s for both %s and %s", p.Addr, other, p.ID)
		}
		ids[p.ID], addrs[p.Addr] = true, p.ID
	}
	if !ids[c.NodeID] {
		return refuse("the join list (%s) does not contain this node, %s", listText(sortedPeers(c.Join)), c.NodeID)
	}
	return nil
}

func (c Config) scaled(d time.Duration) time.Duration {
	if c.Multiplier == 0 {
		return d
	}
	return time.Duration(float64(d) * c.Multiplier)
}

func (c Config) heartbeat() time.Duration        { return c.scaled(baseHeartbeat) }
func (c Config) lease() time.Duration            { return c.scaled(baseLease) }
func (c Config) transportTimeout() time.Duration { return c.scaled(baseTransport) }

// raftConfig sets every option explicitly, so that changed defaults in another version have no
// effect.
func (c Config) raftConfig(notify chan<- bool, logger *slog.Logger) *raft.Config {
	return &raft.Config{
		ProtocolVersion:          raft.ProtocolVersionMax,
		HeartbeatTimeout:         c.heartbeat(),
		ElectionTimeout:          c.scaled(baseElection),
		CommitTimeout:            commitTimeout,
		MaxAppendEntries:         maxAppendEntries,
		BatchApplyCh:             false, // a proposal that timed out must not remain in a buffer
		ShutdownOnRemove:         false, // the node shuts raft down itself, after the entries in flight
		TrailingLogs:             cmp.Or(c.TrailingLogs, defaultTrailingLogs),
		SnapshotInterval:         snapshotInterval,
		SnapshotThreshold:        snapshotThreshold,
		LeaderLeaseTimeout:       c.lease(),
		LocalID:                  raft.ServerID(c.NodeID),
		NotifyCh:                 notify,
		LogOutput:                nil,
		LogLevel:                 "",
		Logger:                   raftLogger(logger),
		NoSnapshotRestoreOnStart: false,
		PreVoteDisabled:          false,
		NoLegacyTelemetry:        true,
	}
}

// sortedPeers returns a copy sorted by ID. The first one creates the cluster.
func sortedPeers(peers []Peer) []Peer {
	out := slices.Clone(peers)
	slices.SortFunc(out, func(a, b Peer) int { return strings.Compare(a.ID, b.ID) })
	return out
}

func listText(peers []Peer) string {
	var parts []string
	for _, p := range peers {
		parts = append(parts, p.ID+"="+p.Addr)
	}
	return strings.Join(parts, ",")
}
