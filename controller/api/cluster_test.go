package api

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/controller/api/audit"
	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/peer"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/raftnode"
	"rcd/raftnode/inspect"
	"rcd/relay"
	"rcd/wire"
)

const (
	clientToken   = "tok-client"
	workerToken   = "tok-worker"
	viewerToken   = "tok-viewer"
	adminToken    = "tok-admin"
	otherToken    = "tok-other" // of another client
	clusterSecret = "secret-of-the-cluster"
	testTokens    = clientToken + ":client," + otherToken + ":client," + workerToken + ":worker," + viewerToken + ":viewer," + adminToken + ":admin"
)

// cluster is a lease table that several controllers share, each with its own API, and a simulated
// host whose jobs end on request. The test selects the leader instead of Raft.
type cluster struct {
	t       *testing.T
	machine *fsm.Machine
	nodes   map[string]*node

	mu      sync.Mutex // guards the fields below, and Apply
	term    uint64
	index   uint64
	now     time.Time
	leader  string
	changed chan struct{}
	outputs map[uint64]*spool
	entries []inspect.Entry // all applied entries

	proposals atomic.Int64
	shelf     shelf
	protocol  uint32 // of the agent, for register
	pageHost  atomic.Pointer[pageHost]
}

// node is one controller with two in-memory listeners. The hooks change the responses of its
// backend.
type node struct {
	config *Config

	id      string
	cluster *cluster
	api     *pipeListener // for clients
	forward *pipeListener // for other controllers
	peers   *peer.Client

	reachable int // voters, for RemoveMember

	// propose, if set, is called first; handled reports whether its result is returned.
	propose     atomic.Pointer[func(context.Context) (err error, handled bool)]
	after       atomic.Pointer[func() error] // called after the command was applied
	read        atomic.Pointer[func() error]
	storage     atomic.Pointer[map[string]*wire.StorageReport]
	detached    atomic.Bool
	tieBreaker  atomic.Bool
	panics      atomic.Bool             // on every call
	beats       atomic.Pointer[uint64]  // the hold with the last heartbeat
	seen        *atomic.Pointer[[]byte] // the last proposed command
	log         LogPage
	waiting     string // the reason if it is not in a cluster yet
	unreachable string // the controller that it reports as such
	diskFull    bool   // it rejects commands as a leader with a full disk
	heldLevel   uint32 // unless 0, it rejects commands of a higher feature level as the leader
	status      *wire.RaftStatus
	peer        *wire.RaftPeer
	halted      atomic.Pointer[string]
	contacts    map[string]time.Duration // for stale reads
	contactsAge time.Duration
	through     map[string]string // ReadInfo.Through
	refusals    map[string]HostRefusal
	unopened    map[string][]wire.UnopenedJob
	activity    map[string]ServiceActivity
	events      *eventlog.Log
	decisions   audit.Decisions
	journal     *Journal
	behind      uint64 // committed entries that are not applied here
	disk        error  // of CheckDisk
	// tokenInURL is Config.EventsTokenInURL.
	tokenInURL atomic.Bool

	fetchedOrder atomic.Pointer[wire.FetchedOrder] // the last one that a host received
	resultsInUse atomic.Bool                       // the host refuses to delete results
}

