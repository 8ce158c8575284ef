package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"rcd/controller/api"
	"rcd/controller/api/audit"
	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/peer"
	"rcd/controller/bundling"
	"rcd/controller/copying"
	"rcd/controller/idtoken"
	"rcd/controller/webhook"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/clock"
	"rcd/internal/ident"
	"rcd/internal/net/dial"
	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/raftnode"
	"rcd/relay/session"
	"rcd/wire"
)

// Controller is one controller of a cluster. Except for Run and Close, its exported methods
// implement interfaces of other packages. All may be called concurrently.
type Controller struct {
	config   Config
	log      *slog.Logger
	identity *raftnode.Identity
	keyring  *pki.Keyring
	machine  *fsm.Machine
	node     *raftnode.Node
	hub      *session.Hub

	role session.RoleCell
	term atomic.Pointer[term] // the memory of a leader; never nil
	// resigned is when this controller last gave up leadership because the others could not reach it.
	// Only for the duties of the leader.
	resigned   time.Time
	clock      clock.Clock
	clocks     *clocks
	notify     *notifier
	events     *eventlog.Log
	decisions  audit.Decisions
	journal    *api.Journal
	endJournal func() // set with node
	peerClient *peer.Client
	forwarding *forwarding
	gateway    *api.Gateway
	alarms     alarms
	// nonVoters contains what each controller without a vote waits for, as last reported by the
	// leader. Never nil.
	nonVoters atomic.Pointer[map[string]string]
	// unopened is the leader's last peer.ContactAnswer.Unopened.
	unopened atomic.Pointer[map[string][]wire.UnopenedJob]
	webhooks *webhook.Sender
	findings func(context.Context) (api.Findings, error)
	copier   *copying.Copier
	bundles  *bundling.Keeper
	metrics  *measurements
	opened   chan struct{} // closed when node is set

	reads      *api.Reads
	starvation starvation
	elections  elections
	// replayingLeader is the last report of a leader that is replaying its log, or nil.
	replayingLeader atomic.Pointer[wire.RaftPeer]

	contacts hostContacts
	refused  refusedHosts

	ports      *ports
	tokenInURL atomic.Bool  // Config.EventsTokenInURL
	maxLevel   atomic.Int64 // Config.MaxFeatureLevel

	activity atomic.Pointer[map[string]api.ServiceActivity] // the last report of a leader; nil: none yet
	backups  backupState
	absences absences
	// rotating is held by RotateCA, settingCA by SetCA.
	rotating, settingCA sync.Mutex
	nextSecret          string              // guarded by rotating, like nextLinks; of a replacement that has failed
	nextLinks           [][]byte            // see api.SetCA
	removing            *semaphore.Weighted // 1, held by RemoveMember
	access              *auth.Access
	life                lifetime
	leading             leading

	diskWarnings atomic.Pointer[map[string]string] // by user; see reportLowDisks
}

// leading is the epoch of this controller, or nil if it is not the leader.
type leading struct {
	mu   sync.Mutex
	role *session.Role
	last raftnode.Leader // as last reported by Raft
}

// lifetime owns the goroutines of the controller.
type lifetime struct {
	ctx    context.Context
	cancel context.CancelFunc
	failed chan error // the first failure that stops the controller

	mu     sync.Mutex // guards closed, and wait.Add against wait.Wait
	closed bool
	wait   sync.WaitGroup
}

