package gateway

import (
	"time"

	"rcd/internal/text/steps"
	"rcd/wire"
)

const (
	// stopTimeout is how long a controller's graceful shutdown waits for open requests. It is short
	// because no service can receive new requests while the leader waits.
	stopTimeout = 5 * time.Second
	// stopPoll is the interval at which Finish checks for open requests.
	stopPoll = 50 * time.Millisecond
)

var errStopping = withStep(&wire.ServiceRefusal{
	Code: wire.CodeNoLeader, RetryAfterS: 1, Stopping: true,
	Message: "this controller is stopping, so the request was not sent; use another controller, or try again in a few seconds",
}, steps.ShowPeers)

// Finish begins a graceful shutdown. It rejects all requests that have not yet been delivered to a
// service's host, and waits up to stopTimeout for the delivered ones to complete.
func (g *Gateway) Finish() {
	g.stopping.Store(true) // a request increments g.open before it reads this flag, so none is missed
	if g.open.Load() == 0 {
		return
	}
	for began := time.Now(); g.open.Load() > 0; time.Sleep(stopPoll) {
		if time.Since(began) >= stopTimeout {
			g.log.Warn("controller shutdown is interrupting open service requests", "waited", stopTimeout)
			return
		}
	}
	time.Sleep(stopPoll) // net/http writes the end of a response after its handler has returned
}

// Stopping reports whether Finish was called.
func (g *Gateway) Stopping() bool { return g.stopping.Load() }