func newCluster(t *testing.T, ids ...string) *cluster {
	t.Helper()
	c := &cluster{
		t:       t,
		machine: fsm.New(fsm.Options{PanicOnInvariant: true}),
		nodes:   map[string]*node{},
		now:     time.Date(2026, 3, 1, 12, 0, 0, 250e6, time.UTC),
		changed: make(chan struct{}),
		outputs: map[uint64]*spool{},
	}
	tokens, err := auth.ParseTokens(testTokens)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serve := func(l net.Listener, h http.Handler) {
		serving.Add(1)
		go func() {
			defer serving.Done()
			if err := Serve(ctx, l, h, slog.New(slog.DiscardHandler)); err != nil {
				t.Error(err)
			}
		}()
	}
	c.machine.OnDecode(func(entry command.Entry, commands []command.Command) {
		for _, n := range c.nodes {
			n.journal.Decoded(entry, commands)
		}
	})
	for _, id := range ids {
		n := &node{id: id, cluster: c, api: newPipeListener(id), forward: newPipeListener(id), events: NewEventLog(), reachable: 3}
		n.peers = peer.NewClient(func(ctx context.Context, to string) (net.Conn, error) {
			return c.nodes[to].forward.dial(ctx)
		})
		c.nodes[id] = n
		config := Config{NodeID: id, Instance: "instance-of-" + id, Version: "version-of-" + id, Access: auth.NewAccess(tokens, c.machine.View, slog.New(slog.DiscardHandler)), Logger: slog.New(slog.DiscardHandler), Streams: new(Streams)}
		config.OwnMachine = func(a *model.Agent) bool { return a.Host == id }
		config.Issuers = plainIssuers{}
		config.Reads = newReads(1)
		n.config = &config
		n.journal = n.newJournal()
		config.Journal = n.journal
		serving.Go(func() { config.Access.Run(ctx) })
		config.TieBreaker = n.tieBreaker.Load
		withURL := config
		withURL.EventsTokenInURL = func() bool { return true }
		plain, inURL := observed(t, New(config, n)), observed(t, New(withURL, n))
		serve(n.api, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if n.tokenInURL.Load() {
				inURL.ServeHTTP(w, r)
				return
			}
			plain.ServeHTTP(w, r)
		}))
		serve(n.forward, NewInternal(config, n, n))
	}
	t.Cleanup(func() {
		cancel()
		for _, n := range c.nodes {
			n.peers.Close()
		}
		serving.Wait()
	})
	if len(ids) > 0 {
		c.lead(ids[0])
	}
	return c
}

// lead makes a node the leader of a new term; with "" there is no leader.
func (c *cluster) lead(id string) {
	c.mu.Lock()
	c.leader = id
	if id != "" {
		c.term++
	}
	close(c.changed)
	c.changed = make(chan struct{})
	c.mu.Unlock()
	if id != "" {
		c.must(&command.EpochBegin{Node: id, WallMS: c.now.UnixMilli(), Webhooks: true})
	}
}

// advance advances the clock of the cluster.
func (c *cluster) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// apply applies one encoded command.
func (c *cluster) apply(cmd []byte) (command.Result, uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry, err := command.EncodeEntry(c.term, c.now.UnixNano(), [][]byte{cmd})
	if err != nil {
		return command.Result{}, 0, err
	}
	c.index++
	results, events, err := c.machine.Apply(c.index, c.term, entry)
	if err != nil {
		return command.Result{}, 0, err
	}
	c.entries = append(c.entries, inspect.Entry{Index: c.index, Term: c.term, Appended: c.now, Kind: inspect.Command, Data: entry})
	for _, n := range c.nodes {
		n.events.Applied(c.machine.View(), events)
		n.decisions.Applied(c.index, results)
		n.journal.Applied()
	}
	return results[0], c.index, nil
}

// must applies a command that has to be accepted.
func (c *cluster) must(body any) command.Result {
	c.t.Helper()
	cmd, err := command.Encode(command.Request{}, body)
	if err != nil {
		c.t.Fatal(err)
	}
	result, _, err := c.apply(cmd)
	if err != nil || result.Code != command.OK {
		c.t.Fatalf("%T: %v %v %s", body, err, result.Code, result.Message)
	}
	return result
}

// register registers the host of the transcripts: box, with gpu0 and gpu1.
func (c *cluster) register() {
	c.t.Helper()
	facts := []model.KV{{Key: "cpus", Value: "8"}, {Key: "disk_free_bytes", Value: "1000"}, {Key: "kernel", Value: "6.1"}, {Key: "mem_total_bytes", Value: "1024"}}
	c.must(&command.AgentRegister{
		Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-1", Protocol: c.protocol,
		Devices: []model.DeviceSpec{
			{Name: "gpu0", MaxRuntimeS: 3600, Declared: []model.KV{{Key: "rack", Value: "r3"}, {Key: "vram", Value: "80G"}}, Detected: facts},
			{Name: "gpu1", Detected: facts},
		},
		Proof: model.Proof{SurvivorsChecked: true},
	})
}

func (c *cluster) job(number uint64) *model.Job {
	c.t.Helper()
	j := c.machine.View().Job(number)
	if j == nil {
		c.t.Fatalf("no job %d", number)
	}
	return j
}

