package session

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm/command"
	"rcd/internal/net/mux"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// bubble runs f in virtual time. yamux keeps a global pool of timers, and a timer of one bubble
// would break the next, so the pool is emptied first.
func bubble(t *testing.T, f func(t *testing.T, w *world)) {
	t.Helper()
	for range 3 {
		runtime.GC()
	}
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, nodes: map[string]*node{}}
		defer w.close() // a remaining goroutine fails the bubble, also after t.Fatal
		f(t, w)
	})
}

// world consists of controllers and agents that are connected by pipes.
type world struct {
	t     *testing.T
	mu    sync.Mutex
	nodes map[string]*node
	stops []func()
	// blocked contains the controllers to which the agent has no direct connection.
	blocked map[string]bool
	// watches: agents that start from now on have watches. Otherwise they are like older ones.
	watches bool
}

func (w *world) close() {
	for _, stop := range slices.Backward(w.stops) {
		stop()
	}
	for _, n := range w.nodes {
		n.cancel()
		n.cut()
		n.wait.Wait()
	}
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// node is one controller: a hub with its own lease table.
type node struct {
	onAttach  func()        // set before an agent connects
	spread    time.Duration // likewise
	id        string
	w         *world
	hub       *Hub
	announcer *Announcer
	roles     RoleCell
	ctx       context.Context
	cancel    context.CancelFunc
	wait      sync.WaitGroup
	stopped   context.CancelFunc // ends the epoch

	mu       sync.Mutex // guards the fields below
	refuse   bool       // refuse connections
	hang     bool       // let connections hang until their timeout
	conns    []*gate
	admitted []wire.Hello
	admit    func(ctx context.Context, h wire.Hello) error
	desired  map[uint64]Desired
	// tableTerm is the epoch of desired; 0: any.
	tableTerm  uint64
	outcomes   []model.Outcome
	finish     func(ctx context.Context, o model.Outcome) (bool, error)
	starts     []command.JobStart
	proofs     []wire.Hello
	wantsProof bool
	table      factTable
	index      uint64
	ended      []error // of control sessions
	rejects    bool    // it rejects watches
	watchDials int
	lies       *wire.Announcement // see lie
}

func (w *world) node(id string) *node {
	n := &node{id: id, w: w, desired: map[uint64]Desired{}, index: 10}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.hub, n.announcer = NewHub(id, n, quiet()), NewAnnouncer(n.announcement, 8)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[id] = n
	return n
}

// change runs f while the controller handles no message.
func (n *node) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// lead makes n the leader of a term and all others followers of n.
func (w *world) lead(n *node, term uint64) {
	for _, other := range w.nodes {
		if other.stopped != nil {
			other.stopped()
			other.stopped = nil
		}
	}
	epoch, stop := context.WithCancel(context.Background())
	n.stopped = stop
	n.hub.Reset()
	n.roles.Set(Role{Leading: true, Epoch: epoch, Generation: 1, Term: term, Leader: n.id, Addr: n.id})
	w.stops = append(w.stops, stop)
	for _, other := range w.nodes { // last, because they send agents to n at once
		if other != n {
			other.roles.Set(Role{Term: term, Leader: n.id, Addr: n.id})
		}
	}
}

func (n *node) Role() (Role, <-chan struct{}) { return n.roles.Get() }

func (n *node) Admit(ctx context.Context, h wire.Hello) (Admission, error) {
	n.mu.Lock()
	admit := n.admit
	n.mu.Unlock()
	if admit != nil {
		if err := admit(ctx, h); err != nil {
			return Admission{}, err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.admitted = append(n.admitted, h)
	return Admission{ClusterID: "k", Index: n.index, Facts: n.table.held.Digest()}, nil
}

func (n *node) Desired(_ string, term uint64) ([]Desired, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.tableTerm != 0 && n.tableTerm != term {
		return nil, false
	}
	var out []Desired
	for _, d := range n.desired {
		out = append(out, d)
	}
	return out, true
}

// jobs returns the desired jobs in the table of the node, of any epoch.
func (n *node) jobs() []Desired {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.desired))
}

func (n *node) Attached(string) {
	if n.onAttach != nil {
		n.onAttach()
	}
}

func (n *node) WantsProof(wire.Hello) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wantsProof
}

func (n *node) Prove(_ context.Context, h wire.Hello) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proofs = append(n.proofs, h)
	return nil
}

func (n *node) Started(_ context.Context, start *command.JobStart) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.starts = append(n.starts, *start)
	if d, ok := n.desired[start.Job]; ok && d.Lease == start.Lease {
		d.State = model.JobRunning
		n.desired[start.Job] = d
	}
	return nil
}

