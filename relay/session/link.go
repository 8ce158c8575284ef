package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/mux"
	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/wire"
)

const (
	// dialTimeout limits each step of an attempt, see dials. It is short because there are other
	// controllers.
	dialTimeout = time.Second
	// throughTimeout replaces dialTimeout through a follower, which has a second to connect to the
	// leader.
	throughTimeout = 3 * time.Second
	// pushWait is how long an agent stays connected to a follower that has no leader. It is about
	// the duration of an election.
	pushWait = time.Second
	// backoffMin and backoffMax limit the pause after a failed attempt, so that agents that have
	// lost their leader reconnect soon but not all at once. In a large cluster, the upper limit is
	// the ReconnectSpread instead of backoffMax.
	backoffMin = 50 * time.Millisecond
	backoffMax = 500 * time.Millisecond
	// refusedPause is the pause after a refusal, which needs an operator.
	refusedPause = 5 * time.Second
	// welcomeTimeout limits the wait between hello and welcome. The leader stops earlier.
	welcomeTimeout = admitTimeout + 5*time.Second
	// directInterval is how often an agent that is connected through a follower tries to connect to the
	// leader directly.
	directInterval = 30 * time.Second
	// firstDirect is when it tries that for the first time with a leader. The direct way often fails only
	// once, while the leader starts or is busy, and the cluster is degraded until the agent has returned to it.
	firstDirect = 500 * time.Millisecond
	// directHeadStart is how long an agent waits for a response of an announced leader that it has no watch
	// to, before it uses the controller that announced it.
	directHeadStart = 200 * time.Millisecond
	// resendInterval is when an unacknowledged outcome is sent again.
	resendInterval = 5 * time.Second
	// maxOrders limits the orders that wait for the handler.
	maxOrders = 4096
)

// ErrOldController is wrapped by an error of LinkConfig.Dial if the controller is too old for this agent.
// The link then pauses as after a refusal.
var ErrOldController = errors.New("the controller is too old")

// Handler is the host of a Link. Methods may be called concurrently. Only Order, ServeStream and
// AdmitRequest may block for long.
type Handler interface {
	// Hello returns the first message of a session. The link sets Host, Instance and Protocol, and
	// raises Term and Index to the highest that it has seen.
	Hello() wire.Hello
	// Jobs returns all supervised jobs, and ended jobs whose outcome is not acknowledged.
	Jobs() []wire.ReportedJob
	// Idle returns how long the GPUs of running jobs have been idle, sorted by job. Jobs whose GPUs are
	// not measured are missing, and so are jobs inside others.
	Idle() []model.IdleJob
	// Order executes an order of the current term. Orders are passed one at a time and in order.
	// The link sets Seq of the response.
	Order(ctx context.Context, order wire.Order) wire.OrderAck
	// Outcomes returns the unacknowledged outcomes.
	Outcomes() []model.Outcome
	// Facts returns all facts of the devices in a stable order: the labels of each device that has
	// known labels, and each readable usage sheet, with empty text for deleted ones. The link does
	// not change the result.
	Facts() wire.Facts
	// Faults returns the unacknowledged faults of devices that need an operator.
	Faults() []model.Fault
	// FaultAcked receives the leader's response to a fault.
	FaultAcked(wire.FaultAck)
	// Changed receives after Jobs, Outcomes, Facts or Faults have changed.
	Changed() <-chan struct{}
	// Acked reports that an outcome may be deleted.
	Acked(wire.OutcomeAck)
	// Controllers receives the list of controllers when it has changed.
	Controllers([]wire.Controller)
	// Welcomed receives each welcome, before the orders that follow it.
	Welcomed(wire.Welcome)
	// Seen stores the highest generation, term and index. If generation or term has increased, it
	// must sync them to disk before it returns, because no order of a new term may be executed
	// before. It is called for each message of the leader, at least for each acknowledged
	// heartbeat, also without an increase.
	Seen(generation, term, index uint64) error
	// ServeStream serves one byte stream that the leader has opened, and closes it. ctx ends with
	// the bytes session.
	ServeStream(ctx context.Context, conn net.Conn)

	// Directories receives the job directories to retain and the results to upload.
	Directories(wire.Directories)
	// Receipts receives downloads of results. Each session repeats the earlier ones.
	Receipts([]wire.Receipt)
	// SetFeatureLevel and SetUptime receive the values of each wire.HeartbeatAck from the leader.
	SetFeatureLevel(level uint32)
	SetUptime(ms int64)

	// LowDisk, GPULoads, OutputLengths, Services, Unopened and Unready return the fields of a wire.Heartbeat.
	LowDisk() *wire.LowDisk
	GPULoads() map[string]wire.GPULoad
	OutputLengths() []wire.OutputLength
	Services() []model.ServiceReport
	Unopened() []wire.UnopenedJob
	Unready() []wire.UnreadyJob
	// Storage returns wire.Heartbeat.Storage: the same pointer until the report changes, and nil
	// until the first report is ready.
	Storage() *wire.StorageReport

	// AdmitRequest decides whether to accept one request for the service that job runs. While the
	// service is loading, it may block until ctx ends, which takes at most a second. After an
	// error, the program receives no part of the request, and the leader retries with this job or
	// its replacement. The service's caller sees the error only if those retries time out.
	//
	// probe is true for a readiness check (model.Serves.Ready) or a metrics request, neither of
	// which counts as use of the service. AdmitRequest is called concurrently for every request, so
	// it must be cheap.
	AdmitRequest(ctx context.Context, job model.JobRef, probe bool) (AdmittedRequest, error)
}

