package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
	"time"

	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/internal/version"
	"rcd/relay/session"
)

// refusalLogInterval is the least time between two log messages about one controller that the agent
// cannot use: the link retries several times a second.
const refusalLogInterval = time.Minute

// logRefusal logs that a connection to a controller has failed, at once and then every minute.
func (a *agent) logRefusal(addr string, err error) {
	if a.ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return
	}
	a.mu.Lock()
	quiet := time.Since(a.refusalLogged[addr]) < refusalLogInterval
	if !quiet {
		a.refusalLogged[addr] = time.Now()
	}
	a.mu.Unlock()
	switch {
	case quiet:
	case errors.Is(err, session.ErrOldController):
		a.log.Error("this agent does not register with a controller that is too old; its jobs keep running; "+version.UpgradeStep, "controller", addr, "err", err)
	case errors.Is(err, mux.ErrEarlierGeneration):
		a.log.Warn("a controller has not applied the last restore or recovery yet; if this lasts for minutes, check it with rc raft status", "controller", addr, "err", err)
	case errors.Is(err, pki.ErrNotMember):
		a.log.Error("a controller has a certificate that this agent does not trust; check its address; if the cluster was restored from a backup "+
			"from before rc ca rotate, set ca_pin in agent.yaml to the output of rc ca --pin, and restart the agent", "controller", addr, "err", err)
	case errors.Is(err, mux.ErrUnauthorized), errors.Is(err, mux.ErrIdentityMismatch):
		a.log.Error("a controller rejected the connection of this agent", "controller", addr, "err", err)
	default:
		a.log.Warn("no connection to a controller; trying again", "controller", addr, "problem", dialProblem(err), "err", err,
			"if_moved", "rc status on a controller shows its address; set controllers in agent.yaml, and restart the agent")
	}
}

// dialFallback connects to a controller on this machine. Most hosts have none, so only the refusal by a
// controller of this cluster is logged.
func (a *agent) dialFallback(ctx context.Context, dialer *mux.Dialer, to session.Route, bulk bool) (net.Conn, error) {
	conn, err := dialSupported(ctx, dialer, to, bulk)
	refused := errors.Is(err, mux.ErrUnauthorized) || errors.Is(err, mux.ErrIdentityMismatch) || errors.Is(err, session.ErrOldController)
	if refused && !errors.Is(err, pki.ErrNotMember) {
		a.logRefusal(to.String(), err)
	}
	return conn, err
}

// checkFallback rejects a restored cluster on loopback. It may be the test of a backup, and an agent that
// has joined it would reject the original from then on.
func (a *agent) checkFallback(_ mux.Type, peer mux.Identity) error {
	if own := a.state.Cluster(); own.ClusterID != "" && peer.Generation > own.Generation {
		return errors.New("the controller on this machine was restored from a backup; to use it, write its address under controllers in agent.yaml, and restart the agent")
	}
	return nil
}

// dialProblem returns what is probably wrong with the address of a controller, and what to do.
func dialProblem(err error) string {
	var noHost *net.DNSError
	var plain tls.RecordHeaderError
	var op *net.OpError
	switch {
	case errors.As(err, &noHost) && noHost.IsTimeout:
		return "a name server does not respond; check /etc/resolv.conf"
	case errors.As(err, &noHost):
		return "the host name is unknown; check the list of controllers"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "no process listens there; start the controller, or check its address and port in the list of controllers"
	case errors.As(err, &plain):
		return "this port speaks no TLS; use the port of the controller's --listen, not that for plain HTTP"
	case errors.As(err, &op) && op.Op == "remote error": // a TLS alert
		return "the service at this port does not accept agents; use the port of the controller's --listen"
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return "no response; check the address, the network and firewalls"
	}
	return "check the address, and the log of the controller"
}