// New starts a controller: it listens, joins or forms its cluster in the background, and serves
// requests. If it fails, it releases all resources.
func New(config Config, deps Deps) (_ *Controller, err error) {
	tokens, err := config.check()
	if err != nil {
		return nil, errors.Join(err, closeListeners(deps))
	}
	if deps.Logger == nil {
		deps.Logger = slog.New(slog.DiscardHandler)
	}
	if deps.Clock == nil {
		deps.Clock = clock.Real()
	}
	log := deps.Logger.With("node", config.NodeID)
	if err := os.MkdirAll(config.DataDir, 0o700); err != nil {
		return nil, errors.Join(fmt.Errorf("create data directory: %w", err), closeListeners(deps))
	}
	identity, err := raftnode.LoadIdentity(config.DataDir, config.NodeID)
	if err != nil {
		return nil, errors.Join(err, closeListeners(deps))
	}
	credentials, err := loadCredentials(config)
	if err != nil {
		return nil, errors.Join(err, closeListeners(deps))
	}
	config = config.withCredentials(credentials)
	if credentials.created && identity.Self().ClusterID != "" {
		log.Error("the secret of the cluster was missing, so this controller has created a new one, which existing hosts, logins and controllers do not trust; "+
			"to undo that, stop it, delete this file, and restore the earlier one or set RCD_CLUSTER_KEY", "file", filepath.Join(config.DataDir, credentialsFile))
	}
	if config.hasStaleKey(credentials.Secret) {
		log.Warn("cluster_key (RCD_CLUSTER_KEY) is ignored and cannot add a controller, because the cluster has another secret; to set a key, run rc ca rotate --key-file FILE")
	}
	if err := credentials.checkCluster(identity, config.DataDir); err != nil {
		return nil, errors.Join(err, closeListeners(deps))
	}
	named := config // the certificate is issued while config changes below
	keyring, err := credentials.keyring(config.NodeID, func() []string { return machineNames(&named) })
	if err != nil {
		return nil, errors.Join(err, closeListeners(deps))
	}
	c := &Controller{
		config: config, log: log, identity: identity, keyring: keyring,
		machine: fsm.New(deps.Table), opened: make(chan struct{}),
		clock: deps.Clock, metrics: newMeasurements(), clocks: &clocks{self: config.NodeID, peers: map[string]clockReport{}},
		notify: &notifier{jobs: map[uint64]map[chan struct{}]*output{}}, events: api.NewEventLog(), removing: semaphore.NewWeighted(1),
	}
	c.reads = api.NewReads()
	c.term.Store(newTerm(time.Now()))
	c.nonVoters.Store(&map[string]string{})
	c.copier = copying.New(parts{c}, copying.Config{
		NodeID: config.NodeID, DataDir: config.DataDir, Limit: config.OutputCopies, PerJob: deps.CopyBytes, Disk: deps.Disk, Logger: log,
	})
	c.bundles = bundling.New(parts{c}, bundling.Config{
		NodeID: config.NodeID, DataDir: config.DataDir, Limit: config.bundleSpace(), Disk: deps.Disk, Logger: log,
	})
	c.journal = c.newJournal(deps.Disk)
	c.machine.OnDecode(c.decoded)
	c.webhooks = webhook.New(log, deps.WebhookPause)
	c.webhooks.Configure(config.webhookReceiver())
	c.tokenInURL.Store(config.EventsTokenInURL)
	c.maxLevel.Store(int64(config.MaxFeatureLevel))
	c.backups.writing, c.backups.check = semaphore.NewWeighted(1), make(chan struct{}, 1)
	c.loadLastBackup()
	if err := checkLevel(identity, c.machine.Knows()); err != nil {
		return nil, errors.Join(err, closeListeners(deps))
	}
	c.life.ctx, c.life.cancel = context.WithCancel(context.Background())
	c.life.failed = make(chan error, 1)
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	limits := connectionLimits()
	c.access = auth.NewAccess(tokens, c.machine.View, log)
	c.spawn(func() { c.access.Run(c.life.ctx) })
	c.ports, err = openPorts(config, deps, mux.Config{
		Keyring: keyring, Agent: c.checkAgent, AgentRefused: c.agentRefused,
		Self: identity.Self, ForAgents: c.identityForAgents, Check: identity.Check, Logger: log, Limiter: mux.NewLimiter(limits),
		Version: config.Version,
	})
	if err != nil {
		return nil, err
	}
	configured := config.Advertise
	config = config.withAddress(c.ports.streams.Addr())
	c.hub = session.NewHub(config.NodeID, agents{c}, log)
	dialer := &mux.Dialer{Self: identity.Self, TLS: keyring.Client(), DialContext: deps.DialContext, Check: identity.Check}
	if dialer.DialContext == nil {
		dialer.DialContext = new(dial.Dialer).DialContext
	}
	c.forwarding = newForwarding(dialer, limits)
	c.peerClient = peer.NewClient(func(ctx context.Context, nodeID string) (net.Conn, error) {
		return dialer.Dial(ctx, c.node.Address(nodeID), mux.Forward)
	})
	var table raftnode.StateMachine = replica{c}
	if deps.Replica != nil {
		table = deps.Replica(table)
	}
	c.node, err = raftnode.Open(raftnode.Config{
		NodeID: config.NodeID, Dir: config.DataDir, BootstrapExpect: config.BootstrapExpect, Join: config.Join,
		JoinCluster: config.JoinCluster, Address: config.Advertise, Build: config.Version, Rack: config.Rack, Multiplier: config.RaftMultiplier,
		TieBreaker: config.TieBreaker,
	}, raftnode.Deps{
		Identity: identity, Streams: c.ports.streams, Dialer: dialer,
		StateMachine: table, EpochBegin: c.epochBegin, Clock: deps.Clock, OnApply: c.applied, OnLeader: c.leaderChanged, Logger: deps.Logger,
		BeforeWrite: deps.BeforeRaftWrite,
	})
	if err != nil {
		return nil, err
	}
	close(c.opened)
	c.endJournal = c.startJournal()
	c.findings = api.NewFinder(api.Config{NodeID: config.NodeID, Access: c.access, Logger: log, OwnMachine: ownMachine()}, c.backend())
	c.node.Lead(c.lead)
	if config.Advertise != configured {
		c.spawn(func() { c.followAddress(c.life.ctx, config.Advertise) })
	}
	c.serve(api.Config{
		NodeID: config.NodeID, Instance: ident.New(), Version: config.Version, Access: c.access, Logger: log, EventsTokenInURL: c.tokenInURL.Load,
		Streams: new(api.Streams), MaxConnections: limits.Open, TieBreaker: c.node.TieBreaker, Addresses: c.node.Addresses,
		Journal: c.journal, OwnMachine: ownMachine(), Issuers: new(idtoken.Verifier), Reads: c.reads,
	})
	c.spawn(func() {
		api.RecordTokenUse(c.life.ctx, api.Config{NodeID: config.NodeID, Access: c.access, Logger: log}, c.backend())
	})
	if deps.Listener == nil { // otherwise there is no socket, see openPorts
		c.spawn(func() { c.keepAdminKey(c.life.ctx) })
	}
	log.Info("controller started", "listen", config.Listen, "version", config.Version)
	return c, nil
}