// LinkConfig configures a Link.
type LinkConfig struct {
	// Fallbacks: after no controller has accepted a connection, the link tries their ports on loopback. A
	// controller on this machine may have got another address.
	Fallbacks bool

	Host     string
	Instance string
	// Addresses are the configured HOST:PORTs. Controllers is the last list from the cluster, which
	// is tried first.
	Addresses   []string
	Controllers []wire.Controller
	// Generation, Term and Index are the highest values seen, from disk.
	Generation, Term, Index uint64
	// Dial opens an authenticated connection for control, or for bulk bytes.
	Dial func(ctx context.Context, to Route, bulk bool) (net.Conn, error)
	// Watch opens an authenticated connection for announcements. With nil, the link notices a silent
	// leader only by its read deadline.
	Watch  func(ctx context.Context, addr string) (net.Conn, error)
	Logger *slog.Logger
	// DialServices opens an authenticated connection for the requests of services. With nil, the
	// host runs none.
	DialServices func(ctx context.Context, to Route) (net.Conn, error)
}

// Link is the agents' side of the protocol. It keeps one control session with the current leader.
type Link struct {
	config  LinkConfig
	handler Handler
	log     *slog.Logger
	drops   int // see warnAfterDrops; used only by Run
	book    *addressBook
	bulk    *bulkLink
	watches *watches
	dials   *dials
	spread  *spread
	drains  chan drainCall // for the session

	services serviceLink

	route atomic.Pointer[Route] // of the last session

	mu   sync.Mutex // guards seen
	seen Position
}

// NewLink returns a link, which is inactive until Run.
func NewLink(config LinkConfig, handler Handler) *Link {
	dials, book := newDials(), newAddressBook(config.Addresses, config.Controllers)
	book.fallbacks = config.Fallbacks
	spread := new(spread)
	return &Link{
		config: config, handler: handler, log: config.Logger,
		book:    book,
		bulk:    &bulkLink{},
		watches: &watches{dial: config.Watch, dials: dials, spread: spread, log: config.Logger},
		dials:   dials,
		spread:  spread,
		drains:  make(chan drainCall),
		seen:    Position{config.Generation, config.Term, config.Index},
	}
}

// Run maintains the session until ctx ends, and returns after all goroutines of the link. Call it
// only once.
func (l *Link) Run(ctx context.Context) {
	defer l.dials.shut()
	defer l.bulk.shut()
	defer l.services.shut()
	defer l.watches.shut()
	pause := backoffMin
	var announced wire.Announcement // the last announcement that the link has followed
	retrying := false               // the attempt is on the route of a session that has just broken
	for ctx.Err() == nil {
		if leader, from, since, ok := l.watches.take(); ok {
			l.log.Info("a new leader was announced", "leader", leader.Leader, "term", leader.Term, "controller", from)
			l.bulk.drop()
			repeated := leader == announced // another controller has announced the same leader
			announced, retrying = leader, false
			if !repeated && !l.awaitTurn(ctx, leader.Addr, since) {
				continue
			}
			l.planRoute(ctx, leader, from)
		}
		to := l.nextRoute()
		within, cancel := l.watches.until(ctx, to.Addr)
		end := l.attempt(within, to)
		cancel(nil)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(context.Cause(within), errNewLeader) {
			pause = backoffMin
			continue
		}
		l.logResult(to, end)
		if leaderLost := end.deposed || (retrying && !end.welcomed); leaderLost {
			l.awaitTurn(ctx, "", time.Now()) // all other hosts have lost the leader too
		}
		retrying = false
		switch {
		case end.welcomed:
			pause = backoffMin
			if end.redirect != (Route{}) {
				continue
			}
			if !end.deposed && l.spread.period() > 0 {
				// Retry the same route without waiting for a turn. If only this connection has
				// failed, no other hosts are reconnecting.
				l.book.lead(to, "")
				retrying = true
			}
		case end.redirect != (Route{}):
			// Follow redirects at once; only a loop of redirects causes pauses.
			if l.book.follow() <= freeHops {
				continue
			}
		case errors.Is(end.err, errNoLeader):
			pause = max(backoffMin, l.spread.period()) // the session has already waited for a leader
		case end.refused != nil, errors.Is(end.err, ErrOldController):
			l.sleep(ctx, refusedPause)
			continue
		}
		l.sleep(ctx, pause)
		pause = min(2*pause, max(backoffMax, l.spread.period()))
	}
}