func (c *cluster) ref(number uint64) model.JobRef {
	return model.JobRef{Job: number, Lease: c.job(number).Lease}
}

// start starts an assigned job on the host.
func (c *cluster) start(number uint64) {
	c.t.Helper()
	c.must(&command.JobStart{JobRef: c.ref(number), Host: "box", Instance: "agent-1"})
}

// finish ends a job that has written the content of its spool.
func (c *cluster) finish(number uint64, end model.EndKind, code int32, reason string) {
	c.t.Helper()
	s := c.spool(number)
	data := s.all()
	c.must(&command.JobFinish{
		Host: "box", Instance: "agent-1",
		Outcome: model.Outcome{JobRef: c.ref(number), End: end, ExitCode: &code, Reason: reason, OutputLength: uint64(len(data)), OutputKnown: true},
	})
	s.end()
}

func (c *cluster) spool(number uint64) *spool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.outputs[number]
	if s == nil {
		s = &spool{news: make(chan struct{})}
		c.outputs[number] = s
	}
	return s
}

// spool is the output of one job on its host.
type spool struct {
	mu      sync.Mutex
	data    []byte
	times   []wire.Stamp
	lost    int64  // lost bytes, from offset 0
	copied  int64  // how much the controllers have copied
	writes  []byte // written after each request
	partial string // why the end is not complete
	ended   bool
	stderr  bool // all data was written to stderr
	away    bool // the host does not respond
	news    chan struct{}
}

func (s *spool) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.news)
	s.news = make(chan struct{})
}

func (s *spool) print(text string) { s.printAt(time.Now().UnixMilli(), text) }
func (s *spool) end()              { s.change(func() { s.ended = true }) }
func (s *spool) goAway()           { s.change(func() { s.away = true }) }

// printAt prints a text at a time by the clock of the host, in Unix ms; 0: not known.
func (s *spool) printAt(ms int64, text string) {
	s.change(func() {
		s.times = append(s.times, wire.Stamp{Offset: int64(len(s.data)), MS: ms})
		s.data = append(s.data, text...)
	})
}

func (s *spool) all() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.data)
}

// spoolSource reads a spool as the leader would through the agent of the host.
type spoolSource struct {
	*spool
	next   int64
	follow bool
}