func closeListeners(deps Deps) error {
	var errs []error
	for _, l := range []net.Listener{deps.Listener, deps.PlainListener} {
		if l == nil {
			continue
		}
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// serve starts the goroutines that run until the controller closes.
func (c *Controller) serve(config api.Config) {
	c.gateway = c.serveCalls(config)
	forward := c.identity.Members(c.ports.streams.Channel(mux.Forward))
	internal := c.bundles.Handler(api.NewInternal(config, c.backend(), c))
	c.spawn(func() { c.fail(api.Serve(c.life.ctx, forward, internal, c.log)) })
	config.Gateway = c.gateway
	c.serveClients(config)
	control, bulk := c.ports.streams.Channel(mux.Agent), c.ports.streams.Channel(mux.Bytes)
	c.spawn(func() { c.acceptAgents(control, c.hub.ServeControl) })
	c.spawn(func() { c.acceptAgents(bulk, c.hub.ServeBytes) })
	c.serveForwarded()
	c.serveWatches(config.MaxConnections)
	c.spawn(func() { c.reportContacts(c.life.ctx) })
	c.spawn(func() { c.starvation.watch(c.life.ctx) })
	c.spawn(func() { c.announce(c.life.ctx) })
	c.spawn(func() { c.logHalt(c.life.ctx) })
	c.spawn(func() { c.copier.Run(c.life.ctx) })
	c.spawn(func() { c.bundles.Run(c.life.ctx) })
	c.spawn(func() { c.runBackups(c.life.ctx) })
}

// logHalt logs repeatedly that this controller has halted, until ctx ends. The process keeps
// running, so that operators find the reason.
func (c *Controller) logHalt(ctx context.Context) {
	var why error
	select {
	case why = <-c.node.Halted():
	case <-ctx.Done():
		return
	}
	tick := time.NewTicker(alarmEvery)
	defer tick.Stop()
	for {
		c.log.Error("this controller has halted and serves only rc raft status", "err", why)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Run serves until ctx ends. It then waits a few seconds for open requests for services, transfers
// leadership and closes. If the controller fails, for example because a listener fails, Run returns
// the reason. A controller that has halted keeps running to report the reason.
func (c *Controller) Run(ctx context.Context) error {
	var failed error
	select {
	case <-ctx.Done():
		c.gateway.Finish()
		c.recordLastUptime(ctx)
	case failed = <-c.life.failed:
	}
	return errors.Join(failed, c.Close())
}

// Close stops the controller and waits for its goroutines. Agents and clients switch to another
// controller, and jobs continue.
func (c *Controller) Close() error {
	c.life.mu.Lock()
	if c.life.closed {
		c.life.mu.Unlock()
		c.life.wait.Wait()
		return nil
	}
	c.life.closed = true
	c.life.mu.Unlock()
	var errs []error
	if c.node != nil {
		c.endJournal()
		errs = append(errs, c.node.Close())
	}
	c.life.cancel()
	if c.ports != nil {
		errs = append(errs, c.ports.close())
	}
	if c.peerClient != nil {
		c.peerClient.Close()
	}
	c.life.wait.Wait()
	return errors.Join(errs...)
}

// spawn runs f in a goroutine that Close waits for. It returns false if the controller is already
// closed.
func (c *Controller) spawn(f func()) bool {
	c.life.mu.Lock()
	defer c.life.mu.Unlock()
	if c.life.closed {
		return false
	}
	c.life.wait.Go(f)
	return true
}

// fail makes Run return err, unless the controller is already closing.
func (c *Controller) fail(err error) {
	if err == nil || c.life.ctx.Err() != nil {
		return
	}
	select {
	case c.life.failed <- err:
	default:
	}
}

// acceptAgents serves each connection of an agent until it ends.
func (c *Controller) acceptAgents(l net.Listener, serve func(ctx context.Context, conn net.Conn, peerHost string) error) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return // the listener is closed
		}
		peer := conn.(*mux.Conn).Peer()
		if !c.spawn(func() {
			// The token may have been revoked since the connection was accepted.
			who, ok := c.access.Identify(conn.(*mux.Conn).Token())
			if !ok {
				conn.Close()
				return
			}
			defer c.access.Watch(who, func() { conn.Close() })()
			if err := serve(c.life.ctx, conn, peer.NodeID); err != nil {
				c.log.Debug("agent session ended", "host", peer.NodeID, "err", err)
			}
		}) {
			conn.Close()
		}
	}
}

// replica implements raftnode.StateMachine with the lease table.
type replica struct{ c *Controller }

func (r replica) Apply(index, term uint64, data []byte) ([]command.Result, []command.Event, error) {
	began := time.Now()
	results, events, err := r.c.machine.Apply(index, term, data)
	r.c.metrics.apply.Observe(time.Since(began))
	if err == nil {
		r.c.decisions.Applied(index, results)
	}
	return results, events, err
}

func (r replica) Snapshot() (raftnode.Snapshot, error) {
	return r.c.machine.Snapshot(), nil
}

func (r replica) Index() uint64 { return r.c.machine.Index() }

// Restore replaces the lease table. There are no events for the changes.
func (r replica) Restore(from io.Reader) error {
	err := r.c.machine.Restore(from)
	if errors.Is(err, fsm.ErrFeatureLevel) {
		return fmt.Errorf("%w: %w; start the build that the other controllers run", raftnode.ErrHalted, err)
	}
	if err != nil {
		return err
	}
	view := r.c.machine.View()
	r.c.contacts.observeEntry(time.UnixMilli(view.NowMS()))
	r.c.events.Restored(view)
	r.c.decisions.Restored(view.Index())
	r.c.webhooks.Changed()
	r.c.copier.Restored()
	r.c.bundles.Restored()
	r.c.noteLevel()
	r.c.notify.all()
	r.c.hub.NudgeAll()
	return nil
}

// applied is called for each entry by the goroutine of the state machine, and must not block.
func (c *Controller) applied(_, _ uint64, events []command.Event) {
	view := c.machine.View()
	c.contacts.observeEntry(time.UnixMilli(view.NowMS()))
	c.events.Applied(view, events)
	c.journal.Applied()
	if view.SendsWebhooks() {
		c.webhooks.Changed()
	}
	c.copier.Applied(events)
	c.bundles.Applied(events)
	c.notify.events(events)
	if c.Leader().Self { // only the leader, to avoid duplicates
		c.logDevices(events)
		c.metrics.count(view, events)
	}
	for _, e := range events {
		switch e.Kind {
		case command.EventJobPlaced, command.EventKillRequested, command.EventJobEnded, command.EventJobRequeued, command.EventLeaseEnded,
			command.EventJobExtended, command.EventFilesReady, command.EventResults:
			if e.Host != "" {
				c.hub.Nudge(e.Host)
			}
			if e.Host != "" && (e.Kind == command.EventJobEnded || e.Kind == command.EventJobRequeued) {
				c.nudgeWaiting(view, e.Job)
			}
		case command.EventJobStarted:
			c.nudgeWaiting(view, e.Job)
		case command.EventDeviceState:
			if e.Reason != "" {
				c.term.Load().quarantines.record(e.Host, e.Index)
			}
		case command.EventCheckpoint:
			c.checkAgreement()
		case command.EventDiverged:
			if c.Leader().Self && e.Reason != c.config.NodeID {
				c.log.Error("the lease table of a controller differs from the majority; it halts and can only return with an empty data directory", "controller", e.Reason, "index", e.Index)
			}
		case command.EventNoMajority:
			c.reportNoMajority(e.Index)
		case command.EventFeature:
			c.noteLevel()
		case command.EventGeneration:
			c.restartEpoch()
			c.checkBackups()
		case command.EventInvariant:
			c.log.Error("an entry broke an invariant and was undone; report this bug with the output of rc raft log", "index", e.Index, "invariant", e.Reason)
		}
	}
}

// nudgeWaiting makes the hosts start the jobs that may have waited for this one to start or fail: the
// other ranks of its job, or the members of its array that need the digest of its image.
func (c *Controller) nudgeWaiting(view *fsm.View, number uint64) {
	first := view.Job(number)
	if first == nil || first.Array == 0 || first.Rank != 0 {
		return
	}
	if first.Hosts > 1 || first.Image != "" {
		for _, j := range view.AssignedMembers(first.Array) {
			c.hub.Nudge(j.Host)
		}
	}
}