// nextRoute returns the route for the next attempt. If no route is planned, it prefers one that
// already has an open connection, left by a dial that succeeded after the link had stopped waiting.
func (l *Link) nextRoute() Route {
	if kept, ok := l.dials.keptRoute(); ok && l.book.planned == (Route{}) {
		l.book.lead(kept, "")
	}
	return l.book.avoidTieBreaker(l.book.next(), l.watches.down)
}

// awaitTurn staggers reconnections in a large cluster. It waits until a random point in the
// ReconnectSpread period that began at since. It returns false if ctx ends, or if a leader with an
// address other than leader is announced.
func (l *Link) awaitTurn(ctx context.Context, leader string, since time.Time) bool {
	if l.spread.period() == 0 {
		return true
	}
	ctx, cancel := l.watches.until(ctx, leader)
	defer cancel(nil)
	return clock.Sleep(ctx, l.spread.delay(since)) == nil
}

// Contact returns the address to which the last session was connected: that of the leader, or of the follower
// through which this host reaches it. It is "" before the first session.
func (l *Link) Contact() string {
	if route := l.route.Load(); route != nil {
		return cmp.Or(route.Through, route.Addr)
	}
	return ""
}

// sleep waits for up to d, or until a new leader is announced.
func (l *Link) sleep(ctx context.Context, d time.Duration) {
	ctx, cancel := l.watches.until(ctx, "")
	defer cancel(nil)
	_ = clock.Sleep(ctx, jitter(d))
}

// planRoute plans the route to a leader that the controller at address from has announced. If the
// leader is not directly reachable, the route goes through that controller without the usual wait,
// because the controller has just been in contact with the leader.
func (l *Link) planRoute(ctx context.Context, leader wire.Announcement, from string) {
	direct, through := Route{Addr: leader.Addr}, Route{Addr: leader.Addr, Through: from}
	switch {
	case leader.Addr == from:
		l.book.lead(direct, "")
	case l.watches.reaches(leader.Addr):
		l.book.lead(direct, from)
	case l.book.blocked[leader.Addr] != nil:
		l.book.lead(through, from)
	default:
		ctx, cancel := progress.WithTimeout(ctx, directHeadStart+l.spread.period())
		defer cancel()
		if err := l.tryDirect(ctx, leader.Addr); err != nil {
			l.book.failed(direct, true, err)
			l.book.lead(through, from)
			return
		}
		l.book.lead(direct, from)
	}
}

// tryDirect opens a direct connection to a controller, which is kept for the next attempt.
func (l *Link) tryDirect(ctx context.Context, addr string) error {
	to := Route{Addr: addr}
	return l.dials.prepare(ctx, target{Route: to}, l.patience(to), l.dialer(to))
}

// freeHops is the number of consecutive redirects without a pause.
const freeHops = 4

// attemptResult is the result of one attempt.
type attemptResult struct {
	welcomed bool
	deposed  bool          // the leader of the session has reported that it no longer leads
	redirect Route         // to try next
	follower string        // that named redirect
	refused  *wire.Refused // by the controller
	err      error
	// dialFailed: there was no connection.
	dialFailed bool
}

// warnAfterDrops is the number of connections in a row that end without a response before the link warns. A
// restart of a controller causes one or two.
const warnAfterDrops = 5

func (l *Link) logResult(to Route, end attemptResult) {
	responded := end.welcomed || end.refused != nil || errors.Is(end.err, errNoLeader)
	if responded {
		l.drops = 0
	} else if !end.dialFailed && end.redirect == (Route{}) {
		if l.drops++; l.drops == warnAfterDrops {
			l.log.Warn("the controller accepts connections, but does not register this agent; see the controller's log", "controller", to, "err", end.err)
		}
	}
	switch {
	case end.refused != nil:
		l.book.failed(to, false, end.err)
		level := slog.LevelError
		if end.refused.Code == RefusedInUse { // also after each reboot under a job
			level = slog.LevelWarn
		}
		l.log.Log(context.Background(), level, "controller rejected this agent", "controller", to, "code", end.refused.Code, "message", end.refused.Message)
	case end.redirect != (Route{}):
		l.book.lead(end.redirect, end.follower)
		l.log.Debug("redirected", "controller", to, "leader", end.redirect)
	case end.welcomed:
		l.book.failed(to, false, end.err)
		if to.Through != "" { // this follower reports the next leader
			l.book.lead(Route{Addr: to.Through}, "")
		}
		l.log.Warn("control session ended", "controller", to, "err", end.err)
	default:
		// A follower that has no leader may become the next one.
		if !errors.Is(end.err, errNoLeader) {
			l.book.failed(to, end.dialFailed, end.err)
		}
		l.log.Debug("no session", "controller", to, "err", end.err)
	}
}

