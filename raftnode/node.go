package raftnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/internal/net/mux"
)

// drainTimeout is how long Close waits for entries in flight. A leader that cannot commit loses its
// lease earlier.
const drainTimeout = 2 * time.Second

// Deps are the dependencies of a node.
type Deps struct {
	Identity *Identity // from LoadIdentity(Config.Dir)
	// Streams is the shared port, configured with Identity.Self and Identity.Check. The node uses
	// its channels Raft and Probe.
	Streams interface{ Channel(mux.Type) net.Listener }
	Dialer  *mux.Dialer // configured with the keyring, Identity.Self and Identity.Check

	StateMachine StateMachine
	// EpochBegin returns the encoded command epoch.begin.
	EpochBegin func(term uint64, stamp time.Time) []byte
	// OnApply receives the events of each entry, in order, before its proposer gets the result. It
	// must not block, because it delays the state machine. It can be nil.
	OnApply func(index, term uint64, events []command.Event)

	// OnLeader receives the leader that raft knows when the node joins its cluster, and after each
	// change. A value may be repeated. It can be nil.
	OnLeader func(Leader)

	// Disk runs each access to the disk that raft waits for. Tests use it for disks that fail. nil: it calls op.
	Disk func(op func() error) error
	// BeforeWrite is called before each write that raft waits for. Tests use it to simulate a slow
	// disk. It can be nil.
	BeforeWrite func()

	Clock  clock.Clock  // nil: the system clock
	Logger *slog.Logger // nil: no log
}

// Node is a member of the cluster. It is safe for concurrent use, also before the cluster has
// formed.
type Node struct {
	config   Config
	deps     Deps
	logger   *slog.Logger
	identity *Identity
	store    *logStore
	snaps    *snapshots
	machine  *machine
	backlog  *backlog
	disk     *disk
	reports  *reports
	links    links
	moved    atomic.Pointer[string] // replaces config.Address after SetAddress

	changing chan struct{} // contains a value during a change of the raft configuration
	probes   *probes
	instance atomic.Pointer[instance] // nil until raft runs
	halted   chan error
	life     lifetime
}

// lifetime contains what ends with the node.
type lifetime struct {
	ctx    context.Context
	cancel context.CancelFunc
	wait   sync.WaitGroup
	closed chan struct{} // Close has returned

	mu      sync.Mutex // guards the next fields and the start of raft
	closing bool
	detail  string // what a forming node waits for
	duties  func(context.Context, Epoch) error
}

// Open starts a node with its data directory and returns at once. A node without a cluster forms
// one or joins one in the background (see Status). The errors are ErrConfig, ErrIdentity,
// ErrLogStore, or that the existing state cannot be loaded. The state machine must be empty.
func Open(config Config, deps Deps) (*Node, error) {
	config = config.forMember(deps.Identity.Self().ClusterID)
	if err := config.Check(); err != nil {
		return nil, err
	}
	config.Join = sortedPeers(config.Join)
	if config.Address == "" {
		config.Address = deps.Streams.Channel(mux.Probe).Addr().String()
		for _, p := range config.Join {
			if p.ID == config.NodeID {
				config.Address = p.Addr
			}
		}
	}
	if len(config.Join) == 0 && len(config.JoinCluster.Addresses) == 0 {
		config.Join = []Peer{{config.NodeID, config.Address}}
	}
	if deps.Clock == nil {
		deps.Clock = clock.Real()
	}
	if deps.Logger == nil {
		deps.Logger = slog.New(slog.DiscardHandler)
	}
	if err := deps.Identity.CheckLog(); err != nil {
		return nil, err
	}
	store, err := openLogStore(config.Dir)
	if err != nil {
		return nil, err
	}
	logger := deps.Logger.With("node", config.NodeID)
	snaps, err := openSnapshots(config.Dir, raftLogger(logger))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshots: %w", err), store.Close())
	}
	if err := removeUnfinished(config.Dir); err != nil {
		logger.Warn("failed to delete unfinished snapshots", "err", err)
	}
	n := &Node{
		config: config, deps: deps, logger: logger, identity: deps.Identity,
		store: store, snaps: &snapshots{SnapshotStore: snaps, log: store}, disk: newDisk(raftDir(config.Dir), deps.Disk), halted: make(chan error, 1), changing: make(chan struct{}, 1),
	}
	n.disk.hasRoom = store.reserve.inUse
	n.life.ctx, n.life.cancel = context.WithCancel(context.Background())
	n.life.closed = make(chan struct{})
	self := report{Incarnation: deps.Identity.Self().Incarnation, Address: config.Address, Build: config.Build, Rack: config.Rack, TieBreaker: config.TieBreaker,
		Protocol: peerProtocol}
	if loopback(self.Address) && !loopback(deps.Streams.Channel(mux.Probe).Addr().String()) {
		self.Address = "" // there was no network at the start, and the others keep the address that they know
	}
	n.reports = loadReports(config.Dir, self, logger)
	n.identity.reports.Store(n.reports)
	n.machine = &machine{
		inner: deps.StateMachine, onApply: deps.OnApply, onHalt: n.halt,
		logger: logger,
	}
	n.backlog = newBacklog(n.machine)
	n.probes = newProbes(n)
	if err := n.begin(); err != nil {
		n.life.cancel()
		return nil, errors.Join(err, store.Close())
	}
	return n, nil
}

