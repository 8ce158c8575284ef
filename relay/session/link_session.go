package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

// linkSession is one control session of an agent. Only the goroutine of run uses its fields, unless
// noted otherwise.
type linkSession struct {
	link *Link
	to   Route
	t    *transport
	out  *messages // safe for concurrent use

	welcomed   bool
	welcome    wire.Welcome
	beat       uint64
	started    map[jobKey]bool // jobs reported as started in this session
	outcomes   map[jobKey]time.Time
	leaderWait *time.Timer // runs while the follower has no usable leader
	other      Route       // to the leader that it names, after another route has just failed
	direct     *time.Timer // runs while the session is through a follower
	// directReady is closed once an unused direct connection to the leader is available. It is nil
	// unless the session is waiting to switch to the route in other, or runs through a follower.
	directReady <-chan struct{}
	leader      string // address for directReady
	tasks       chan task
	facts       FactBook
	faults      map[model.Fault]faultState
	drain       *drainCall // the drain request that awaits a response, or nil

	ready    []model.ServiceReport // in the last heartbeat after the welcome
	reported []wire.ReportedJob    // in the last heartbeat

	storage *wire.StorageReport // the last one sent
}

func newLinkSession(l *Link, to Route, t *transport, out *messages) *linkSession {
	push, direct := time.NewTimer(pushWait), time.NewTimer(directInterval)
	push.Stop()
	direct.Stop()
	return &linkSession{link: l, to: to, t: t, out: out, leaderWait: push, direct: direct,
		started: map[jobKey]bool{}, outcomes: map[jobKey]time.Time{}, faults: map[model.Fault]faultState{}, tasks: make(chan task, maxOrders)}
}

// task is an order, or a request for a hello with a proof. Tasks run in the order of their arrival:
// a host may prove that no process is left only after it has executed or rejected all earlier
// orders.
type task struct {
	order wire.Order
	prove bool
	at    time.Time // arrival
	index uint64    // of the leader's table when it requested the proof
}

// Reasons for which the agent ends a session.
var (
	errNoLeader      = errors.New("the follower has no leader")
	errNoWelcome     = errors.New("neither welcome nor redirect in time")
	errTooManyOrders = errors.New("too many pending orders")
)

// run sends the hello and serves the session until it or ctx ends. It returns after all its
// goroutines.
func (s *linkSession) run(ctx context.Context) (end attemptResult) {
	ctx, cancel := context.WithCancel(ctx)
	incoming, failed, tried := make(chan wire.AgentMessage), make(chan error, 2), make(chan error, 1)
	var wait sync.WaitGroup
	wait.Add(2)
	go func() { defer wait.Done(); s.read(ctx, incoming, failed) }()
	go func() { defer wait.Done(); s.runTasks(ctx, failed) }()
	defer func() {
		end.welcomed = s.welcomed
		s.leaderWait.Stop()
		s.direct.Stop()
		cancel()
		s.t.close()
		wait.Wait()
		if s.drain != nil {
			close(s.drain.ack)
		}
	}()

	hello := s.link.hello()
	if err := s.out.send(wire.AgentMessage{Hello: &hello}); err != nil {
		return attemptResult{err: err}
	}
	beat := time.NewTicker(HeartbeatEvery)
	defer beat.Stop()
	again := time.NewTicker(resendInterval)
	defer again.Stop()
	late := time.NewTimer(welcomeTimeout)
	defer late.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return attemptResult{err: ctx.Err()}
		case err = <-failed:
		case msg := <-incoming:
			var over *attemptResult
			if over, err = s.handle(msg); over != nil {
				return *over
			}
			if s.welcomed {
				late.Stop()
			}
		case <-beat.C:
			err = s.heartbeat()
		case <-again.C:
			err = errors.Join(s.report(true), s.sendDrain())
		case call := <-s.drains():
			s.drain = &call
			err = s.sendDrain()
		case <-s.link.handler.Changed():
			err = s.report(false)
		case <-s.leaderWait.C:
			if s.other != (Route{}) {
				return s.redirected(s.other)
			}
			err = errNoLeader
		case <-s.direct.C:
			wait.Go(func() { tried <- s.link.tryDirect(ctx, s.to.Addr) })
		case <-tried:
			s.direct.Reset(jitter(directInterval))
		case <-s.directReady:
			if s.welcomed {
				s.link.log.Info("the leader accepts direct connections again", "leader", s.leader)
			}
			return s.redirected(Route{Addr: s.leader})
		case <-late.C:
			err = errNoWelcome
		}
		if err != nil {
			return attemptResult{err: err}
		}
	}
}