// attempt connects to one controller and returns when the session has ended.
func (l *Link) attempt(ctx context.Context, to Route) attemptResult {
	conn, err := l.dials.open(ctx, target{Route: to}, l.patience(to), l.dialer(to))
	if err != nil {
		return attemptResult{err: err, dialFailed: true}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // a write to a silent leader may block
	t, err := newTransport(conn, controlProfile, true, l.log)
	if err != nil {
		return attemptResult{err: err}
	}
	defer t.close()
	openCtx, cancel := context.WithTimeout(ctx, dialTimeout)
	stream, err := t.open(openCtx)
	cancel()
	if err != nil {
		return attemptResult{err: fmt.Errorf("open control stream: %w", err)}
	}
	return newLinkSession(l, to, t, &messages{conn: stream}).run(ctx)
}

// Dial opens the connections of a Link (LinkConfig.Dial) with the dialer of an agent.
func Dial(ctx context.Context, d *mux.Dialer, to Route, bulk bool) (net.Conn, error) {
	kind, dial, addr := mux.Agent, d.Dial, to.Addr
	if bulk {
		kind = mux.Bytes
	}
	if to.Through != "" {
		dial, addr = d.DialThrough, to.Through
	}
	conn, err := dial(ctx, addr, kind)
	if err != nil {
		return nil, err // not a nil *mux.Conn
	}
	return conn, nil
}

// DialWatch opens a watch of a Link (LinkConfig.Watch) with the dialer of an agent.
func DialWatch(ctx context.Context, d *mux.Dialer, addr string) (net.Conn, error) {
	conn, err := d.Dial(ctx, addr, mux.Watch)
	if err != nil {
		return nil, err // not a nil *mux.Conn
	}
	return conn, nil
}

// dialer returns a function that opens a control connection over a route.
func (l *Link) dialer(to Route) dialFunc {
	return func(ctx context.Context) (net.Conn, error) { return l.config.Dial(ctx, to, false) }
}

// patience returns how long the link waits for a dial that makes no progress. It waits longer in a
// large cluster, where a slow controller is more likely busy than dead, and trying other routes to
// the leader would only add handshakes.
func (l *Link) patience(to Route) time.Duration {
	timeout := dialTimeout
	if to.Through != "" {
		timeout = throughTimeout
	}
	return min(timeout+l.spread.period(), lateDialTimeout)
}

// hello returns the first message of a session.
func (l *Link) hello() wire.Hello {
	h := l.handler.Hello()
	l.mu.Lock()
	defer l.mu.Unlock()
	h.Protocol, h.Host, h.Instance = wire.AgentProtocol, l.config.Host, l.config.Instance
	h.Term, h.Index = max(h.Term, l.seen.Term), max(h.Index, l.seen.Index)
	return h
}

// Position is the newest state of the cluster that an agent has seen. The host stores it.
type Position struct{ Generation, Term, Index uint64 }

// Advance returns the position after a message of a leader, or false if the leader has an old term.
// The host then ignores the message.
func (p Position) Advance(next Position) (Position, bool) {
	switch {
	case next.Generation > p.Generation: // it numbers its entries from the start
		return next, true
	case next.Generation < p.Generation || next.Term < p.Term:
		return p, false
	}
	next.Index = max(next.Index, p.Index)
	return next, true
}

// errStaleLeader: the controller has a term below the highest that was seen.
var errStaleLeader = errors.New("the controller has an old term")

// observe raises the highest generation, term and index to those of a message, and syncs a new term
// to disk. It returns errStaleLeader for an old term and then changes nothing.
func (l *Link) observe(generation, term, index uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	next, ok := l.seen.Advance(Position{generation, term, index})
	if !ok {
		return fmt.Errorf("%w: generation %d term %d, already seen generation %d term %d", errStaleLeader, generation, term, l.seen.Generation, l.seen.Term)
	}
	if err := l.handler.Seen(next.Generation, next.Term, next.Index); err != nil {
		return fmt.Errorf("store generation %d term %d: %w", generation, term, err)
	}
	l.seen = next
	return nil
}

// jitter returns between half of d and d.
func jitter(d time.Duration) time.Duration {
	return d/2 + rand.N(d/2+1)
}
