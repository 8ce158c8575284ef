package raftnode

import (
	"context"
	"sync"
	"time"

	"rcd/internal/net/mux"
)

const (
	// silentAfter separates the two kinds of failed requests to another controller. A request that
	// fails after at least this long has timed out (linkSilent). One that fails sooner was refused.
	silentAfter = time.Second
	// silentWait is the short timeout for connecting to a controller after the last request to it
	// timed out. A link that is merely slow still recovers, because the periodic status exchange
	// between controllers (gossip) uses a longer timeout and marks the link as working again.
	silentWait = 400 * time.Millisecond
)

// linkState is the result of the last request to another controller.
type linkState int

const (
	linkWorks linkState = iota
	linkRefused
	linkSilent
)

// links records, for each controller address, whether the last request to it succeeded, was refused
// or timed out. The zero value is ready for use.
type links struct {
	mu     sync.Mutex // guards states
	states map[string]linkState
}

func (l *links) state(address string) linkState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.states[address]
}

// record updates the state of a link with the result of a request that started at began. If the
// caller gave up before silentAfter, the failure says nothing about the link and is ignored.
func (l *links) record(ctx context.Context, address string, began time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.states == nil {
		l.states = map[string]linkState{}
	}
	switch {
	case err == nil:
		delete(l.states, address)
	case time.Since(began) >= silentAfter:
		l.states[address] = linkSilent
	case ctx.Err() == nil:
		l.states[address] = linkRefused
	}
}

// Reach calls request, which must contact the member id, and records whether the network link to
// that member works. If the previous request failed, Reach first checks that it can open a new
// connection, as an election would have to: a firewall may block new connections but still pass
// established ones. If the previous request timed out, that check uses a short timeout.
func (n *Node) Reach(ctx context.Context, id string, request func(context.Context) error) (err error) {
	address, began := n.Address(id), time.Now()
	state := n.links.state(address)
	dialing := ctx
	if state == linkSilent {
		var cancel context.CancelFunc
		dialing, cancel = context.WithTimeout(ctx, n.config.scaled(silentWait))
		defer cancel()
	}
	if state != linkWorks {
		conn, err := n.deps.Dialer.Dial(dialing, address, mux.Forward)
		if err != nil {
			n.links.record(dialing, address, began, err)
			return err
		}
		_ = conn.Close() // nothing was sent
	}
	err = request(ctx)
	n.links.record(ctx, address, began, err)
	return err
}

// IsSilent reports whether the last request to a member has timed out.
func (n *Node) IsSilent(id string) bool { return n.links.state(n.Address(id)) == linkSilent }