func (s *spoolSource) Next(ctx context.Context) (relay.Record, error) {
	for {
		s.mu.Lock()
		rest, ended, away, news, lost := s.data[min(s.next, int64(len(s.data))):], s.ended, s.away, s.news, s.lost
		partial, times, stderr := s.partial, s.times, s.stderr
		s.mu.Unlock()
		switch {
		case away:
		case s.next < lost:
			gap := relay.Gap{From: s.next, To: lost, Cause: "over its bound"}
			s.next = lost
			return gap, nil
		case len(rest) > 0:
			d := relay.Data{Offset: s.next, Stream: wire.StreamStdout, Bytes: rest, Times: times}
			if stderr {
				d.Stream = wire.StreamStderr
			}
			s.next += int64(len(rest))
			return d, nil
		case ended:
			return relay.End{Length: s.next, StreamEnd: wire.StreamEnd{State: "succeeded", Complete: partial == "", Reason: partial}}, nil
		case !s.follow:
			return relay.End{Length: s.next, StreamEnd: wire.StreamEnd{State: "running", Reason: "the job is running"}}, nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// The methods of Backend.

func (n *node) Leader() Leader {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	return Leader{ID: c.leader, Term: c.term, Self: c.leader == n.id, Changed: c.changed}
}

func (n *node) Halted() string {
	if why := n.halted.Load(); why != nil {
		return *why
	}
	return ""
}

func (n *node) mayPanic() {
	if n.panics.Load() {
		panic("a mistake of ours")
	}
}

func (n *node) Propose(ctx context.Context, cmd []byte) (command.Result, uint64, error) {
	n.mayPanic()
	n.cluster.proposals.Add(1)
	if n.seen != nil {
		n.seen.Store(&cmd)
	}
	if hook := n.propose.Load(); hook != nil {
		if err, handled := (*hook)(ctx); handled {
			return command.Result{}, 0, err
		}
	}
	if !n.Leader().Self {
		return command.Result{}, 0, raftnode.ErrNotLeader
	}
	if n.diskFull {
		return command.Result{Code: wire.CodeDiskFull, Message: "the disk is full", Steps: []wire.Step{steps.ShowStatus}}, 0, nil
	}
	if decoded, err := command.Decode(cmd); err == nil && n.heldLevel > 0 && command.Level(decoded.Body) > n.heldLevel {
		return command.Result{Code: command.FeatureRefused, Message: "the level is held", Steps: []wire.Step{steps.ShowVersions}}, 0, nil
	}
	result, index, err := n.cluster.apply(cmd)
	if hook := n.after.Load(); hook != nil && err == nil {
		if err := (*hook)(); err != nil {
			return command.Result{}, 0, err
		}
	}
	return result, index, err
}

func (n *node) Read(_ context.Context, o ReadOptions) (*fsm.View, ReadInfo, error) {
	n.mayPanic()
	if hook := n.read.Load(); hook != nil {
		if err := (*hook)(); err != nil {
			return nil, ReadInfo{}, err
		}
	}
	c := n.cluster
	leader := n.Leader().ID
	if leader == "" && !o.Stale {
		return nil, ReadInfo{}, raftnode.ErrNoLeader
	}
	c.mu.Lock()
	info := ReadInfo{Leader: leader, Now: c.now, Unopened: n.unopened}
	c.mu.Unlock()
	if o.Stale {
		info.Age = 1234 * time.Millisecond
	}
	if o.Contacts {
		info.Contacts, info.Through = map[string]time.Duration{"box": 1500 * time.Millisecond}, n.through
		info.Services, info.Refusals = n.activity, n.refusals
		info.Clocks = map[string]time.Duration{"box": 700 * time.Millisecond}
	}
	if o.Contacts && o.Stale {
		info.Contacts, info.ContactsAge = n.contacts, n.contactsAge
	}
	return c.machine.View(), info, nil
}

func (n *node) Cluster() Cluster {
	return Cluster{ID: "cluster-1", Addresses: []string{"c1:7400", "c2:7400"}, Secret: clusterSecret, Links: [][]byte{{1}}}
}

func (n *node) Events() *eventlog.Log { return n.events }

func (n *node) Attached(string) bool { return !n.detached.Load() }

func (n *node) Output(_ context.Context, job *model.Job, offset int64, follow bool) (relay.Source, error) {
	if !n.Leader().Self {
		return nil, raftnode.ErrNotLeader
	}
	s := n.cluster.spool(job.Number)
	if !follow {
		defer s.change(func() { s.data = append(s.data, s.writes...) })
	}
	return &spoolSource{spool: s, next: offset, follow: follow}, nil
}

func (n *node) Copied(job *model.Job) int64 {
	s := n.cluster.spool(job.Number)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.copied
}

func (n *node) Forward(to string) http.RoundTripper { return n.peers.To(to) }

func (n *node) RaftStatus(context.Context) wire.RaftStatus {
	n.mayPanic()
	if n.status != nil {
		return *n.status
	}
	return wire.RaftStatus{Node: n.id, Voters: []string{}, Waiting: n.waiting, State: "follower", Leader: n.Leader().ID, FSMIndex: n.cluster.machine.Index(), Commit: n.cluster.machine.Index() + n.behind, Counts: map[string]int{}}
}

func (n *node) CheckDisk(context.Context) error { return n.disk }

func (n *node) Metrics(ready bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		fmt.Fprintln(w, "rc_controller_ready", ready)
	})
}

func (n *node) RemoveMember(ctx context.Context, id string) (MemberRemoval, error) {
	return MemberRemoval{Member: id != "c9", UncopiedLogs: wire.UncopiedLogs(n.RaftPeers(ctx), id), Before: wire.Quorum{Voters: 3, Reachable: n.reachable, Needed: 2},
		After: wire.Quorum{Voters: 2, Reachable: n.reachable - 1, Needed: 2}, Warning: "only it has the files of j-1"}, nil
}

// TransferLeadership accepts every controller except c9. Those that do not exist are already leaders.
func (n *node) TransferLeadership(ctx context.Context, id string) (string, error) {
	n.mayPanic()
	if hook := n.propose.Load(); hook != nil {
		if err, handled := (*hook)(ctx); handled {
			return "", err
		}
	}
	if after := n.after.Load(); after != nil {
		return "", (*after)()
	}
	switch {
	case id == "c9":
		return "there is no controller c9", nil
	case n.cluster.nodes[id] != nil:
		n.cluster.lead(id)
		return "", raftnode.ErrNotLeader
	}
	return "", nil
}

func (n *node) RaftPeers(ctx context.Context) []wire.RaftPeer {
	n.mayPanic()
	if n.waiting != "" {
		return nil
	}
	var out []wire.RaftPeer
	for _, id := range []string{"c1", "c2", "c3"} {
		if n.cluster.nodes[id] == nil {
			continue
		}
		if p, err := n.peers.Peer(ctx, id); err == nil {
			p.Reachable = id != n.unreachable
			out = append(out, p)
		}
	}
	return out
}

// RaftLog returns the log of the test, if it has set one, or the entries of the cluster.
func (n *node) RaftLog(since uint64, limit int) (LogPage, error) {
	n.mayPanic()
	if n.log.Last != 0 || n.waiting != "" {
		return n.log, nil
	}
	n.cluster.mu.Lock()
	defer n.cluster.mu.Unlock()
	all := n.cluster.entries
	from := min(int(since)-1, len(all))
	if since == 0 {
		from = max(len(all)-limit, 0)
	}
	return LogPage{First: 1, Last: uint64(len(all)), Commit: uint64(len(all)), Entries: slices.Clone(all[from:min(from+limit, len(all))])}, nil
}

func (n *node) Decisions() *audit.Decisions { return &n.decisions }

func (n *node) Contacts(_ context.Context, report peer.ContactReport) (peer.ContactAnswer, error) {
	if !n.Leader().Self {
		return peer.ContactAnswer{}, raftnode.ErrNotLeader
	}
	return peer.ContactAnswer{Clocks: []peer.PeerClock{{Node: report.Node, OffsetMS: report.WallMS, AgoMS: int64(len(report.Agents))}}}, nil
}

func (n *node) Peer() wire.RaftPeer {
	if n.peer != nil {
		return *n.peer
	}
	return wire.RaftPeer{ID: n.id, HTTP: n.api.name}
}

func (n *node) Copy(context.Context, peer.CopyRequest) (peer.CopySource, error) {
	return nil, fmt.Errorf("no copies here")
}

func (n *node) SetCA(context.Context, peer.SetCA) error { return nil }

func (n *node) CA() wire.CA { return wire.CA{Pin: "0123", Certificate: "-----BEGIN CERTIFICATE-----"} }

func (n *node) RotateCA(_ context.Context, record func(pin string) error) (wire.CA, error) {
	n.mayPanic()
	return n.CA(), record(n.CA().Pin)
}

func (n *node) RotateCATo(ctx context.Context, _ string, record func(pin string) error) (wire.CA, error) {
	ca, err := n.RotateCA(ctx, record)
	ca.KeyStale = true
	return ca, err
}

func (n *node) BackupHeader() fsm.BackupHeader {
	return fsm.BackupHeader{Cluster: "cluster-1", Secret: clusterSecret, Node: n.id}
}

func (n *node) AdoptSecret(_ context.Context, secret string, _ [][]byte, record func(pin string) error) error {
	if secret == "" {
		return fmt.Errorf("controller c3 does not respond")
	}
	return record(n.CA().Pin)
}

func (n *node) DigestAt(index uint64) peer.DigestAt {
	return peer.DigestAt{Digest: fmt.Sprintf("%032x", index), Applied: n.cluster.machine.Index()}
}

// do sends a request to the API of the node.
func (n *node) do(method, path, token, body string, headers ...string) (*http.Response, string) {
	n.cluster.t.Helper()
	resp, err := n.try(context.Background(), method, path, token, body, headers...)
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	return resp, string(raw)
}

func (*node) Removed() bool                                     { return false }
func (*node) BundleWarnings(context.Context, string) []string   { return nil }
func (*node) Replaying() (string, *wire.Replay)                 { return "", nil }
func (n *node) Offers() BundleBackend                           { return n }
func (n *node) LinkedPeers(ctx context.Context) []wire.RaftPeer { return n.RaftPeers(ctx) }
