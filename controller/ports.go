package controller

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"

	"rcd/controller/api"
	"rcd/internal/auth/adminkey"
	"rcd/internal/net/localsock"
	"rcd/internal/net/mux"
	"rcd/model"
)

// ports contains the open ports of a controller. All have a common limit for their connections.
type ports struct {
	streams *mux.Listener   // Config.Listen: all types of connections
	clients []*mux.Listener // for clients only, with TLS
	plain   []net.Listener  // for clients only, without TLS
	// certificate is that for clients; nil: that of the cluster.
	certificate atomic.Pointer[certificate]
}

// openPorts opens the ports. If it fails, it closes the listeners in deps.
func openPorts(config Config, deps Deps, mc mux.Config) (_ *ports, err error) {
	p := &ports{}
	limiter := mc.Limiter
	simulated := deps.Listener != nil // a real socket would stop the virtual time of a test
	defer func() {
		if err != nil {
			err = errors.Join(err, p.close(), closeListeners(deps))
		}
	}()
	open := func(flag, address string, l *net.Listener) (err error) {
		if *l == nil {
			if *l, err = net.Listen("tcp", address); err != nil {
				return fmt.Errorf("open %s: %w", flag, err)
			}
		}
		return nil
	}
	if err := open("--listen", config.Listen, &deps.Listener); err != nil {
		return nil, err
	}
	p.streams = mux.NewListener(deps.Listener, mc)
	if config.HTTP != "" {
		var l net.Listener
		if err := open("--http", config.HTTP, &l); err != nil {
			return nil, err
		}
		clients, ofCluster := mc, mc.Keyring.Server().GetCertificate
		own, err := config.certificate(mc.Logger)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		p.certificate.Store(&own)
		clients.Certificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if own := *p.certificate.Load(); own != nil {
				return own(hello)
			}
			return ofCluster(hello)
		}
		p.clients = append(p.clients, mux.NewListener(l, clients))
	}
	if config.PlainHTTP != "" {
		if err := open("--plain-http", config.PlainHTTP, &deps.PlainListener); err != nil {
			return nil, err
		}
		l := limiter.Listen(deps.PlainListener)
		if at, ok := deps.PlainListener.Addr().(*net.TCPAddr); ok && !at.IP.IsLoopback() {
			l = exposedListener{l}
		}
		p.plain = append(p.plain, l)
	}
	if simulated {
		return p, nil
	}
	l, err := listenLocal(config.DataDir)
	if err != nil {
		return nil, err
	}
	p.plain = append(p.plain, l)
	return p, nil
}

// api returns the listeners for clients.
func (p *ports) api() []net.Listener {
	all := slices.Clone(p.plain)
	for _, l := range append([]*mux.Listener{p.streams}, p.clients...) {
		all = append(all, l.Channel(mux.API))
	}
	return all
}

// close closes all ports and waits for their goroutines.
func (p *ports) close() error {
	var errs []error
	if p.streams != nil {
		errs = append(errs, p.streams.Close())
	}
	for _, l := range p.clients {
		errs = append(errs, l.Close())
	}
	for _, l := range p.plain {
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// exposedListener accepts connections that others may read.
type exposedListener struct{ net.Listener }

type exposedConn struct{ *mux.Limited }

func (exposedConn) Exposed() {}

func (l exposedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return exposedConn{c.(*mux.Limited)}, nil
}

// localListener accepts administrators of this machine.
type localListener struct {
	net.Listener
	owner string // name of the controller's own user
}

type localConn struct {
	net.Conn
	administrator string
}

func (c localConn) Administrator() string { return c.administrator }

func listenLocal(dataDir string) (net.Listener, error) {
	l, err := listenDespiteFullDisk(filepath.Join(dataDir, localsock.ControllerFile))
	if err != nil {
		return nil, fmt.Errorf("open the socket for administrators: %w", err)
	}
	return localListener{l, adminkey.UserName()}, nil
}

// Accept closes connections of other users.
func (l localListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		uid, err := localsock.CheckPeer(c)
		switch {
		case err != nil:
			c.Close()
		case uid == 0:
			return localConn{c, "root"}, nil
		default:
			return localConn{c, l.owner}, nil
		}
	}
}

// serveClients serves the API and the dashboard on all ports.
func (c *Controller) serveClients(config api.Config) {
	handler := c.measured(api.New(config, c.backend()))
	for _, l := range append(c.ports.api(), c.listenForAdmins()) {
		c.spawn(func() { c.fail(api.Serve(c.life.ctx, l, handler, c.log)) })
	}
}

// machineNames returns the names and addresses in the certificate of a controller.
func machineNames(config *Config) []string {
	names := []string{"localhost"}
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	for _, address := range []string{config.Listen, config.Advertise, config.HTTP} {
		if host, _, err := net.SplitHostPort(address); err == nil && host != "" {
			names = append(names, host)
		}
	}
	addresses, _ := net.InterfaceAddrs() // without them, only clients that check names are affected
	for _, address := range addresses {
		if network, ok := address.(*net.IPNet); ok {
			names = append(names, network.IP.String())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkAgent returns why a host cannot connect with a token, or nil.
func (c *Controller) checkAgent(host, token string) error {
	who, ok := c.access.Identify(token)
	switch {
	case !ok && c.Leader().ID == "":
		// After a restart, the lease table is incomplete until there is a leader.
		return fmt.Errorf("%w: the cluster has no leader, so the token cannot be checked", mux.ErrNotServed)
	case !ok || who.Role != model.RoleAgent:
		c.recordRefusal(host, api.HostRefusal{Code: api.RefusedToken, Message: "its token is revoked, expired or unknown"})
		return errors.New("unknown, revoked or expired agent token; create one with rc token create --role agent, or add it to RC_TOKENS on the controllers")
	case !who.ActsFor(host):
		c.recordRefusal(host, api.HostRefusal{Code: api.RefusedToken, Message: "its token belongs to another host"})
		return fmt.Errorf("the token belongs to host %s; create one with rc token create --role agent --name %s", who.Name, host)
	}
	c.refused.remove(host)
	return nil
}

// connectionLimits divides the open file limit of the process (Go raises the soft limit to the hard
// limit at start): half is for client connections, a quarter for unauthenticated connections, and
// the rest for Raft, agents and the disk.
func connectionLimits() mux.Limits {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		files.Cur = 1024 // the default of most systems
	}
	n := int(min(files.Cur, 1<<20))
	return mux.Limits{Open: n / openShare, Unauthenticated: min(n/unauthenticatedShare, maxUnauthenticated)}
}

// maxUnauthenticated limits the unauthenticated connections.
const maxUnauthenticated = 2048

// The fractions (1/2 and 1/4) of the open files that all connections and the unauthenticated ones may use.
const (
	openShare            = 2
	unauthenticatedShare = 4
)
