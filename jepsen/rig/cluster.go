package rig

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"sync"

	"rcd/controller"
	"rcd/controller/copies"
	"rcd/internal/net/pki"
	"rcd/raftnode"
)

// The secrets of every cluster.
const (
	ClusterKey  = "rig cluster key of sufficient length"
	AdminToken  = "rig-admin-token-0"
	WorkerToken = "rig-agent-token-0"
)

// Pin returns the pin of the CA of every cluster.
func Pin() pki.Pin {
	a, err := pki.NewAuthority(ClusterKey)
	if err != nil {
		panic(err) // the key is constant
	}
	return a.Pin()
}

// Network listens and dials for the controllers.
type Network interface {
	// Listen opens the address of a name.
	Listen(name string) (net.Listener, error)
	// Dial connects from a name to an address.
	Dial(ctx context.Context, from, address string) (net.Conn, error)
}

// Node is one controller. It can be stopped and started again.
type Node struct {
	ID         string
	Addr       string // of --listen
	HTTP       string
	Controller *controller.Controller

	config controller.Config
	logger *slog.Logger
	deps   func() (controller.Deps, error)
	change func(id string, config *controller.Config, deps *controller.Deps)
	cancel context.CancelFunc
	wait   func() error // returns the result of the current run
}

// Config configures a cluster.
type Config struct {
	Controllers int
	Dir         string
	Network     Network
	Logger      *slog.Logger
	// Change may be nil. It is called before each start of a controller and may change its
	// configuration.
	Change func(id string, config *controller.Config, deps *controller.Deps)
}

// newNode returns a controller that has not started.
func (config Config) newNode(id string) *Node {
	n := &Node{ID: id, logger: config.Logger, change: config.Change}
	n.deps = func() (controller.Deps, error) {
		stream, err := config.Network.Listen(id)
		if err != nil {
			return controller.Deps{}, err
		}
		web, err := config.Network.Listen(id + "-http")
		if err != nil {
			return controller.Deps{}, err
		}
		n.Addr, n.HTTP = stream.Addr().String(), web.Addr().String()
		return controller.Deps{
			Logger: config.Logger, Listener: stream, PlainListener: web,
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				return config.Network.Dial(ctx, id, address)
			},
		}, nil
	}
	return n
}

// configure sets the configuration that all controllers have. The addresses of n must be known.
func (config Config) configure(n *Node) {
	n.config = controller.Config{
		NodeID: n.ID, DataDir: filepath.Join(config.Dir, n.ID), Listen: n.Addr, PlainHTTP: n.HTTP, ClusterKey: ClusterKey,
		Tokens:       AdminToken + ":admin," + WorkerToken + ":worker",
		OutputCopies: copies.Limit{Bytes: 1 << 30},
	}
	if _, real := config.Network.(*Loopback); real {
		n.config.RaftMultiplier = 2.5 // a pause of a busy machine must not cause an election
	}
}

// Join starts a controller that joins the running cluster of the others. The caller must stop it.
func (config Config) Join(id string, others []*Node) (*Node, error) {
	n := config.newNode(id)
	deps, err := n.deps()
	if err != nil {
		return nil, err
	}
	config.configure(n)
	n.config.JoinCluster.ClusterID = others[0].Controller.RaftStatus(context.Background()).ClusterID
	for _, other := range others {
		n.config.JoinCluster.Addresses = append(n.config.JoinCluster.Addresses, other.Addr)
	}
	return n, n.start(deps)
}

// Open starts the controllers. The caller must stop each one.
func Open(config Config) ([]*Node, error) {
	var nodes []*Node
	var join []raftnode.Peer
	for i := range config.Controllers {
		nodes = append(nodes, config.newNode(fmt.Sprintf("c%d", i+1)))
	}
	// The join list must contain every address before the first node starts.
	first := make([]controller.Deps, len(nodes))
	for i, n := range nodes {
		deps, err := n.deps()
		if err != nil {
			return nil, err
		}
		first[i] = deps
		join = append(join, raftnode.Peer{ID: n.ID, Addr: n.Addr})
	}
	for i, n := range nodes {
		config.configure(n)
		n.config.BootstrapExpect, n.config.Join = config.Controllers, join
		if err := n.start(first[i]); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// Start starts a stopped controller again with its data.
func (n *Node) Start() error {
	deps, err := n.deps()
	if err != nil {
		return err
	}
	return n.start(deps)
}

func (n *Node) start(deps controller.Deps) error {
	config := n.config
	if n.change != nil {
		n.change(n.ID, &config, &deps)
	}
	c, err := controller.New(config, deps)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	n.Controller, n.cancel, n.wait = c, cancel, sync.OnceValue(func() error { return <-done })
	go func() { done <- c.Run(ctx) }()
	return nil
}

// Stop stops the controller, as SIGTERM does, and waits for its end. It may be called again.
func (n *Node) Stop() error {
	n.cancel()
	return n.wait()
}

// Leader returns the node that leads, or nil.
func Leader(nodes []*Node) *Node {
	for _, n := range nodes {
		if n.Controller.Leader().Self {
			return n
		}
	}
	return nil
}

// Loopback is the real network of this machine. A name keeps its address after the first Listen: it has a
// loopback address of its own, because the kernel gives free ports of 127.0.0.1 to outgoing connections.
type Loopback struct{ Ports map[string]string }

// Listen implements Network.
func (l *Loopback) Listen(name string) (net.Listener, error) {
	if l.Ports == nil {
		l.Ports = map[string]string{}
	}
	addr, ok := l.Ports[name]
	if !ok {
		addr = fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	}
	listener, err := net.Listen("tcp", addr)
	if err == nil {
		l.Ports[name] = listener.Addr().String()
	}
	return listener, err
}

// Dial implements Network.
func (l *Loopback) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

// Dir returns the data directory of the node.
func (n *Node) Dir() string { return n.config.DataDir }
