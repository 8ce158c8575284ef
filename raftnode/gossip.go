package raftnode

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"rcd/internal/disk/durable"
	"rcd/internal/net/mux"
)

const (
	// gossipInterval is the interval at which a controller exchanges reports with each other one.
	gossipInterval = 10 * time.Second
	// searchInterval replaces it without a leader, because the others may have new addresses.
	searchInterval = time.Second
	// gossipTimeout limits a connect, and each step of an exchange.
	gossipTimeout = 3 * time.Second

	reportsFile = "members.json"
)

// report is what a controller reports about itself.
type report struct {
	Incarnation string `json:"incarnation"`
	Address     string `json:"address"` // HOST:PORT
	Build       string `json:"build,omitempty"`
	Rack        string `json:"rack,omitempty"`
	TieBreaker  bool   `json:"tie_breaker,omitempty"`
	Protocol    int    `json:"protocol,omitempty"` // peerProtocol; versions up to 0.10.0 report none

	received bool // by this process, not read from the file
}

// reports contains the latest report of each controller. It implements the delegates of memberlist,
// which compares and spreads the reports.
type reports struct {
	path    string
	changed chan struct{} // receives a value after a change
	unsaved chan struct{} // the same, if the file is out of date
	unsent  chan struct{} // the same, if self has changed

	mu   sync.Mutex // guards self and byID
	self report
	byID map[string]report
}

// loadReports returns the reports that an earlier process has stored. Without them, the node uses the
// addresses in its configuration and in that of raft.
func loadReports(dir string, self report, logger *slog.Logger) *reports {
	r := &reports{
		path: filepath.Join(dir, reportsFile), self: self, byID: map[string]report{},
		changed: make(chan struct{}, 1), unsaved: make(chan struct{}, 1), unsent: make(chan struct{}, 1),
	}
	data, err := os.ReadFile(r.path)
	if err == nil {
		err = json.Unmarshal(data, &r.byID)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("cannot read the addresses of the other controllers", "err", err)
	}
	return r
}

// keepReports writes the reports of the members to the file after each change, until ctx ends. A node that
// restarts at a new address needs the present ones of the others, which may just have moved too.
func (n *Node) keepReports(ctx context.Context) {
	for {
		select {
		case <-n.reports.unsaved:
		case <-ctx.Done():
			return
		}
		stored := map[string]report{}
		for _, id := range n.memberIDs() {
			if r, known := n.reported(id); known {
				stored[id] = r
			}
		}
		data, err := json.MarshalIndent(stored, "", "  ")
		if err == nil {
			err = durable.WriteFile(n.reports.path, append(data, '\n'), 0o600)
		}
		if err != nil {
			n.logger.Warn("cannot store the addresses of the other controllers", "err", err)
		}
	}
}

