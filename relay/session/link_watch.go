package session

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"rcd/internal/net/mux"
	"rcd/wire"
)

const (
	// watchPauseMax limits the pause between attempts to open a watch, a connection on which a
	// controller announces new leaders. It is short so that a restarted controller is watched again
	// before the next leader failure.
	watchPauseMax = 2 * time.Second
	// watchRejectedPause is how long an agent waits after a controller rejects its connection for
	// leader announcements. It is long because the controller logs every attempt.
	watchRejectedPause = time.Minute
	// maxUnconfirmed is how many leader announcements from one controller an agent acts on without
	// any leader accepting its session in between. Several are allowed because elections can occur
	// back to back. The limit stops a faulty controller from interrupting every connection attempt.
	maxUnconfirmed = 3
	// distrustFor is how long an agent ignores a controller whose announced Raft term turned out to
	// be higher than the term of the leader that then accepted the agent.
	distrustFor = time.Minute
)

// errNewLeader ends an agent's connection attempt or session when it learns of a new leader.
var errNewLeader = errors.New("another controller has announced a new leader")

// watches keeps an idle connection (a watch) to every controller except the leader, on which those
// controllers announce new leaders. It decides which announcements the agent acts on. An
// announcement only determines where the agent connects next: the agent stores a Raft term only
// when the leader itself has sent it. All methods may be called concurrently.
type watches struct {
	dials  *dials
	spread *spread
	dial   func(ctx context.Context, addr string) (net.Conn, error) // if nil, no connections are opened
	log    *slog.Logger
	wait   sync.WaitGroup

	mu        sync.Mutex // guards the fields below, and those of each watch
	all       []*watch
	welcome   wire.Announcement       // the leader that last accepted the agent's session
	target    string                  // address that the agent is connecting or connected to, or ""
	interrupt context.CancelCauseFunc // cancels that connection attempt or session; may be nil
}

// watch is the state of the connection on which one controller announces new leaders.
type watch struct {
	addr      string
	stop      context.CancelFunc // nil while the agent does not listen to this controller
	retry     chan struct{}      // capacity 1; skips the pause before the next dial
	connected bool

	latest      wire.Announcement
	since       time.Time         // when the last announcement arrived or the connection failed; see watches.set
	followed    wire.Announcement // the last announcement acted on, which is not acted on again
	unconfirmed int               // announcements acted on since a leader last accepted the agent
	ignoreUntil time.Time
}

// newer reports whether a announces a more recent leader than b. The generation, which increases
// when the cluster is restored or recovered, takes precedence over the Raft term.
func newer(a, b wire.Announcement) bool {
	if a.Generation != b.Generation {
		return a.Generation > b.Generation
	}
	return a.Term > b.Term
}

// welcomed records the leader that has just accepted the agent's session. If the agent acted on a
// controller's announcement of a newer leader than this one, that controller is ignored for
// distrustFor. Broken connections to other controllers are retried immediately, because a
// successful election suggests that they are running again.
func (ws *watches) welcomed(leader wire.Announcement) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.welcome, ws.target = leader, leader.Addr
	for _, w := range ws.all {
		if w.unconfirmed > 0 && newer(w.followed, leader) {
			w.ignoreUntil = time.Now().Add(distrustFor)
			ws.log.Warn("a controller announced a term that the leader does not have; check it with rc raft peers",
				"controller", w.addr, "announced", w.followed.Term, "term", leader.Term)
		}
		w.unconfirmed = 0
		if w.stop != nil && !w.connected {
			select {
			case w.retry <- struct{}{}:
			default:
			}
		}
	}
	ws.interruptForNews()
}

// update opens and closes connections for leader announcements, so that there is one to every
// controller except the leader. There are none until a leader first accepts the agent, so that a
// rejected agent does not open more connections.
func (ws *watches) update(controllers []wire.Controller) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.dial == nil || ws.welcome.Addr == "" {
		return
	}
	var next []*watch
	for _, c := range controllers {
		if c.Addr == "" {
			continue
		}
		w := ws.find(c.Addr)
		if w == nil {
			w = &watch{addr: c.Addr, retry: make(chan struct{}, 1)}
		}
		next = append(next, w)
		if c.ID == ws.welcome.Leader {
			w.close()
		} else if w.stop == nil {
			ctx, stop := context.WithCancel(context.Background())
			w.stop = stop
			ws.wait.Go(func() { ws.keep(ctx, w) })
		}
	}
	for _, w := range ws.all {
		if !slices.Contains(next, w) {
			w.close()
		}
	}
	ws.all = next
}

// shut closes all connections for leader announcements, and waits for their goroutines.
func (ws *watches) shut() {
	ws.update(nil)
	ws.wait.Wait()
}

// close stops listening to this controller's leader announcements. The caller holds watches.mu.
func (w *watch) close() {
	if w.stop != nil {
		w.stop()
	}
	w.stop, w.connected, w.latest = nil, false, wire.Announcement{}
}