// begin starts raft if there is a state, else the forming of a cluster.
func (n *Node) begin() error {
	has, err := n.hasState()
	if err != nil {
		return err
	}
	if has {
		if n.identity.Self().ClusterID == "" {
			return damagedf("%w: %s has raft state, but its %s has no cluster ID", ErrIdentity, n.config.Dir, identityFile)
		}
		if err := n.start(); err != nil {
			return err
		}
	}
	listener := n.deps.Streams.Channel(mux.Probe)
	n.life.wait.Go(func() { _ = n.probes.server.Serve(listener) })
	if !has {
		n.life.wait.Go(func() { n.form(n.life.ctx) })
	}
	return nil
}

// Lead sets the duties of the leader and must be called once. Before that, the node never begins an
// epoch. The duties run once in each epoch that this node begins, with a context that ends when
// leadership is lost. The next epoch starts when they have returned. If they return an error before
// the context has ended, the node transfers leadership, or begins a new epoch if no other can lead.
func (n *Node) Lead(duties func(ctx context.Context, epoch Epoch) error) {
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	if n.life.duties != nil {
		panic("raftnode: Lead called twice")
	}
	n.life.duties = duties
	if r := n.instance.Load(); r != nil {
		r.lead.update(func() { r.lead.duties = duties })
	}
}

// Propose logs an encoded command. It returns the result and the index of the entry when this node
// has applied it. After ErrNotLeader, ErrOverloaded and ErrTooLarge the command had no effect.
// After ErrOutcomeUnknown it may have. If ctx ends, the error wraps one of these. The caller must
// not modify cmd until Propose returns, and never after ErrOutcomeUnknown.
func (n *Node) Propose(ctx context.Context, cmd []byte) (command.Result, uint64, error) {
	if len(cmd) > command.MaxCommandBytes {
		return command.Result{}, 0, ErrTooLarge
	}
	if err := n.serving(); err != nil {
		return command.Result{}, 0, fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	r := n.running()
	if r == nil {
		return command.Result{}, 0, fmt.Errorf("%w: %s", ErrNotLeader, n.Status().Detail)
	}
	_, c := r.lead.current()
	if c == nil {
		return command.Result{}, 0, ErrNotLeader
	}
	return c.propose(ctx, cmd)
}

// Close transfers leadership if possible, waits for the entries in flight and returns when all
// goroutines of the node have ended. It does not close the shared port.
func (n *Node) Close() error {
	n.life.mu.Lock()
	if n.life.closing {
		n.life.mu.Unlock()
		<-n.life.closed
		return nil
	}
	n.life.closing = true
	n.life.mu.Unlock()
	defer close(n.life.closed)

	if r := n.instance.Load(); r != nil {
		n.leave(r)
	}
	n.life.cancel()
	n.probes.close()
	n.life.wait.Wait()
	return n.store.Close()
}

// leave transfers leadership if possible, waits for the entries in flight and stops raft.
func (n *Node) leave(r *instance) {
	if peers, _ := r.otherVoters(); len(peers) > 0 && r.raft.State() == raft.Leader && r.transport.streams.pausing() == nil {
		ctx, cancel := context.WithTimeout(n.life.ctx, n.config.scaled(slowSuccessorTimeout+2*baseElection))
		if err := r.transfer(ctx); err != nil {
			n.logger.Warn("failed to transfer leadership before the shutdown", "err", err)
		}
		cancel()
	}
	r.lead.close(drainTimeout)
	r.shutdown()
}

// serving returns the error for requests if the node cannot serve them, or nil.
func (n *Node) serving() error {
	if err := n.machine.haltError(); err != nil {
		return err
	}
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	if n.life.closing {
		return ErrClosed
	}
	return nil
}

func (n *Node) running() *instance { return n.instance.Load() }

// Address returns the address of a node ID, or "" if it is unknown.
func (n *Node) Address(id string) string {
	addr, _ := n.addressOf(id)
	return addr
}

// addressOf returns the address of a node ID: the one that the node has reported. If it has not since
// the start of this process, the join list is more recent than any stored address, but it contains
// only the controllers that formed the cluster.
func (n *Node) addressOf(id string) (string, error) {
	if id == n.config.NodeID {
		return n.ownAddress(), nil
	}
	last, known := n.reported(id)
	if known && last.received {
		return last.Address, nil
	}
	joined, stored := "", ""
	if r := n.running(); r != nil {
		for _, s := range r.servers() {
			if string(s.ID) == id {
				joined, stored = splitAddress(s.Address)
			}
		}
	}
	for _, p := range n.config.Join {
		if p.ID == id && joined == "" {
			return p.Addr, nil
		}
	}
	if known {
		return last.Address, nil
	}
	if stored == "" {
		return "", fmt.Errorf("unknown address of node %s", id)
	}
	return stored, nil
}
