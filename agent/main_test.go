package agent

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/shim"
	"rcd/fsm/command"
	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
	"rcd/internal/testing/await"
	"rcd/internal/testing/tiers"
	"rcd/model"
	"rcd/relay"
	"rcd/relay/session"
	"rcd/wire"
)

// The test binary also runs as a shim and as an agent that tests kill.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "shim" {
		unix.Exit(shim.Main()) // with the race detector, os.Exit waits for a second, and a shim has no GORACE
	}
	if len(os.Args) > 1 && os.Args[1] == "agent" {
		os.Exit(agentMain(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == "copy" {
		// A copy lists its environment in its working directory.
		if err := os.WriteFile("environment", []byte(strings.Join(os.Environ(), "\n")), 0o600); err != nil {
			panic(err)
		}
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == "forward" {
		os.Exit(0)
	}
	if len(os.Args) > 1 && os.Args[1] == "hold-host" {
		os.Exit(holdHostMain(os.Args[2], os.Args[3:]...))
	}
	if len(os.Args) > 1 && os.Args[1] == "hold-device" {
		holdDevice(os.Args[2])
	}
	os.Exit(tiers.Run(m))
}

// holdDevice is a job that creates PATH.twice if another job holds the device at the same time. The
// kernel releases the lock when the process ends.
func holdDevice(path string) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		err = unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	}
	if err != nil {
		_ = os.WriteFile(path+".twice", []byte(err.Error()), 0o600)
	}
	_ = os.WriteFile(path+".held", nil, 0o600)
	waitForKill()
	runtime.KeepAlive(file) // its finalizer would release the lock
}

// waitForKill never returns. Without cgo, the runtime would report an empty select as a deadlock, and exit.
func waitForKill() {
	for {
		time.Sleep(time.Hour)
	}
}

// token differs in each test process, so that several may run on one machine.
var token = rand.Text()

// control is a controller with a lease table of a few lines, on a real port.
type control struct {
	t     *testing.T
	token string
	hub   *session.Hub
	// starts is the file of recordStarts, or "".
	starts string
	addr   string
	roles  session.RoleCell
	end    context.CancelFunc // ends the leadership

	mu       sync.Mutex // guards the fields below
	desired  map[uint64]session.Desired
	outcomes map[uint64]model.Outcome // by lease, of its last job
	ends     map[uint64]model.Outcome // by job
	hellos   []wire.Hello
	running  map[uint64]bool
	images   map[uint64]*model.UsedImage // by job, as reported at the start
	deaf     bool                        // outcomes are not acked
	unheard  []wire.Hello                // agents whose outcomes are never acked
	facts    []wire.Facts
	faults   []model.Fault
	drains   []wire.HostDrain
	storing  []uint64 // jobs that a drain waits for, besides the desired ones

	wantsProof bool
	proofs     []wire.Hello // later hellos
}

// authority returns the CA of the test cluster with this token.
func authority(token string) *pki.Authority {
	a, err := pki.NewAuthority(fmt.Sprintf("test cluster secret %32s", token))
	if err != nil {
		panic(err) // the secret is long enough
	}
	return a
}

func newControl(t *testing.T) *control { return newControlOf(t, token) }

// newControlOf returns the controller of a separate cluster: parallel tests serve the same host
// under different tokens.
func newControlOf(t *testing.T, token string) *control {
	c := &control{t: t, token: token, desired: map[uint64]session.Desired{}, outcomes: map[uint64]model.Outcome{}, ends: map[uint64]model.Outcome{}, running: map[uint64]bool{}, images: map[uint64]*model.UsedImage{}}
	c.hub = session.NewHub("c1", c, testLog(t))
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c.addr = inner.Addr().String()
	l := mux.NewListener(inner, mux.Config{
		Keyring: pki.NewKeyring("c1", authority(token), nil), Version: "test",
		Agent: func(_, sent string) error {
			if sent != token {
				return errors.New("unknown token")
			}
			return nil
		},
		Self: func() mux.Identity {
			return mux.Identity{ClusterID: c.clusterID(), Generation: 1, NodeID: "c1", Incarnation: "x"}
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	var wait sync.WaitGroup
	serve := func(kind mux.Type, f func(context.Context, net.Conn, string) error) {
		channel := l.Channel(kind)
		wait.Go(func() {
			for {
				conn, err := channel.Accept()
				if err != nil {
					return
				}
				wait.Go(func() { _ = f(ctx, conn, conn.(*mux.Conn).Peer().NodeID) })
			}
		})
	}
	serve(mux.Agent, c.hub.ServeControl)
	serve(mux.Bytes, c.hub.ServeBytes)
	c.lead(1)
	t.Cleanup(func() { cancel(); l.Close(); wait.Wait() })
	return c
}

// clusterID differs with the token: an agent locks its host and cluster ID on the whole machine.
func (c *control) clusterID() string {
	return fmt.Sprintf("cluster-%x", sha256.Sum256([]byte(c.token)))[:24]
}

func (c *control) lead(term uint64) {
	epoch, stop := context.WithCancel(context.Background())
	c.t.Cleanup(stop)
	c.end = stop
	c.hub.Reset()
	c.roles.Set(session.Role{Leading: true, Epoch: epoch, Generation: 1, Term: term, Leader: "c1", Addr: c.addr})
}

func (c *control) Role() (session.Role, <-chan struct{}) { return c.roles.Get() }
func (c *control) Index() uint64                         { return 7 }
func (c *control) Controllers() []wire.Controller        { return []wire.Controller{{ID: "c1", Addr: c.addr}} }

func (c *control) Admit(_ context.Context, h wire.Hello) (session.Admission, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hellos = append(c.hellos, h)
	return session.Admission{ClusterID: c.clusterID(), Index: 7}, nil
}

func (c *control) Desired(string, uint64) ([]session.Desired, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []session.Desired
	for _, d := range c.desired {
		out = append(out, d)
	}
	return out, true
}

func (c *control) Facts(_ context.Context, _, _ string, f wire.Facts) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.facts = append(c.facts, f)
	return 7, nil
}

func (c *control) Fault(_ context.Context, _, _ string, f model.Fault) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = append(c.faults, f)
	return nil
}

// Drain kills the remaining jobs of the host if the request says so.
func (c *control) Drain(_ context.Context, _ string, d wire.HostDrain) (jobs []uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drains = append(c.drains, d)
	for job, row := range c.desired {
		jobs = append(jobs, job)
		if d.Kill {
			row.KillRequested, row.Kill = true, model.Kill{Reason: model.HostDrained, Cause: model.KillByAgent}
			c.desired[job] = row
		}
	}
	return append(jobs, c.storing...), nil
}

func (*control) Attached(string) {}

// No device of this table is in quarantine by default.
func (c *control) WantsProof(wire.Hello) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wantsProof
}

func (c *control) Prove(_ context.Context, h wire.Hello) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.proofs = append(c.proofs, h)
	return nil
}