// find returns the state of the announcement connection to the controller at addr, or nil. The
// caller holds mu.
func (ws *watches) find(addr string) *watch {
	for _, w := range ws.all {
		if w.addr == addr {
			return w
		}
	}
	return nil
}

// reaches reports whether the agent has a connection for leader announcements to addr.
func (ws *watches) reaches(addr string) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.find(addr)
	return w != nil && w.connected
}

// until returns a context for the agent's connection attempt or session with the controller at the
// address target. The context is canceled with errNewLeader when a different leader is announced
// that the agent should switch to. Only the context from the latest call is canceled in this way.
func (ws *watches) until(ctx context.Context, target string) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.target, ws.interrupt = target, cancel
	ws.interruptForNews()
	return ctx, cancel
}

// take returns the leader announcement to act on, if any, and marks it as followed. from is the
// address of the announcing controller. since is the start of the period over which hosts stagger
// their reconnections.
func (ws *watches) take() (leader wire.Announcement, from string, since time.Time, ok bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.news()
	if w == nil {
		return wire.Announcement{}, "", time.Time{}, false
	}
	w.followed = w.latest
	w.unconfirmed++
	return w.latest, w.addr, w.since, true
}

// news returns the connection that has announced the newest leader, or nil if there is nothing to
// act on. It skips announcements that the agent has already acted on, those that are no newer than
// the agent's last leader, and those from controllers that it does not trust. The caller holds mu.
func (ws *watches) news() *watch {
	var best *watch
	for _, w := range ws.all {
		fresh := w.latest.Addr != "" && w.latest != w.followed && newer(w.latest, ws.welcome)
		trusted := w.unconfirmed < maxUnconfirmed && !time.Now().Before(w.ignoreUntil)
		if fresh && trusted && (best == nil || newer(w.latest, best.latest)) {
			best = w
		}
	}
	return best
}

// interruptForNews cancels the agent's current connection attempt or session if a new leader has
// been announced at an address other than ws.target. The caller holds mu.
func (ws *watches) interruptForNews() {
	if w := ws.news(); w != nil && w.latest.Addr != ws.target && ws.interrupt != nil {
		ws.interrupt(errNewLeader)
	}
}

// keep maintains the connection for one controller's leader announcements, redialing with backoff,
// until ctx ends.
func (ws *watches) keep(ctx context.Context, w *watch) {
	for pause := backoffMin; ctx.Err() == nil; pause = min(2*pause, watchPauseMax) {
		began := time.Now()
		rejected, err := ws.receive(ctx, w)
		ws.set(ctx, w, false, wire.Announcement{})
		switch {
		case rejected:
			pause = watchRejectedPause
		case time.Since(began) > announceEvery:
			pause = backoffMin
		}
		if pause != watchPauseMax { // do not log every attempt during an outage
			ws.log.Debug("watch ended", "controller", w.addr, "err", err)
		}
		// All hosts lose a controller at the same time, so spread out their reconnections.
		timer := time.NewTimer(jitter(pause) + ws.spread.delay(time.Now()))
		select {
		case <-timer.C:
		case <-w.retry:
		case <-ws.dials.ready(w.target()):
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

func (w *watch) target() target { return target{Route: Route{Addr: w.addr}, watch: true} }

// receive opens one connection to a controller, and records its leader announcements until the
// connection ends. rejected is true if the controller is running but refused the connection.
func (ws *watches) receive(ctx context.Context, w *watch) (rejected bool, err error) {
	conn, err := ws.dials.open(ctx, w.target(), dialTimeout, func(ctx context.Context) (net.Conn, error) { return ws.dial(ctx, w.addr) })
	if err != nil {
		return errors.Is(err, mux.ErrUnauthorized) || errors.Is(err, mux.ErrIdentityMismatch), err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	in := &messages{conn: conn}
	for first := true; ; first = false {
		msg, err := in.receive(announceDeadline)
		if err != nil {
			// A controller that has reached its limit on these connections closes a new one without
			// sending anything.
			return first && errors.Is(err, io.EOF), err
		}
		if msg.Announcement != nil { // ignore other messages, which newer controllers may send
			ws.set(ctx, w, true, *msg.Announcement)
		}
	}
}

// set records whether w is connected and which leader it last announced, and interrupts the agent
// if it should switch leaders. It does nothing once ctx has ended, because w has then been stopped.
func (ws *watches) set(ctx context.Context, w *watch, connected bool, latest wire.Announcement) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ctx.Err() == nil {
		// Hosts spread their connections to a new leader over a period that starts at w.since. Do
		// not restart that period when this connection has just been reopened, because the host has
		// already waited before redialing.
		if opened := connected && !w.connected; !opened {
			w.since = time.Now()
		}
		w.connected, w.latest = connected, latest
		ws.interruptForNews()
	}
}
