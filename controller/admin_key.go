package controller

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"time"

	"rcd/internal/auth/adminkey"
	"rcd/internal/clock"
	"rcd/internal/net/mux"
)

const (
	// adminKeyEvery is how often a controller checks that its administrators' credentials file (the
	// admin key) is up to date.
	adminKeyEvery = time.Second
	// adminKeyRetry is the pause after a failed write, which usually means a full disk.
	adminKeyRetry = 30 * time.Second
)

// keepAdminKey keeps the admin key up to date until ctx is canceled. The key is a credentials file
// with which administrators of this machine connect to the controllers. Even a cluster's only
// controller writes the file in advance: a full disk can prevent the creation of its Unix socket,
// and would then also prevent writing the key.
func (c *Controller) keepAdminKey(ctx context.Context) {
	key, _ := adminkey.Read(c.config.DataDir) // a missing or corrupt key is replaced below
	own := localAddress(c.ports.streams.Addr())
	for pause := adminKeyEvery; clock.Sleep(ctx, pause) == nil; {
		pause = adminKeyEvery
		members := c.node.Members()
		var others []string
		for _, m := range members {
			if m.ID != c.config.NodeID && m.Addr != "" {
				others = append(others, m.Addr)
			}
		}
		self, ca := c.identity.Self(), c.keyring.Authority()
		if len(members) == 0 || key.Fits(self, ca, own, others) {
			continue
		}
		written, err := adminkey.Write(c.config.DataDir, self, ca, own, others)
		if err != nil {
			c.log.Warn("cannot update the key with which rc on this machine reaches the controllers", "err", err)
			pause = adminKeyRetry
			continue
		}
		key = written
	}
}

// localAddress returns the address at which programs on this machine can reach a listener.
func localAddress(listener net.Addr) string {
	if at, ok := listener.(*net.TCPAddr); ok && at.IP.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", strconv.Itoa(at.Port))
	}
	return listener.String()
}

// adminListener accepts connections from the administrators of controller machines. Package mux has
// already verified their certificates and that their controllers are cluster members.
type adminListener struct{ net.Listener }

// muxConn has the methods of mux.Conn that the API uses.
type muxConn interface {
	net.Conn
	Token() string
	ConnectionState() tls.ConnectionState
	CloseWrite() error
	Authenticated()
	SetIdle(idle bool)
	PeerClosed() bool
}

type adminConn struct{ muxConn }

// Administrator implements api.Trusted. It returns the name of the administrator who connected. The
// peer supplies the name and it is not verified, as with the caller's name in a request that a
// controller forwards.
func (c adminConn) Administrator() string { return c.Token() }

func (c *Controller) listenForAdmins() net.Listener {
	return adminListener{c.identity.Members(c.ports.streams.Channel(mux.Admin))}
}

func (l adminListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return adminConn{conn.(muxConn)}, nil
}