func (c *control) Started(_ context.Context, start *command.JobStart) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d, ok := c.desired[start.Job]; ok {
		d.State = model.JobRunning
		c.desired[start.Job] = d
		c.running[start.Job], c.images[start.Job] = true, start.UsedImage
	}
	return nil
}

func (c *control) Finish(_ context.Context, _, instance string, o model.Outcome) (uint64, bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deaf || slices.ContainsFunc(c.unheard, func(h wire.Hello) bool { return h.Instance == instance }) {
		return 0, false, errors.New("no quorum")
	}
	if d, ok := c.desired[o.Job]; ok && d.Lease == o.Lease {
		delete(c.desired, o.Job)
	}
	c.outcomes[o.Lease], c.ends[o.Job] = o, o
	return 7, true, nil
}

// want requests a command on gpu0 as job and lease n.
func (c *control) want(n uint64, change func(*wire.StartJob), command ...string) {
	start := wire.StartJob{JobRef: model.JobRef{Job: n, Lease: n}, Devices: []string{"box:gpu0"}, JobSpec: model.JobSpec{Command: command, Submitter: "ann"}}
	if change != nil {
		change(&start)
	}
	if c.starts != "" && len(command) > 0 {
		script := fmt.Sprintf(`echo %d >> '%s'; exec "$@"`, n, c.starts)
		start.Command = append([]string{"sh", "-c", script, "sh"}, command...)
	}
	c.mu.Lock()
	c.desired[start.Job] = session.Desired{Job: start.Job, Lease: start.Lease, State: model.JobAssigned, Start: start}
	c.mu.Unlock()
	c.hub.Nudge("box")
}

func (c *control) kill(job uint64) {
	c.mu.Lock()
	if d, ok := c.desired[job]; ok { // otherwise it has just ended
		d.KillRequested = true
		c.desired[job] = d
	}
	c.mu.Unlock()
	c.hub.Nudge("box")
}

func (c *control) outcome(t *testing.T, lease uint64) model.Outcome {
	t.Helper()
	var o model.Outcome
	await.True(t, "outcome of the lease", func() (ok bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		o, ok = c.outcomes[lease]
		return ok
	})
	return o
}

// deafen has outcomes not acked. Afterwards, only agents that attach later are heard, because a report
// of a stopped agent may still be in transit.
func (c *control) deafen(deaf bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deaf = deaf; !deaf {
		c.unheard = slices.Clone(c.hellos)
	}
}

func (c *control) isRunning(job uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running[job]
}

