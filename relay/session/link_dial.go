package session

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/progress"
)

const (
	// lateDialTimeout is how long a dial may go without progress before it is canceled, even if its
	// caller has already stopped waiting. It matches the dialer's handshake timeout.
	lateDialTimeout = 5 * time.Second
	// keepFor is how long an unused connection is kept for the agent's next attempt to connect. It
	// is below helloTimeout, after which the controller stops waiting for the agent's first
	// message.
	keepFor = helloTimeout - 2*time.Second
)

// dials opens an agent's connections to controllers, both for its session with the leader and for
// leader announcements ("watches"). The agent must give up quickly on a dead controller, but a
// distant or busy one looks the same at first. When the caller times out, the dial therefore
// continues in the background, and its connection is kept for the next attempt on that route. That
// attempt also waits at least 1.5 times as long as the last dial took, if that dial succeeded. All
// methods may be called concurrently, but only one caller at a time may wait for a given target.
type dials struct {
	life context.Context
	end  context.CancelFunc
	wait sync.WaitGroup

	mu    sync.Mutex              // guards the fields below, and those of all line and dialing values
	took  map[Route]time.Duration // duration of each route's last dial, if it succeeded
	lines map[target]*line
}

// target is the route to a controller, together with the kind of connection to open on it.
type target struct {
	Route
	watch bool // true for leader announcements, false for the agent's main session
}

// line tracks the dials in progress to one controller for one kind of connection, and any
// connection that they have opened but that nobody has used yet.
type line struct {
	running []*dialing
	kept    net.Conn      // open and unused; may be nil
	ready   chan struct{} // closed while there is a kept connection
	waiter  context.Context
}

// dialing is one dial in progress.
type dialing struct {
	cancel   context.CancelFunc
	accepted bool          // the controller's machine has responded
	failed   chan struct{} // closed after err was set
	err      error
}

type dialFunc func(context.Context) (net.Conn, error)

func newDials() *dials {
	life, end := context.WithCancel(context.Background())
	return &dials{life: life, end: end, took: map[Route]time.Duration{}, lines: map[target]*line{}}
}

// shut cancels all dials, closes the kept connections, and waits for the goroutines to exit.
func (d *dials) shut() {
	d.end()
	d.wait.Wait()
}

// open returns a connection to the target, either a new one or one left over from an earlier dial.
// idle is how long the dial may go without progress before open fails.
func (d *dials) open(ctx context.Context, to target, idle time.Duration, dial dialFunc) (net.Conn, error) {
	if err := d.prepare(ctx, to, idle, dial); err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if conn := d.line(to).take(); conn != nil {
		return conn, nil
	}
	// The connection expired between prepare and here, which happens if this process was suspended.
	return nil, fmt.Errorf("the connection to %s was not used in time", to)
}

// prepare makes sure that a connection to the controller is ready, and keeps it for the next call
// to open. If the controller has already responded to a dial that is still in progress, prepare
// waits for that dial, because another handshake would only add to the controller's load.
func (d *dials) prepare(ctx context.Context, to target, idle time.Duration, dial dialFunc) error {
	d.mu.Lock()
	l := d.line(to)
	if l.kept != nil {
		d.mu.Unlock()
		return nil
	}
	idle = max(idle, d.took[to.Route]*3/2)
	waiting, stop := progress.WithTimeout(ctx, idle)
	defer stop()
	l.waiter = waiting
	var awaited *dialing
	if i := slices.IndexFunc(l.running, func(r *dialing) bool { return r.accepted }); i >= 0 {
		awaited = l.running[i]
	} else {
		awaited = d.start(to, dial)
	}
	ready := l.ready
	d.mu.Unlock()

	select {
	case <-ready:
		return nil
	case <-awaited.failed:
		return awaited.err
	case <-waiting.Done():
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		d.abandon(l, awaited)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("no response from %s within %v", to, idle.Round(time.Millisecond))
}

// abandon cancels the dial r, and removes it from the dials in progress at once, so that the next
// attempt to connect does not wait for it.
func (d *dials) abandon(l *line, r *dialing) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r.cancel()
	l.remove(r)
}

// remove removes a dial from those in progress. The caller holds dials.mu.
func (l *line) remove(r *dialing) {
	l.running = slices.DeleteFunc(l.running, func(other *dialing) bool { return other == r })
}

// ready returns a channel that is closed when an open, unused connection to a target is available.
func (d *dials) ready(to target) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.line(to).ready
}

// keptRoute returns a route that has an open, unused connection for the agent's session with the
// leader, or false.
func (d *dials) keptRoute() (Route, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for to, l := range d.lines {
		if l.kept != nil && !to.watch {
			return to.Route, true
		}
	}
	return Route{}, false
}

// line returns the state of the dials to a target, creating it if necessary. The caller holds mu.
func (d *dials) line(to target) *line {
	if d.lines[to] == nil {
		d.lines[to] = &line{ready: make(chan struct{})}
	}
	return d.lines[to]
}

// take removes and returns the open, unused connection, or nil. The caller holds dials.mu.
func (l *line) take() net.Conn {
	conn := l.kept
	if conn != nil {
		l.kept, l.ready = nil, make(chan struct{})
	}
	return conn
}

// start begins a dial in the background. The caller holds mu.
func (d *dials) start(to target, dial dialFunc) *dialing {
	ctx, cancel := progress.WithTimeout(d.life, lateDialTimeout)
	l, r := d.line(to), &dialing{cancel: cancel, failed: make(chan struct{})}
	l.running = append(l.running, r)
	d.wait.Go(func() {
		begun := time.Now()
		conn, err := dial(progress.Observe(ctx, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			r.accepted = true
			progress.Report(l.waiter)
		}))
		cancel()
		if d.finish(to, r, time.Since(begun), conn, err) {
			// Keep the connection for keepFor or until shutdown, and then close it if it is still
			// unused.
			_ = clock.Sleep(d.life, keepFor)
			d.discard(l, conn)
		} else if err == nil {
			_ = conn.Close()
		}
	})
	return r
}

// finish records the result of a dial, and reports whether its connection was saved for later use.
func (d *dials) finish(to target, r *dialing, took time.Duration, conn net.Conn, err error) (kept bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.line(to)
	l.remove(r)
	if err != nil {
		delete(d.took, to.Route)
		r.err = err
		close(r.failed)
		return false
	}
	d.took[to.Route] = took
	for _, other := range l.running {
		other.cancel()
	}
	l.running = nil
	if l.kept != nil {
		return false
	}
	l.kept = conn
	close(l.ready)
	return true
}

// discard closes conn if it is still waiting to be used.
func (d *dials) discard(l *line, conn net.Conn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l.kept == conn {
		_ = l.take().Close()
	}
}
