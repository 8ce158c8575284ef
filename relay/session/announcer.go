package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"rcd/wire"
)

const (
	// announceEvery is how often a controller tells an agent again who the leader is, so that both
	// sides notice a dead connection. A new leader is announced immediately, so this does not delay
	// failover.
	announceEvery = 10 * time.Second
	// announceDeadline is how long an agent waits for the next leader announcement before it
	// considers the connection dead. It allows for one missed announcement.
	announceDeadline = 2*announceEvery + readDeadline
)

// errWatchClosed means that the agent has closed its connection for leader announcements.
var errWatchClosed = errors.New("the agent has closed its watch")

// Announcer runs on a controller and tells agents about new leaders. Each agent opens an otherwise
// idle connection, called a watch, for this purpose. A watch does not count as a sign of life from
// the host, because it does not prove that the agent's main session with the leader works. All
// methods may be called concurrently.
type Announcer struct {
	current func() (wire.Announcement, <-chan struct{})
	limit   int

	mu      sync.Mutex              // guards watches
	watches map[string]*servedWatch // by host
}

// servedWatch is one host's open connection for leader announcements.
type servedWatch struct{ cancel context.CancelCauseFunc }

// NewAnnouncer returns an Announcer for at most limit hosts. current returns the leader as this
// controller knows it, and a channel that is closed when that changes.
func NewAnnouncer(current func() (wire.Announcement, <-chan struct{}), limit int) *Announcer {
	return &Announcer{current: current, limit: limit, watches: map[string]*servedWatch{}}
}

// Serve announces leaders to a host on conn until the connection ends, and then closes it. conn
// replaces any earlier one from the same host. Serve waits for its goroutine to exit, and returns
// why the connection ended.
func (a *Announcer) Serve(ctx context.Context, conn net.Conn, host string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel(nil)
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	reading.Go(func() {
		_, _ = conn.Read(make([]byte, 1)) // agents never send here, so this returns when the connection ends
		cancel(errWatchClosed)
	})
	w := &servedWatch{cancel}
	if !a.add(host, w) {
		return fmt.Errorf("watch of %q: too many watches (limit %d)", host, a.limit)
	}
	defer a.remove(host, w)
	return a.announce(ctx, &messages{conn: conn})
}

// announce sends the current leader at once, after each change, and at intervals.
func (a *Announcer) announce(ctx context.Context, out *messages) error {
	repeat := time.NewTicker(announceEvery)
	defer repeat.Stop()
	for due := true; ; {
		now, changed := a.current()
		// An empty Addr means that an election is under way. Send that only with the periodic
		// announcement, not as a change: agents cannot act on it, and the election needs the CPU
		// time.
		if due || now.Addr != "" {
			if err := out.send(wire.AgentMessage{Announcement: &now}); err != nil {
				return err
			}
		}
		select {
		case <-changed:
			due = false
		case <-repeat.C:
			due = true
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (a *Announcer) add(host string, w *servedWatch) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if old := a.watches[host]; old != nil {
		old.cancel(errReplaced)
	} else if len(a.watches) >= a.limit {
		return false
	}
	a.watches[host] = w
	return true
}

func (a *Announcer) remove(host string, w *servedWatch) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.watches[host] == w {
		delete(a.watches, host)
	}
}