func (s *linkSession) read(ctx context.Context, incoming chan<- wire.AgentMessage, failed chan<- error) {
	for {
		msg, err := s.out.receive(readDeadline)
		if err != nil {
			failed <- fmt.Errorf("control stream: %w", err)
			return
		}
		select {
		case incoming <- msg:
		case <-ctx.Done():
			return
		}
	}
}

// runTasks runs the tasks in order, in a separate goroutine from the heartbeat, because orders wait
// for the disk and a proof checks all processes.
func (s *linkSession) runTasks(ctx context.Context, failed chan<- error) {
	for {
		select {
		case d := <-s.tasks:
			if err := s.out.send(s.runTask(ctx, d)); err != nil {
				failed <- err
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// StartTooLate reports whether an order to start a job has waited on the host for so long that the
// leader repeats it if necessary. Meanwhile the lease may have ended without a sign of the job, and
// another job may have the device.
func StartTooLate(o wire.Order, waited time.Duration) bool {
	return o.Kind == wire.OrderStart && waited >= resendAfter
}

func (s *linkSession) runTask(ctx context.Context, d task) wire.AgentMessage {
	if d.prove {
		hello := s.link.hello()
		hello.Index = d.index // the proof does not cover later changes
		return wire.AgentMessage{Hello: &hello}
	}
	if StartTooLate(d.order, time.Since(d.at)) {
		return wire.AgentMessage{OrderAck: &wire.OrderAck{Seq: d.order.Seq, Code: wire.OrderFailed,
			Message: "the order waited for too long; the leader repeats it if necessary"}}
	}
	if d.order.RanMS != 0 {
		d.order.RanMS += time.Since(d.at).Milliseconds()
	}
	ack := s.link.handler.Order(ctx, d.order)
	ack.Seq = d.order.Seq
	return wire.AgentMessage{OrderAck: &ack}
}

// handle processes one message. A non-nil result ends the session.
func (s *linkSession) handle(msg wire.AgentMessage) (*attemptResult, error) {
	switch {
	case msg.Welcome != nil:
		return nil, s.handleWelcome(*msg.Welcome)
	case msg.Redirect != nil:
		end := s.handleRedirect(*msg.Redirect)
		if end != nil {
			end.deposed = s.welcomed
		}
		return end, nil
	case msg.Refused != nil:
		return &attemptResult{refused: msg.Refused}, nil
	case msg.HeartbeatAck != nil:
		s.controllers(msg.HeartbeatAck.Controllers)
		if msg.HeartbeatAck.Prove {
			select {
			case s.tasks <- task{prove: true, at: time.Now(), index: msg.HeartbeatAck.Index}:
			default: // the leader requests it again
			}
		}
		if s.welcomed {
			s.link.spread.set(msg.HeartbeatAck.SpreadMS)
			s.link.handler.SetFeatureLevel(msg.HeartbeatAck.Level)
			s.link.handler.SetUptime(msg.HeartbeatAck.UptimeMS)
			return nil, s.link.observe(s.welcome.Generation, s.welcome.Term, msg.HeartbeatAck.Index)
		}
	case msg.Order != nil:
		return nil, s.handleOrder(*msg.Order)
	case msg.OutcomeAck != nil:
		delete(s.outcomes, jobKey{msg.OutcomeAck.Job, msg.OutcomeAck.Lease})
		s.link.handler.Acked(*msg.OutcomeAck)
	case msg.Directories != nil:
		return nil, s.handleDirectories(*msg.Directories)
	case msg.Receipts != nil:
		if s.welcomed {
			s.link.handler.Receipts(msg.Receipts.List)
		}
	case msg.FaultAck != nil:
		if key := msg.FaultAck.Fault; msg.FaultAck.Code != "" {
			s.faults[key] = faultState{acked: true}
		} else {
			delete(s.faults, key) // the same text later is a new fault
		}
		s.link.handler.FaultAcked(*msg.FaultAck)
	case msg.DrainAck != nil:
		s.drainAcked(*msg.DrainAck)
	case msg.FactsAck != nil:
		return nil, s.factsAcked(*msg.FactsAck)
	case msg == (wire.AgentMessage{}): // a message of a later version
	default:
		return nil, fmt.Errorf("unexpected %s from a controller", describe(msg))
	}
	return nil, nil
}

func (s *linkSession) handleWelcome(w wire.Welcome) error {
	if err := s.link.observe(w.Generation, w.Term, w.Index); err != nil {
		return err
	}
	s.welcomed, s.welcome = true, w
	s.link.spread.set(w.SpreadMS)
	s.leaderWait.Stop()
	s.directReady = nil
	if s.to.Through != "" {
		s.to.Addr = addressOf(w, s.to.Addr) // the follower connects to the leader that it knows
		wait := firstDirect
		if s.link.book.blocked[s.to.Addr] != nil {
			wait = directInterval
		}
		s.direct.Reset(jitter(wait + s.link.spread.period()))
		s.preferDirect(s.to.Addr)
	}
	why := s.link.book.welcomed(s.to)
	s.link.watches.welcomed(wire.Announcement{Generation: w.Generation, Term: w.Term, Leader: w.Leader, Addr: addressOf(w, s.to.Addr)})
	s.controllers(w.Controllers)
	s.link.route.Store(new(s.to))
	s.link.handler.Welcomed(w)
	s.facts.Start(s.link.handler.Facts(), w.Facts)
	s.link.log.Info("attached", "leader", w.Leader, "controller", s.to, "term", w.Term)
	if s.to.Through != "" {
		s.link.log.Warn("this host cannot connect to the leader and uses another controller to reach it; check the network and firewalls between this host and the leader",
			"leader", w.Leader, "address", s.to.Addr, "through", s.to.Through, "err", why)
	}
	return s.report(true)
}

// handleRedirect ends the session to connect to the leader, or stays connected to a follower that
// has no usable leader.
func (s *linkSession) handleRedirect(r wire.Redirect) *attemptResult {
	s.controllers(r.Controllers)
	s.other, s.directReady = Route{}, nil
	if r.Addr != "" {
		first, other, failed := s.link.book.toLeader(r.Addr, cmp.Or(s.to.Through, s.to.Addr))
		if !failed {
			end := s.redirected(first)
			return &end
		}
		s.other = other
		s.preferDirect(r.Addr)
	}
	if s.welcomed {
		// The leader has lost leadership. Other controllers know its successor sooner.
		return &attemptResult{err: errNoLeader}
	}
	s.leaderWait.Reset(pushWait)
	return nil
}

// preferDirect makes the session end as soon as a direct dial to the leader succeeds, however late.
func (s *linkSession) preferDirect(leader string) {
	s.leader, s.directReady = leader, s.link.dials.ready(target{Route: Route{Addr: leader}})
}

// redirected ends the session to continue on a route to the leader.
func (s *linkSession) redirected(to Route) attemptResult {
	return attemptResult{redirect: to, follower: cmp.Or(s.to.Through, s.to.Addr)}
}

// addressOf returns the address of the leader in a welcome, or other if it is unknown.
func addressOf(w wire.Welcome, other string) string {
	for _, c := range w.Controllers {
		if c.ID == w.Leader && c.Addr != "" {
			return c.Addr
		}
	}
	return other
}

// handleOrder checks the term of an order and queues it.
func (s *linkSession) handleOrder(o wire.Order) error {
	if !s.welcomed {
		return errors.New("received an order before the welcome")
	}
	err := s.link.observe(o.Generation, o.Term, o.Index)
	switch {
	case errors.Is(err, errStaleLeader):
		s.link.log.Warn("rejected an order of an old term", "err", err)
		return s.out.send(wire.AgentMessage{OrderAck: &wire.OrderAck{Seq: o.Seq, Code: wire.OrderStaleTerm,
			Message: "this agent has received orders of a newer leader"}})
	case err != nil:
		return err
	}
	s.welcome.Generation, s.welcome.Term = o.Generation, o.Term
	if o.Kind == wire.OrderServices {
		s.link.services.dial(s.link, s.to, o.Term)
		return s.out.send(wire.AgentMessage{OrderAck: &wire.OrderAck{Seq: o.Seq}})
	}
	if o.Kind == wire.OrderBytes {
		s.link.bulk.dial(s.link, s.to, o.Term)
		return s.out.send(wire.AgentMessage{OrderAck: &wire.OrderAck{Seq: o.Seq}})
	}
	select {
	case s.tasks <- task{order: o, at: time.Now()}:
		return nil
	default:
		return errTooManyOrders
	}
}

func (s *linkSession) controllers(list []wire.Controller) {
	if s.link.book.update(list) {
		s.link.handler.Controllers(list)
	}
	if s.welcomed {
		s.link.watches.update(s.link.book.known)
	}
}

func (s *linkSession) heartbeat() error {
	s.beat++
	h := s.link.handler
	beat := wire.Heartbeat{
		Seq: s.beat, Jobs: h.Jobs(), WallMS: clock.Real().Now().UnixMilli(), Idle: h.Idle(), LowDisk: h.LowDisk(),
		Loads: h.GPULoads(), Outputs: h.OutputLengths(), Unready: h.Unready(), Services: h.Services(), Unopened: h.Unopened(),
	}
	if s.welcomed {
		s.ready = beat.Services
		if report := h.Storage(); report != s.storage {
			beat.Storage, s.storage = report, report
		}
	}
	s.reported = beat.Jobs
	return s.out.send(wire.AgentMessage{Heartbeat: &beat})
}

// report sends started jobs, outcomes, faults and facts that were not sent in this session; with
// all, it also repeats unacknowledged ones. Before the welcome it does nothing, because only a
// leader processes them.
func (s *linkSession) report(all bool) error {
	if !s.welcomed {
		return nil
	}
	outcomes := s.link.handler.Outcomes() // first, so that their jobs have their ports
	jobs := s.link.handler.Jobs()
	started, ports := make(map[jobKey]bool, len(jobs)), make(map[jobKey]uint32, len(jobs))
	for _, j := range jobs {
		k := jobKey{j.Job, j.Lease}
		if ports[k] = j.MasterPort; j.Phase != wire.PhaseRunning {
			continue
		}
		if started[k] = true; s.started[k] {
			continue
		}
		if err := s.out.send(wire.AgentMessage{Started: &j}); err != nil {
			return err
		}
	}
	s.started = started
	if err := s.reportRanks(jobs); err != nil { // before the outcomes, see awaitWarning
		return err
	}
	now := time.Now()
	held := s.link.handler.Facts() // after the outcomes, so that it has what their checks have found
	if s.facts.lacksFull(held) {
		outcomes = nil // the entry of an outcome would give the full GPU to the next job
	}
	sent := map[jobKey]time.Time{}
	for _, o := range outcomes {
		k := jobKey{o.Job, o.Lease}
		at, known := s.outcomes[k]
		if known && (!all || now.Sub(at) < resendInterval/2) {
			sent[k] = at
			continue
		}
		if err := s.out.send(wire.AgentMessage{Outcome: &o, MasterPort: ports[k]}); err != nil {
			return err
		}
		sent[k] = now
	}
	s.outcomes = sent
	if err := s.reportReady(); err != nil {
		return err
	}
	if err := s.sendFaults(now); err != nil {
		return err
	}
	return s.sendFacts(held)
}

// reportReady sends a heartbeat at once if a service has become ready for requests since the last
// heartbeat.
func (s *linkSession) reportReady() error {
	for _, now := range s.link.handler.Services() {
		if !slices.ContainsFunc(s.ready, func(sent model.ServiceReport) bool { return sent.JobRef == now.JobRef }) {
			return s.heartbeat()
		}
	}
	return nil
}
