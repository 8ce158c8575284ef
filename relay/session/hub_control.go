package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/net/dial"
	"rcd/internal/net/mux"
	"rcd/internal/text/textfmt"
	"rcd/internal/version"
	"rcd/wire"
)

const (
	// admitTimeout limits Backend.Admit: a sweep in progress and two proposals.
	admitTimeout = 10 * time.Second
	// lingerTime is how long a session waits after its last message until the peer closes the
	// connection. Closing first could reset the connection and lose the message.
	lingerTime = time.Second
	// maxWorking limits the pending proposals of one session. The agent repeats what was not
	// processed.
	maxWorking = 64
	// maxVersion limits the version of an agent in a message, in bytes.
	maxVersion = 64
)

// errEpochEnded ends the sessions of a leader whose epoch has ended.
var errEpochEnded = errors.New("this controller is no longer the leader")

// errMoved ends a session through loopback, so that the jobs of other hosts get the new address of this one.
var errMoved = errors.New("the address of this machine has changed")

// controlSession is one agent's control stream on a controller.
type controlSession struct {
	hub    *Hub
	serial uint64
	conn   net.Conn
	hello  wire.Hello
	out    *messages
	log    *slog.Logger
	ctx    context.Context
	cancel context.CancelCauseFunc
	wait   sync.WaitGroup
	nudge  chan struct{} // capacity 1
	jobs   *OrderBook
	// welcomed is closed when the welcome was sent. The agent accepts no order before it.
	welcomed chan struct{}
	// address is where other hosts connect to jobs of this one, or "".
	address string
	remote  string // address from which the agent connects, or ""
	through string // follower that forwards the connection, or ""

	lastList *wire.Directories // used only by lead
	listDue  atomic.Bool       // an outcome was acknowledged since lastList

	lastSerial uint64 // of the last receipt that was sent; used only by lead

	mu             sync.Mutex // guards the fields below
	leading        bool
	role           Role
	working        map[workKey]struct{}
	seq            uint64
	proofRequested time.Time // when a proof was last requested
}

// workKey identifies work that a session does in the background.
type workKey struct {
	kind ActionKind
	jobKey
	device string // of a fault
}