func (n *node) Finish(ctx context.Context, _, _ string, o model.Outcome) (uint64, bool, error) {
	n.mu.Lock()
	n.outcomes = append(n.outcomes, o)
	finish := n.finish
	n.mu.Unlock()
	if finish != nil {
		if acked, err := finish(ctx, o); !acked {
			return 0, false, err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if d, ok := n.desired[o.Job]; ok && d.Lease == o.Lease {
		delete(n.desired, o.Job)
	}
	n.index++
	return n.index, true, nil
}

func (n *node) Controllers() []wire.Controller {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	var out []wire.Controller
	for id := range n.w.nodes {
		out = append(out, wire.Controller{ID: id, Addr: id})
	}
	slices.SortFunc(out, func(a, b wire.Controller) int { return compareText(a.ID, b.ID) })
	return out
}

func compareText(a, b string) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

func (n *node) ReconnectSpread() time.Duration { return n.spread }

func (n *node) Index() uint64 { n.mu.Lock(); defer n.mu.Unlock(); return n.index }

func (n *node) want(d Desired) {
	n.mu.Lock()
	n.desired[d.Job] = d
	n.mu.Unlock()
	n.hub.Nudge("box")
}

func (n *node) desiredCount() int { n.mu.Lock(); defer n.mu.Unlock(); return len(n.desired) }

func (n *node) hellos() int { n.mu.Lock(); defer n.mu.Unlock(); return len(n.admitted) }

// contact returns the node's contact with the host.
func (n *node) contact() Contact {
	for _, c := range n.hub.Contacts() {
		return c
	}
	return Contact{}
}

// cut closes every connection of the node, as a kill of the process would.
func (n *node) cut() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.conns {
		g.Close()
	}
	n.conns = nil
}

func (n *node) refusing(yes bool) { n.mu.Lock(); defer n.mu.Unlock(); n.refuse = yes }

// freeze makes the node receive but send nothing, as a stopped process would. New connections hang.
func (n *node) freeze() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.conns {
		close(g.frozen)
	}
	n.conns = nil
	n.hang = true
}

var errRefused = errors.New("connection refused")

// dial connects to a node by its name.
func (w *world) dial(ctx context.Context, addr string, bulk bool, host string) (net.Conn, error) {
	w.mu.Lock()
	n := w.nodes[addr]
	w.mu.Unlock()
	if n == nil { // a stopped host does not respond
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return n.connect(ctx, func(conn net.Conn) {
		if bulk {
			_ = n.hub.ServeBytes(n.ctx, conn, host)
			return
		}
		err := n.hub.ServeControl(n.ctx, conn, host)
		n.change(func() { n.ended = append(n.ended, err) })
	})
}

// connect opens a connection whose other end the node passes to serve.
func (n *node) connect(ctx context.Context, serve func(net.Conn)) (net.Conn, error) {
	n.mu.Lock()
	if n.hang {
		n.mu.Unlock()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	defer n.mu.Unlock()
	if n.refuse {
		return nil, errRefused
	}
	near, far := net.Pipe()
	g := &gate{Conn: far, frozen: make(chan struct{}), closed: make(chan struct{}), remote: far.RemoteAddr()}
	if follower, ok := ctx.Value(forwardedBy{}).(string); ok {
		g.remote = mux.ForwardedAddr{Host: "10.0.0.7", Follower: follower}
	}
	n.conns = append(n.conns, g)
	n.wait.Go(func() { serve(g) })
	return near, nil
}

// gate is a connection that can become silent without closing.
type gate struct {
	net.Conn
	frozen chan struct{}
	closed chan struct{}
	once   sync.Once
	remote net.Addr
}

func (g *gate) RemoteAddr() net.Addr { return g.remote }

func (g *gate) Read(b []byte) (int, error) {
	n, err := g.Conn.Read(b)
	select {
	case <-g.frozen:
		go io.Copy(io.Discard, g.Conn) // the kernel of a stopped process still accepts some data
		<-g.closed
		return 0, io.EOF
	default:
		return n, err
	}
}

func (g *gate) Write(b []byte) (int, error) {
	select {
	case <-g.frozen:
		return len(b), nil
	default:
		return g.Conn.Write(b)
	}
}

func (g *gate) Close() error {
	g.once.Do(func() { close(g.closed) })
	return g.Conn.Close()
}

// agent runs a link of host "box" until the world is closed, or until stop is called.
func (w *world) agent(instance string, h *host, addresses ...string) (stop func()) {
	_, stop = w.link(instance, h, addresses...)
	return stop
}

func (w *world) link(instance string, h *host, addresses ...string) (l *Link, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	config := LinkConfig{Host: "box", Instance: instance, Addresses: addresses, Logger: quiet(), Dial: w.route}
	if w.watches {
		config.Watch = w.watch
	}
	l = NewLink(config, h)
	done := make(chan struct{})
	go func() { defer close(done); l.Run(ctx) }()
	stop = sync.OnceFunc(func() { cancel(); <-done })
	w.stops = append(w.stops, stop)
	return l, stop
}

// within waits for a condition in virtual time and returns how long it took.
func within(t *testing.T, limit time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	await.Poll{Timeout: limit, Interval: 5 * time.Millisecond}.True(t, what, ok)
	return time.Since(start)
}

func bytesHello(host, instance string, term uint64) wire.BytesHello {
	return wire.BytesHello{Host: host, Instance: instance, Term: term}
}

func (*node) Refused(string, Refusal)                {}
func (*node) FeatureLevel() uint32                   { return 0 }
func (*node) UptimeMS() int64                        { return 0 }
func (*node) Receipts(string, uint64) []wire.Receipt { return nil }

func (*node) Directories(string, uint64) (wire.Directories, bool) { return wire.Directories{}, false }