// output reads a job's output through the hub, with gaps as [gap FROM-TO].
// openStream tries again like a reader: at the first one, the agent needs time for another connection.
func (c *control) openStream(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		conn, err := c.hub.OpenStream(ctx, "box")
		if err == nil || ctx.Err() != nil {
			return conn, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (c *control) output(t *testing.T, job string, from int64, follow bool) (string, relay.End) {
	t.Helper()
	text, end, err := c.tryOutput(job, from, follow)
	if err != nil {
		t.Fatalf("read output of %s: %v (%d bytes so far)", job, err, len(text))
	}
	return text, end
}

// tryOutput is output for use while the agent may be stopping.
func (c *control) tryOutput(job string, from int64, follow bool) (string, relay.End, error) {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	conn, err := c.openStream(ctx)
	if err != nil {
		return "", relay.End{}, err
	}
	if err := relay.WriteOpen(conn, from, wire.StreamOpen{Job: job, Follow: follow}); err != nil {
		return "", relay.End{}, err
	}
	var got bytes.Buffer
	_, end, err := relay.Receive(ctx, conn, from, relay.SinkFunc(func(_ context.Context, r relay.Record) error {
		switch r := r.(type) {
		case relay.Data:
			got.Write(r.Bytes)
		case relay.Gap:
			fmt.Fprintf(&got, "[gap %d-%d]", r.From, r.To)
		}
		return nil
	}))
	return got.String(), end, err
}

// running is an agent in this process.
type running struct {
	stop func()
	err  error
}

func testConfig(dir string, c *control) config.Config {
	return config.Config{
		Controllers: []string{c.addr}, Token: c.token, CAPin: authority(c.token).Pin(), Host: "box", DataDir: dir, KillGrace: 20 * time.Second, ImageTimeout: time.Minute,
		Devices: []config.Device{{Name: "gpu0", Labels: map[string]string{"vram": "80G"}}, {Name: "gpu1"}}, KeepJobs: 100, KeepBytes: 1 << 30,
		RunAs: self,
	}
}

// self makes an agent run jobs as the user of the tests, which may be root.
var self = strconv.Itoa(os.Getuid())

// selfAccounts are the accounts of an agent that a test makes without Run.
var selfAccounts = map[string]config.Account{self: config.OwnAccount(), "": config.OwnAccount()}

func startAgent(t *testing.T, config config.Config) *running {
	t.Helper()
	return startAgentWith(t, config, func(*Deps) {})
}

func startAgentWith(t *testing.T, config config.Config, change func(*Deps)) *running {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan struct{}), make(chan struct{})
	r := &running{}
	deps := Deps{Logger: testLog(t), Version: "test", Exec: executable(t), Ready: func() { close(ready) }}
	change(&deps)
	go func() {
		defer close(done)
		r.err = Run(ctx, config, deps)
	}()
	r.stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(r.stop)
	select {
	case <-ready:
	case <-done:
		t.Fatalf("agent did not start: %v", r.err)
	}
	return r
}

func executable(t *testing.T) string {
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// dataDir returns a data directory that leaves no process behind.
func dataDir(t *testing.T) string {
	dir := t.TempDir()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := Drain(ctx, dir, nil); err != nil && !errors.Is(err, shim.ErrCorrupt) {
			t.Errorf("drain: %v", err)
		}
		all, err := shims(dir)
		if err != nil {
			t.Error(err)
		}
		for at, id := range all {
			t.Errorf("shim %v of %s is left", id, at)
		}
	})
	return dir
}

// waitTimeout bounds each wait for a condition. A busy machine is no reason to fail.
const waitTimeout = time.Minute

// testLog shows the log of a failed test.
func testLog(t *testing.T) *slog.Logger {
	var mu sync.Mutex
	var lines bytes.Buffer
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		if t.Failed() {
			t.Log("\n" + lines.String())
		}
	})
	return slog.New(slog.NewTextHandler(writerFunc(func(p []byte) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		return lines.Write(p)
	}), nil))
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

var _ io.Writer = writerFunc(nil)

func read(t *testing.T, elem ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(elem...))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func sh(script string) []string { return []string{"sh", "-c", script} }

func reports(jobs []wire.ReportedJob, job uint64) bool {
	return slices.ContainsFunc(jobs, func(j wire.ReportedJob) bool { return j.Job == job })
}

func (*control) Refused(string, session.Refusal) {}
func (*control) FeatureLevel() uint32            { return 0 }
func (*control) UptimeMS() int64                 { return 0 }
func (*control) ReconnectSpread() time.Duration  { return 0 }

func (*control) Receipts(string, uint64) []wire.Receipt { return nil }

func (*control) Directories(string, uint64) (wire.Directories, bool) {
	return wire.Directories{}, false
}