// ServeControl serves one accepted control connection until it ends, and closes it. peerHost is the
// host that the connection was authenticated for, or "" for any host. It returns the reason for the
// end, after all its goroutines have ended.
func (h *Hub) ServeControl(ctx context.Context, conn net.Conn, peerHost string) error {
	defer conn.Close()
	serial, ok := h.begin()
	if !ok {
		return fmt.Errorf("control session of %q: too many sessions (limit %d)", peerHost, maxSessions)
	}
	defer h.end()
	t, err := newTransport(conn, controlProfile, false, h.log)
	if err != nil {
		return err
	}
	defer t.close()
	out, hello, err := readHello(ctx, t)
	undecodable := errors.Is(err, errUndecodable)
	if undecodable {
		hello.Host = peerHost
	} else if err != nil {
		return fmt.Errorf("control session of %q: %w", peerHost, err)
	}
	s := &controlSession{
		hub: h, serial: serial, conn: conn, hello: hello, out: out,
		log:      h.log.With("host", hello.Host, "instance", hello.Instance),
		jobs:     NewOrderBook(hello.Jobs),
		address:  cmp.Or(hello.Address, h.RemoteHost(conn)),
		remote:   h.RemoteHost(conn),
		through:  throughOf(conn),
		nudge:    make(chan struct{}, 1),
		welcomed: make(chan struct{}),
		working:  map[workKey]struct{}{},
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	defer func() {
		s.cancel(context.Canceled)
		t.close()
		s.wait.Wait()
	}()
	s.wait.Add(1)
	go s.read()
	switch {
	case undecodable:
		return s.refuse(&Refusal{refusedHello, fmt.Sprintf("the registration of the agent at %q is invalid (%v); upgrade rcd on the host, and check the output of rcd agent devices there", s.remote, err)})
	case !hostAllowed(peerHost, hello.Host):
		return s.refuse(&Refusal{RefusedHost, fmt.Sprintf("the connection was authenticated for host %q, but the agent reports host %q; configure the same host name for both", peerHost, hello.Host)})
	case hello.Protocol < wire.MinAgentProtocol:
		return s.refuse(&Refusal{RefusedProtocol, fmt.Sprintf("version %s (agent protocol %d) is too old; upgrade the agent to %s or later, which does not stop its jobs",
			textfmt.ShellWord(hello.Version[:min(len(hello.Version), maxVersion)]), hello.Protocol, version.Previous)})
	}
	h.recordContact(s, nil)
	return s.serve()
}

// throughOf returns the follower that forwards the connection of an agent, or "".
func throughOf(conn net.Conn) string {
	from, _ := conn.RemoteAddr().(mux.ForwardedAddr)
	return from.Follower
}

// RemoteHost returns the address from which an agent connects, without the port; "" if it has none. An
// agent that connects through the loopback interface runs on the machine of this controller, so it has
// the address of this controller.
func (h *Hub) RemoteHost(conn net.Conn) string {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	if !net.ParseIP(host).IsLoopback() {
		return host
	}
	for _, c := range h.backend.Controllers() {
		if own, _, err := net.SplitHostPort(c.Addr); err == nil && c.ID == h.self {
			return own
		}
	}
	return host
}

func readHello(ctx context.Context, t *transport) (*messages, wire.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	conn, err := t.accept(ctx)
	if err != nil {
		return nil, wire.Hello{}, fmt.Errorf("accept control stream: %w", err)
	}
	out := &messages{conn: conn}
	msg, err := out.receive(helloTimeout)
	if err != nil {
		return out, wire.Hello{}, fmt.Errorf("read hello: %w", err) // out can still carry a refusal
	}
	if msg.Hello == nil {
		return nil, wire.Hello{}, fmt.Errorf("read hello: got %s", describe(msg))
	}
	return out, *msg.Hello, nil
}

// serve redirects the agent while another controller is the leader, and admits it if this one is.
func (s *controlSession) serve() error {
	var last wire.Redirect
	for first := true; ; first = false {
		role, changed := s.hub.backend.Role()
		if role.Leading && first {
			return s.lead(role)
		}
		// An agent that waited here reconnects, because its hello is out of date.
		if now := s.redirection(role); first || now.Leader != last.Leader || now.Addr != last.Addr {
			if err := s.out.send(wire.AgentMessage{Redirect: &now}); err != nil {
				return err
			}
			last = now
		}
		if role.Leading {
			return s.linger(nil)
		}
		select {
		case <-changed:
		case <-s.ctx.Done():
			return context.Cause(s.ctx)
		}
	}
}

// redirection returns the current leader. It returns none if the leader has not begun its epoch.
func (s *controlSession) redirection(role Role) wire.Redirect {
	r := wire.Redirect{Term: role.Term, Controllers: s.controllers()}
	if role.Leader != s.hub.self || role.Leading && role.Epoch.Err() == nil {
		r.Leader, r.Addr = role.Leader, role.Addr
	}
	if s.misleads(r.Addr) {
		r.Leader, r.Addr = "", ""
	}
	return r
}

// misleads reports whether the address of a controller would lead the agent to its own machine instead.
func (s *controlSession) misleads(address string) bool {
	return dial.IsLoopback(address) && dial.IsRemote(s.conn.RemoteAddr().String())
}

// controllers returns the controllers for the agent. If it cannot use one of the addresses, the result is nil,
// and the agent keeps those that it has.
func (s *controlSession) controllers() []wire.Controller {
	list := s.hub.backend.Controllers()
	if slices.ContainsFunc(list, func(c wire.Controller) bool { return s.misleads(c.Addr) }) {
		return nil
	}
	return list
}

// lead admits the agent and serves it until the epoch or the session ends.
func (s *controlSession) lead(role Role) error {
	stop := context.AfterFunc(role.Epoch, func() { s.wake() })
	defer stop()
	ctx, cancel := context.WithTimeout(s.ctx, admitTimeout)
	defer cancel()
	stopAdmit := context.AfterFunc(role.Epoch, cancel)
	hello := s.hello
	hello.Address = s.remote // a copy of a machine has the configured address of its original
	admission, err := s.hub.backend.Admit(ctx, hello)
	stopAdmit()
	var refusal *Refusal
	switch {
	case role.Epoch.Err() != nil:
		return s.endEpoch(false)
	case errors.As(err, &refusal):
		return s.refuse(refusal)
	case err != nil:
		if s.ctx.Err() == nil {
			s.log.Warn("agent not registered; it tries again", "err", err)
		}
		return fmt.Errorf("admit: %w", err)
	}
	s.mu.Lock()
	s.leading, s.role = true, role
	s.mu.Unlock()
	if !s.hub.attach(s) {
		return errReplaced
	}
	defer s.hub.detach(s)
	s.hub.backend.Attached(s.hello.Host)
	welcome := &wire.Welcome{
		Leader: s.hub.self, ClusterID: admission.ClusterID, Generation: role.Generation, Term: role.Term,
		Index: admission.Index, Controllers: s.controllers(), Facts: admission.Facts, SpreadMS: s.hub.backend.ReconnectSpread().Milliseconds(),
	}
	if err := s.out.send(wire.AgentMessage{Welcome: welcome}); err != nil {
		return err
	}
	close(s.welcomed)
	s.log.Info("agent attached", "term", role.Term, "jobs", len(s.hello.Jobs))
	for {
		if role.Epoch.Err() != nil {
			return s.endEpoch(true)
		}
		if err := s.reconcile(role); err != nil {
			return err
		}
		if err := s.sendDirectories(role); err != nil {
			return err
		}
		if err := s.sendReceipts(); err != nil {
			return err
		}
		select {
		case <-s.nudge:
		case <-s.ctx.Done():
			s.log.Info("agent detached", "cause", context.Cause(s.ctx))
			return context.Cause(s.ctx)
		}
	}
}

// endEpoch sends the new leader to the agent, if it is known, and ends the session.
func (s *controlSession) endEpoch(attached bool) error {
	if attached {
		s.hub.detach(s)
	}
	s.mu.Lock()
	s.leading = false
	s.mu.Unlock()
	role, _ := s.hub.backend.Role()
	now := s.redirection(role)
	if s.out.send(wire.AgentMessage{Redirect: &now}) != nil {
		return errEpochEnded
	}
	return s.linger(errEpochEnded)
}

func (s *controlSession) refuse(r *Refusal) error {
	s.log.Warn("agent rejected", "code", r.Code, "message", r.Message)
	if r.Code != RefusedHost { // that name is not authenticated
		s.hub.backend.Refused(s.hello.Host, *r)
	}
	if s.out.send(wire.AgentMessage{Refused: &wire.Refused{Code: r.Code, Message: r.Message}}) != nil {
		return r
	}
	return s.linger(r)
}

func (s *controlSession) linger(why error) error {
	timer := time.NewTimer(lingerTime)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.ctx.Done():
	}
	return why
}