// NotifyJoin implements memberlist.EventDelegate.
func (r *reports) NotifyJoin(n *memberlist.Node) {
	next := report{received: true}
	if json.Unmarshal(n.Meta, &next) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.byID[n.Name]
	if next.Address == "" && next.Incarnation == old.Incarnation {
		next.Address, next.received = old.Address, old.received // its version may still have changed
	}
	if next.Address == "" {
		return
	}
	r.byID[n.Name] = next
	if old != next {
		signal(r.changed)
	}
	if old.received = next.received; old != next {
		signal(r.unsaved)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// NotifyUpdate implements memberlist.EventDelegate.
func (r *reports) NotifyUpdate(n *memberlist.Node) { r.NotifyJoin(n) }

// NotifyLeave implements memberlist.EventDelegate. Only Raft removes a member.
func (r *reports) NotifyLeave(*memberlist.Node) {}

// NodeMeta implements memberlist.Delegate.
func (r *reports) NodeMeta(limit int) []byte {
	data, err := json.Marshal(r.own())
	if err != nil || len(data) > limit {
		return nil // the others continue to use the address that they know
	}
	return data
}

// The other methods of memberlist.Delegate are for messages, which are not used.

func (r *reports) NotifyMsg([]byte)                {}
func (r *reports) GetBroadcasts(int, int) [][]byte { return nil }
func (r *reports) LocalState(bool) []byte          { return nil }
func (r *reports) MergeRemoteState([]byte, bool)   {}

// own returns the report of this node.
func (r *reports) own() report {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self
}

// Rack returns the rack of this node, or "".
func (n *Node) Rack() string { return n.reports.own().Rack }

// SetRack changes the rack of this node. It does not wait until the other controllers have received it.
func (n *Node) SetRack(rack string) {
	n.reports.mu.Lock()
	defer n.reports.mu.Unlock()
	if n.reports.self.Rack != rack {
		n.reports.self.Rack = rack
		signal(n.reports.unsent)
	}
}

// ownAddress returns the present address of this node.
func (n *Node) ownAddress() string {
	if moved := n.moved.Load(); moved != nil {
		return *moved
	}
	return n.config.Address
}

// SetAddress changes the address of this node, whose listener must accept connections there. A loopback address
// is not reported, so the other controllers keep the one that they know.
func (n *Node) SetAddress(address string) {
	n.moved.Store(&address)
	n.reports.mu.Lock()
	defer n.reports.mu.Unlock()
	if !loopback(address) && n.reports.self.Address != address {
		n.reports.self.Address = address
		signal(n.reports.unsent)
	}
}

// reported returns the last report of a member. It returns false if there is none from its present
// data directory.
func (n *Node) reported(id string) (report, bool) {
	n.reports.mu.Lock()
	r, known := n.reports.byID[id]
	n.reports.mu.Unlock()
	return r, known && r.Incarnation == n.identity.incarnationOf(id)
}

// gossip exchanges reports with the other controllers until ctx ends or the node halts.
//
// memberlist has a failure detector, which is disabled here: only Raft and operators decide who is a
// member, and a controller without a response keeps its address. It also identifies a member by an IP
// address, and ignores a new one for a time. Therefore all have the same placeholder, and the address
// is part of the report. A few controllers can exchange everything, so there are no packets.
func (n *Node) gossip(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t := &gossipTransport{ctx: ctx, dialer: n.deps.Dialer, listener: n.deps.Streams.Channel(mux.Members), streams: make(chan net.Conn)}
	defer t.Shutdown()
	n.life.wait.Go(t.accept)

	config := memberlist.DefaultLANConfig()
	config.Name, config.Transport = n.config.NodeID, t
	config.Delegate, config.Events = n.reports, n.reports
	config.ProbeInterval, config.GossipInterval, config.PushPullInterval = 0, 0, 0
	config.TCPTimeout, config.EnableCompression = gossipTimeout, false
	config.Logger = slog.NewLogLogger(n.logger.Handler(), slog.LevelDebug)
	list, err := memberlist.Create(config)
	if err != nil {
		n.logger.Error("cannot exchange addresses with the other controllers", "err", err)
		return
	}
	defer list.Shutdown()
	for n.serving() == nil {
		var wait sync.WaitGroup
		for _, address := range n.gossipTargets() {
			wait.Go(func() {
				began := time.Now()
				_, err := list.Join([]string{url.PathEscape(address) + "/" + placeholder.String()}) // it logs errors
				n.links.record(ctx, address, began, err)
			})
		}
		wait.Wait()
		interval := gossipInterval
		if n.Leader().ID == "" {
			interval = searchInterval
		}
		select {
		case <-time.After(interval):
		case <-n.reports.unsent:
			// It waits for a packet that is never sent. The next exchange contains the report.
			_ = list.UpdateNode(time.Nanosecond)
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) memberIDs() (ids []string) {
	for _, s := range n.running().servers() {
		ids = append(ids, string(s.ID))
	}
	return ids
}

// gossipTargets returns the addresses of the other members. Until each of them has reported to this
// process, and while one is silent, it returns all addresses at which they may be: a process that runs
// while its host gets a new address reports the former one.
func (n *Node) gossipTargets() []string {
	var current []string
	ids := n.memberIDs()
	for _, id := range ids {
		if id == n.config.NodeID {
			continue
		}
		r, known := n.reported(id)
		if !known || !r.received || n.links.state(r.Address) != linkWorks {
			return n.possibleAddresses()
		}
		current = append(current, r.Address)
	}
	if len(ids) == 0 {
		return n.possibleAddresses()
	}
	return current
}

// possibleAddresses returns every known address of another controller, also former ones.
func (n *Node) possibleAddresses() []string {
	all := slices.Clone(n.config.JoinCluster.Addresses)
	for _, p := range n.config.Join {
		all = append(all, p.Addr)
	}
	for _, s := range n.running().servers() {
		_, address := splitAddress(s.Address)
		stored, _ := n.reported(string(s.ID)) // can be newer than the join list
		all = append(all, address, stored.Address, n.Address(string(s.ID)))
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(a string) bool { return a == "" || a == n.ownAddress() })
}

// placeholder is the address of every controller for memberlist.
var placeholder = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}

// gossipTransport connects memberlist to the shared port. The name of a target is its address.
type gossipTransport struct {
	ctx      context.Context // ends all connections
	dialer   *mux.Dialer
	listener net.Listener
	streams  chan net.Conn
}

var _ memberlist.NodeAwareTransport = (*gossipTransport)(nil)

// accept passes incoming connections to memberlist until the listener is closed.
func (t *gossipTransport) accept() {
	for {
		c, err := t.listener.Accept()
		if err != nil {
			return
		}
		select {
		case t.streams <- c:
		case <-t.ctx.Done():
			c.Close()
		}
	}
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *gossipTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	address, err := url.PathUnescape(to.Name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	c, err := t.dialer.Dial(ctx, address, mux.Members)
	if err != nil {
		return nil, err
	}
	return &gossipConn{c, context.AfterFunc(t.ctx, func() { c.Close() })}, nil
}

// gossipConn is a connection that closes when the transport does.
type gossipConn struct {
	net.Conn
	keep func() bool
}

func (c *gossipConn) Close() error {
	c.keep()
	return c.Conn.Close()
}

// StreamCh implements memberlist.Transport.
func (t *gossipTransport) StreamCh() <-chan net.Conn { return t.streams }

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *gossipTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return placeholder.IP, placeholder.Port, nil
}

// Shutdown implements memberlist.Transport.
func (t *gossipTransport) Shutdown() error { return t.listener.Close() }

// The other methods are for packets, and for targets without a name.

func (t *gossipTransport) PacketCh() <-chan *memberlist.Packet { return nil }
func (t *gossipTransport) WriteTo([]byte, string) (time.Time, error) {
	return time.Time{}, errors.ErrUnsupported
}
func (t *gossipTransport) WriteToAddress([]byte, memberlist.Address) (time.Time, error) {
	return time.Time{}, errors.ErrUnsupported
}
func (t *gossipTransport) DialTimeout(string, time.Duration) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}