func (s *controlSession) wake() {
	select {
	case s.nudge <- struct{}{}:
	default:
	}
}

// read processes messages until the stream ends. It never waits for a proposal.
func (s *controlSession) read() {
	defer s.wait.Done()
	for {
		msg, err := s.out.receive(readDeadline)
		if err == nil {
			err = s.handle(msg)
		}
		if err != nil {
			s.cancel(fmt.Errorf("control stream: %w", err))
			return
		}
	}
}

func (s *controlSession) handle(msg wire.AgentMessage) error {
	switch {
	case msg.Heartbeat != nil:
		if s.hub.RemoteHost(s.conn) != s.remote {
			return errMoved
		}
		s.jobs.SetReported(msg.Heartbeat.Jobs)
		s.hub.recordContact(s, msg.Heartbeat)
		s.wake()
		prove := s.proofDue() // before the index, which the proof will contain
		return s.out.send(wire.AgentMessage{HeartbeatAck: &wire.HeartbeatAck{
			Seq: msg.Heartbeat.Seq, Index: s.hub.backend.Index(), Controllers: s.controllers(), Prove: prove, Level: s.hub.backend.FeatureLevel(),
			UptimeMS: s.hub.backend.UptimeMS(), SpreadMS: s.hub.backend.ReconnectSpread().Milliseconds()}})
	case msg.Hello != nil:
		s.proof(*msg.Hello)
	case msg.OrderAck != nil:
		s.orderAcked(msg.OrderAck)
	case msg.Started != nil:
		s.jobs.AddReported(*msg.Started)
		s.hub.noteStart(s.hello.Host, *msg.Started)
		s.started(*msg.Started)
	case msg.Outcome != nil:
		s.jobs.AddReported(wire.ReportedJob{Job: msg.Outcome.Job, Lease: msg.Outcome.Lease, Phase: wire.PhaseEnded})
		s.finish(*msg.Outcome, msg.MasterPort)
	case msg.Facts != nil:
		s.facts(*msg.Facts)
	case msg.Fault != nil:
		s.fault(*msg.Fault)
	case msg.Drain != nil:
		s.drain(*msg.Drain)
	case msg == (wire.AgentMessage{}): // a message of a later version
	default:
		return fmt.Errorf("unexpected %s from an agent", describe(msg))
	}
	return nil
}
